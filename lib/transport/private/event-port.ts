import type { EventPort } from '../event-port.ts';
import type { EventNetwork } from '../network.ts';
import { SubscriptionTable } from '../subscriptions.ts';
import type { Pipe } from './pipe.ts';

/** The limit on the events that the application leaves unread. */
export const UNREAD_EVENT_BYTES_MAX = 16 << 20;

const [ACCEPTED, REFUSED] = [Promise.resolve(true), Promise.resolve(false)];

/**
 * The node's own application as one more subscriber. It sends subscriptions as a SUB socket does. Like
 * one, it loses events when it falls behind, until it has read half of its queue.
 */
class PrivateSubscriber {
  readonly subscriptions = new SubscriptionTable({ isExact: true });
  readonly #pipe: Pipe;
  readonly #port: EventPort;
  #isSkipped = false;

  constructor(pipe: Pipe, port: EventPort) {
    this.#pipe = pipe;
    this.#port = port;
    pipe.read((_, messages) => {
      for (const message of messages) port.onSubscription(this.subscriptions, message);
    });
  }

  get hasJustFallenBehind(): boolean {
    return !this.#isSkipped && this.#pipe.unsentBytes >= UNREAD_EVENT_BYTES_MAX;
  }

  publish(topic: string, body: Uint8Array): void {
    if (this.hasJustFallenBehind) {
      this.#isSkipped = true;
      this.#port.reportDrop();
    }
    this.#isSkipped &&= this.#pipe.unsentBytes > UNREAD_EVENT_BYTES_MAX / 2;
    if (!this.#isSkipped) this.#pipe.sendSoon(0, [Buffer.from(topic), body]);
  }
}

/** Adds the node's own application to the subscribers of `network`, which `port` serves. */
export function addPrivateSubscriber(
  network: EventNetwork,
  port: EventPort,
  pipe: Pipe,
): EventNetwork {
  const own = new PrivateSubscriber(pipe, port);
  const { subscriptions } = own;
  const hasSubscriberUnder = (prefix: string): boolean =>
    subscriptions.hasSubscriberUnder(prefix) || network.hasSubscriberUnder(prefix);
  const merge = createMerger();
  return {
    hasSubscriber: (topic) => subscriptions.hasSubscriber(topic) || network.hasSubscriber(topic),
    hasSubscriberUnder,
    listSubscriptions: (start) =>
      merge(subscriptions.startingWith(start), network.listSubscriptions(start)),
    subscribers: { ...network.subscribers, hasAnyUnder: hasSubscriberUnder },
    publish: (topic, body) => {
      const isOwn = subscriptions.hasSubscriber(topic);
      if (isOwn) own.publish(topic, body);
      if (!isOwn || network.hasSubscriber(topic)) network.publish(topic, body);
    },
    offer: (topic, body) => {
      if (!subscriptions.hasSubscriber(topic)) return network.offer(topic, body);
      if (own.hasJustFallenBehind) return REFUSED;
      if (!network.hasSubscriber(topic)) {
        own.publish(topic, body);
        return ACCEPTED;
      }
      return network.offer(topic, body).then((isAccepted) => {
        if (isAccepted) own.publish(topic, body);
        return isAccepted;
      });
    },
  };
}

type Topics = readonly string[];

/** Returns a function that merges sorted lists, and returns the same array until either changes. */
function createMerger(): (own: Topics, others: Topics) => Topics {
  const results = new WeakMap<Topics, { readonly others: Topics; readonly all: Topics }>();
  return (own, others) => {
    if (own.length === 0 || others.length === 0) return own.length === 0 ? others : own;
    const known = results.get(own);
    if (known?.others === others) return known.all;
    const all = own
      .concat(others)
      .sort()
      .filter((topic, i, sorted) => topic !== sorted[i - 1]);
    results.set(own, { others, all });
    return all;
  };
}
