import { Subscriber } from 'zeromq';
import type { Dial } from '../../transport/dial.ts';
import { dial } from '../cluster/dial.ts';
import type { Subscription, SubscriptionOptions } from '../platform.ts';

/**
 * The number of events that ZeroMQ receives while this thread is blocked. It is low because each can
 * hold a large value. Further events wait in the kernel and at the node, which limit them in bytes.
 */
const RECEIVE_QUEUE_MAX = 128;

/** A subscription to the events of one node. It reconnects automatically until it is closed. */
export class EventSource implements Subscription {
  readonly #topics: Set<string>;
  readonly #dial: Dial<Subscriber>;

  constructor({
    endpoint,
    topics,
    auth,
    reconnectMsMax = 1000,
    ...callbacks
  }: SubscriptionOptions) {
    const { onMessage, onUp, onDisconnected, onAuthRejected } = callbacks;
    const strategy = auth.strategyFor(endpoint);
    this.#topics = new Set(topics);
    this.#dial = dial(
      strategy,
      Subscriber,
      {
        reconnectInterval: 50,
        reconnectMaxInterval: reconnectMsMax,
        receiveHighWaterMark: RECEIVE_QUEUE_MAX,
        tcpKeepaliveIdle: 5,
        tcpKeepaliveInterval: 2,
      },
      {
        onMessage,
        addressCheckMs: 10_000,
        onStateChange: (isUp) => (isUp ? onUp?.() : onDisconnected?.()),
        onConnectFailure: () => {
          onDisconnected?.();
          if (strategy.authError !== null) onAuthRejected?.(strategy.authError);
        },
      },
      // Subscribe before connecting, so that the first events are not missed.
      (socket) => {
        removeSendLimit(socket);
        for (const topic of this.#topics) socket.subscribe(topic);
      },
    );
  }

  subscribe(topics: readonly string[]): void {
    for (const topic of topics) {
      this.#topics.add(topic);
      this.#dial.socket?.subscribe(topic);
    }
  }

  unsubscribe(topics: readonly string[]): void {
    for (const topic of topics) {
      this.#topics.delete(topic);
      this.#dial.socket?.unsubscribe(topic);
    }
  }

  close(): Promise<void> {
    return this.#dial.close();
  }
}

const ZMQ_SNDHWM = 23;

/**
 * Subscriptions are messages too, and ZeroMQ silently drops those beyond the send high-water mark.
 * The `zeromq` package has no property for that option on a SUB socket.
 */
function removeSendLimit(socket: Subscriber): void {
  type RawOptions = { setInt32Option(option: number, value: number): void };
  (socket as unknown as RawOptions).setInt32Option(ZMQ_SNDHWM, 0);
}
