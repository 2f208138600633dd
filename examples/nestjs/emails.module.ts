import { setTimeout as sleep } from 'node:timers/promises';
import { BadRequestException, Controller, HttpCode, Module, Post, Query } from '@nestjs/common';
import type { Job, Queue } from 'raftmq';
import { Processor, WorkerHost } from './processors.js';
import { InjectQueue, QueueModule } from './queues.js';

export type Email = { readonly to: string };

@Controller('emails')
class EmailsController {
  constructor(@InjectQueue('emails') private readonly emails: Queue<Email>) {}

  @Post()
  @HttpCode(202)
  async send(@Query('to') to?: string): Promise<{ id: number }> {
    if (!to) throw new BadRequestException('use POST /emails?to=ADDRESS');
    return { id: (await this.emails.publish({ to })).id };
  }
}

@Processor('emails', { concurrency: 8 })
class EmailsProcessor extends WorkerHost<Email> {
  async process({ value, signal }: Job<Email>): Promise<void> {
    this.logger.log(`sending to ${value.to}`);
    await sleep(1000, undefined, { signal }); // This stands for the mail server.
    this.logger.log(`sent to ${value.to}`);
  }
}

@Module({
  imports: [QueueModule.registerQueue({ name: 'emails', maxAttempts: 10, backoffMs: 5000 })],
  controllers: [EmailsController],
  providers: [EmailsProcessor],
})
export class EmailsModule {}
