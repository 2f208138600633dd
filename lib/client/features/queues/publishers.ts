import type { OutgoingJob } from './outgoing-job.ts';
import { Publisher, type PublisherContext } from './publisher.ts';

/** Holds a publisher for each queue that has jobs waiting or in flight. */
export class Publishers {
  readonly #context: PublisherContext;
  readonly #byQueue = new Map<string, Publisher>();

  constructor(context: Omit<PublisherContext, 'onIdle'>) {
    this.#context = { ...context, onIdle: (queue) => this.#byQueue.delete(queue) };
  }

  get isBusy(): boolean {
    return this.#byQueue.size > 0;
  }

  add(queue: string, job: OutgoingJob): OutgoingJob['result'] {
    this.#byQueue.getOrInsertComputed(queue, () => new Publisher(queue, this.#context)).add(job);
    return job.result;
  }

  /** Resolves when the publishes so far to one queue, or to all, have succeeded or failed. */
  async drain(queue?: string): Promise<void> {
    if (queue !== undefined) await this.#byQueue.get(queue)?.drain();
    else await Promise.all([...this.#byQueue.values()].map((publisher) => publisher.drain()));
  }

  close(message: string): void {
    for (const publisher of this.#byQueue.values()) publisher.close(message);
  }
}
