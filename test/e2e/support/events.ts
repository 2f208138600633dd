import { Subscriber } from 'zeromq';
import { findSocketCredentials } from '../../../lib/cli/bench/credentials.ts';
import { decodeEvent } from '../../../lib/protocol/events.ts';
import { receiveMessages } from '../../../lib/transport/receive.ts';

type Event = Readonly<Record<string, unknown>>;
type Waiter = {
  readonly test: (topic: string, event: Event) => boolean;
  readonly found: (event: Event) => void;
};

/** Subscribes to all events of a cluster, so that tests can wait for specific ones. */
export class EventWaiter {
  readonly #socket = new Subscriber({ linger: 0, receiveHighWaterMark: 0 });
  readonly #waiters = new Set<Waiter>();

  constructor(endpoints: readonly string[]) {
    Object.assign(this.#socket, findSocketCredentials());
    this.#socket.subscribe('');
    for (const endpoint of endpoints) this.#socket.connect(endpoint);
    this.#loop().catch((reason: unknown) => {
      throw reason;
    });
  }

  async #loop(): Promise<void> {
    for await (const [topic, body] of receiveMessages(this.#socket, (it: Buffer[]) => it)) {
      if (!topic || !body) throw new Error('an event must have two frames');
      const decoded = decodeEvent(topic, body);
      if (typeof decoded === 'string') throw new Error(decoded);
      for (const waiter of this.#waiters) {
        if (!waiter.test(decoded.topic, decoded.event)) continue;
        this.#waiters.delete(waiter);
        waiter.found(decoded.event);
      }
    }
  }

  /** Resolves with the next event that passes `test`, or rejects after `timeoutMs`. */
  next(test: Waiter['test'], timeoutMs: number): Promise<Event> {
    return new Promise((resolve, reject) => {
      const waiter = { test, found: resolve };
      this.#waiters.add(waiter);
      const timer = setTimeout(() => {
        this.#waiters.delete(waiter);
        reject(new Error(`no matching event within ${timeoutMs} ms`));
      }, timeoutMs);
      timer.unref();
    });
  }

  close(): void {
    this.#socket.close();
  }
}
