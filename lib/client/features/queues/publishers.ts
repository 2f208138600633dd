import type { CallOrder } from '../../requests/order/call-order.ts';
import type { CallPosition } from '../../requests/pending-request.ts';
import type { OutgoingJob } from './outgoing-job.ts';
import { Publisher, type PublisherContext } from './publisher.ts';

/** Holds the publishers that have jobs waiting or in flight. Any other call for a queue ends the series of one. */
export class Publishers {
  readonly #context: PublisherContext;
  readonly #order: CallOrder;
  readonly #all = new Set<Publisher>();
  readonly #newest = new Map<string, Publisher>();

  constructor(order: CallOrder, context: Omit<PublisherContext, 'onIdle'>) {
    this.#order = order;
    this.#context = { ...context, onIdle: (publisher) => this.#remove(publisher) };
  }

  get isBusy(): boolean {
    return this.#all.size > 0;
  }

  has(queue: string): boolean {
    return this.#newest.has(queue);
  }

  add(queue: string, job: OutgoingJob): OutgoingJob['result'] {
    const { key } = job.args;
    let publisher = this.#newest.get(queue);
    const followsGet = key !== undefined && this.#order.isReadingJob(queue, key);
    if (!publisher || publisher.position.hasLater || followsGet) {
      const position = this.#order.open('queue.publish', { queue, key }) as CallPosition;
      publisher = new Publisher(queue, position, this.#context);
      this.#all.add(publisher);
      this.#newest.set(queue, publisher);
    }
    publisher.add(job);
    return job.result;
  }

  close(message: string): void {
    for (const publisher of this.#all) publisher.close(message);
  }

  #remove(publisher: Publisher): void {
    if (this.#newest.get(publisher.queue) === publisher) this.#newest.delete(publisher.queue);
    if (this.#all.delete(publisher)) this.#order.leave(publisher.position);
  }
}
