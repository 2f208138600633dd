import { setTimeout as sleep } from 'node:timers/promises';
import { BadRequestException, Controller, HttpCode, Module, Post, Query } from '@nestjs/common';
import type { Job, Queue } from 'raftmq';
import type { Email } from './emails.module.js';
import { Processor, WorkerHost } from './processors.js';
import { InjectQueue, QueueModule } from './queues.js';

type Import = { readonly file: string; readonly owner: string };
/** The fields that this module reads from the notice of a dead letter. */
type Notice = { readonly id: number; readonly reason: string; readonly value?: Import };

@Controller('imports')
class ImportsController {
  constructor(@InjectQueue('imports') private readonly imports: Queue<Import>) {}

  @Post()
  @HttpCode(202)
  async start(
    @Query('file') file?: string,
    @Query('owner') owner?: string,
  ): Promise<{ id: number }> {
    if (!file || !owner) throw new BadRequestException('use POST /imports?file=NAME&owner=ADDRESS');
    // The imports of one owner run in order, beside those of the others.
    return { id: (await this.imports.publish({ file, owner }, { group: owner })).id };
  }
}

@Processor('imports', { concurrency: 4, timeoutMs: 60_000 })
class ImportsProcessor extends WorkerHost<Import> {
  async process({ value: { file }, signal }: Job<Import>): Promise<void> {
    if (!file.endsWith('.csv')) throw new Error(`${file} is not a CSV file`);
    this.logger.log(`importing ${file}`);
    await sleep(1000, undefined, { signal }); // This stands for the work.
    this.logger.log(`imported ${file}`);
  }

  override onFailed({ value, attempt }: Job<Import>, error: Error): void {
    this.logger.log(`attempt ${attempt} for ${value.file} failed: ${error.message}`);
  }
}

/** Gets a notice for each import that has died, whether of errors or of crashes. */
@Processor('failed-imports')
class FailedImportsProcessor extends WorkerHost<Notice> {
  constructor(@InjectQueue('emails') private readonly emails: Queue<Email>) {
    super();
  }

  async process({ id: noticeId, value: { id, reason, value } }: Job<Notice>): Promise<void> {
    this.logger.log(`gave up on import ${id}: ${reason}`);
    // A notice can be delivered again, and `once` then adds no second email.
    if (value) await this.emails.publish({ to: value.owner }, { once: `notice/${noticeId}` });
  }
}

@Module({
  imports: [
    QueueModule.registerQueue({
      name: 'imports',
      maxAttempts: 2,
      deadLetterQueue: 'failed-imports',
    }),
    QueueModule.registerQueue({ name: 'emails' }),
  ],
  controllers: [ImportsController],
  providers: [ImportsProcessor, FailedImportsProcessor],
})
export class ImportsModule {}
