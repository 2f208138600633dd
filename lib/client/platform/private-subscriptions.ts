import type { Pipe } from '../../transport/private/pipe.ts';
import { runOrWarn } from '../common/warning.ts';
import type { Subscription, SubscriptionOptions } from './platform.ts';

type Receiver = Pick<SubscriptionOptions, 'onMessage'>;

const [SUBSCRIBE, UNSUBSCRIBE] = ['\x01', '\0'];

/**
 * The subscriptions of a private link. The node knows only their union, and sends each event once, so
 * this class does the filtering of a SUB socket.
 */
export class PrivateSubscriptions {
  readonly #pipe: Pipe;
  readonly #receivers = new Map<string, Set<Receiver>>();
  /** The number of topics of each length. There are few distinct lengths. */
  readonly #lengthCounts = new Map<number, number>();

  constructor(pipe: Pipe) {
    this.#pipe = pipe;
    pipe.read((_, frames) => this.#deliver(frames));
  }

  open({ topics: initial, onMessage }: SubscriptionOptions): Subscription {
    const [receiver, topics] = [{ onMessage }, new Set<string>()];
    const subscription: Subscription = {
      subscribe: (added) => {
        for (const topic of added) {
          topics.add(topic);
          const receivers = this.#receivers.getOrInsertComputed(topic, () => new Set());
          if (receivers.size === 0) this.#announce(topic, 1);
          receivers.add(receiver);
        }
      },
      unsubscribe: (removed) => {
        for (const topic of removed) {
          const receivers = this.#receivers.get(topic);
          if (!topics.delete(topic) || !receivers?.delete(receiver) || receivers.size > 0) continue;
          this.#receivers.delete(topic);
          this.#announce(topic, -1);
        }
      },
      close: async () => subscription.unsubscribe([...topics]),
    };
    subscription.subscribe(initial);
    return subscription;
  }

  #announce(topic: string, delta: 1 | -1): void {
    const count = (this.#lengthCounts.get(topic.length) ?? 0) + delta;
    if (count > 0) this.#lengthCounts.set(topic.length, count);
    else this.#lengthCounts.delete(topic.length);
    this.#pipe.sendSoon(0, [Buffer.from((delta > 0 ? SUBSCRIBE : UNSUBSCRIBE) + topic)]);
  }

  #deliver(frames: readonly Buffer[]): void {
    const topic = (frames[0] as Buffer).toString();
    const matching = new Set<Receiver>();
    for (const length of this.#lengthCounts.keys()) {
      if (length > topic.length) continue;
      for (const it of this.#receivers.get(topic.slice(0, length)) ?? []) matching.add(it);
    }
    for (const { onMessage } of matching) runOrWarn(() => onMessage(frames));
  }
}
