import type { Pipe } from '../../transport/private/pipe.ts';
import { runOrWarn } from '../common/warning.ts';
import { SYSTEM_CLOCK } from '../time/clock.ts';
import type {
  NodeSocket,
  NodeSocketListener,
  Platform,
  Subscription,
  SubscriptionOptions,
} from './platform.ts';
import { PrivateSubscriptions } from './private-subscriptions.ts';

/** Beyond this, requests wait in the client, as they do when the queue of a DEALER is full. */
export const UNSENT_REQUEST_BYTES_MAX = 8 << 20;
const SENT = Promise.resolve();
/** ZeroMQ reports a closed connection to the node in the same way. */
const DISCONNECT = [new Uint8Array(0)];

/** The pipes to a node, and its client and event endpoints in each of their forms. */
export type PrivateLinkEnds = {
  readonly requests: Pipe;
  readonly events: Pipe;
  readonly endpoints: readonly string[];
};

/**
 * The application's end of the link to its own node (docs/internals/design-decisions.md#embedding). It replaces the
 * ZeroMQ sockets to that node's endpoints. A node that starts again within its process, in order to
 * join a cluster, has closed the link, so the sockets then dial those endpoints.
 */
export class PrivateLink {
  readonly #pipe: Pipe;
  readonly #endpoints: readonly string[];
  readonly #subscriptions: PrivateSubscriptions;
  readonly #listeners = new Map<number, NodeSocketListener>();
  readonly #onClosed = new Set<() => void>();
  #socketCount = 0;

  constructor({ requests, events, endpoints }: PrivateLinkEnds) {
    this.#pipe = requests;
    this.#endpoints = endpoints;
    this.#subscriptions = new PrivateSubscriptions(events);
    requests.read((id, frames) => runOrWarn(() => this.#listeners.get(id)?.onMessage(frames)));
    void requests.closed.then(() => this.#onClosed.forEach((task) => void runOrWarn(task)));
  }

  applyTo(platform: Platform): Platform {
    const reaches = (endpoint: string): boolean =>
      this.#pipe.isOpen && this.#endpoints.includes(endpoint);
    return {
      ...platform,
      dialNode: (strategy, listener) => {
        const dial = (): NodeSocket => platform.dialNode(strategy, listener);
        return reaches(strategy.endpoint) ? this.#dialNode(listener, dial) : dial();
      },
      subscribe: (options) =>
        reaches(options.endpoint)
          ? this.#subscribe(options, platform)
          : platform.subscribe(options),
    };
  }

  /** Calls `onUp` later, and `onClosed` with the end of the link, unless the result is called first. */
  #follow(onUp: () => void, onClosed: () => void): () => void {
    const end = (): void => {
      this.#onClosed.delete(end);
      onClosed();
    };
    this.#onClosed.add(end);
    SYSTEM_CLOCK.defer(() => this.#onClosed.has(end) && onUp());
    return () => void this.#onClosed.delete(end);
  }

  #dialNode(listener: NodeSocketListener, dial: () => NodeSocket): NodeSocket {
    const [pipe, id] = [this.#pipe, ++this.#socketCount];
    let [isUp, dialed] = [false, null as NodeSocket | null];
    const setUp = (up: boolean): void => {
      if (up === isUp) return;
      isUp = up;
      listener.onStateChange(up);
    };
    const onClosed = (): void => {
      dialed = dial();
      setUp(false);
    };
    const unfollow = this.#follow(() => setUp(true), onClosed);
    this.#listeners.set(id, listener);
    return {
      get up() {
        return dialed?.up ?? isUp;
      },
      get openError() {
        return dialed?.openError ?? null;
      },
      send: (frames) => {
        if (dialed) return dialed.send(frames);
        if (!pipe.isOpen || pipe.unsentBytes >= UNSENT_REQUEST_BYTES_MAX)
          return Promise.reject(new Error('the link to the node is closed or full'));
        pipe.send(id, frames);
        return SENT;
      },
      redial: (afterMs) => dialed?.redial(afterMs),
      checkAddress: () => dialed?.checkAddress(),
      close: async () => {
        unfollow();
        isUp = false;
        if (this.#listeners.delete(id)) pipe.send(id, DISCONNECT);
        await dialed?.close();
      },
    };
  }

  #subscribe(options: SubscriptionOptions, platform: Platform): Subscription {
    const topics = new Set(options.topics);
    let current = this.#subscriptions.open(options);
    const onClosed = (): void => {
      void current.close();
      current = platform.subscribe({ ...options, topics: [...topics] });
      options.onDisconnected?.();
    };
    const unfollow = this.#follow(() => options.onUp?.(), onClosed);
    return {
      subscribe: (added) => {
        for (const topic of added) topics.add(topic);
        current.subscribe(added);
      },
      unsubscribe: (removed) => {
        for (const topic of removed) topics.delete(topic);
        current.unsubscribe(removed);
      },
      close: () => {
        unfollow();
        return current.close();
      },
    };
  }
}
