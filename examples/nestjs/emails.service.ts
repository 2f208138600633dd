import { setTimeout as sleep } from 'node:timers/promises';
import {
  Injectable,
  Logger,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
} from '@nestjs/common';
import { Client, type Job, type Queue, type Worker } from 'raftmq';

type Email = { readonly to: string };

@Injectable()
export class EmailsService implements OnApplicationBootstrap, OnModuleDestroy {
  readonly #logger = new Logger(EmailsService.name);
  readonly #queue: Queue<Email>;
  #worker: Worker | undefined;

  constructor(client: Client) {
    this.#queue = client.queue('emails');
  }

  async enqueue(email: Email): Promise<number> {
    return (await this.#queue.publish(email)).id;
  }

  /** The worker starts in this hook, because its handler may use any other provider. */
  onApplicationBootstrap(): void {
    this.#worker = this.#queue.work((job) => this.#send(job), {
      concurrency: 8,
      onError: (error) => this.#logger.error(error),
    });
  }

  /** Running jobs finish before Nest destroys the modules that this one imports. */
  async onModuleDestroy(): Promise<void> {
    await this.#worker?.close({ waitMs: 10_000 });
  }

  async #send({ value, signal }: Job<Email>): Promise<void> {
    this.#logger.log(`sending to ${value.to}`);
    await sleep(1000, undefined, { signal }); // This stands for the mail server.
    this.#logger.log(`sent to ${value.to}`);
  }
}
