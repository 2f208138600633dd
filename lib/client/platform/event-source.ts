import type { Subscriber } from 'zeromq';
import type { Dial } from '../../transport/dial.ts';
import { dial } from './dial.ts';
import type { Subscription, SubscriptionOptions } from './platform.ts';

/**
 * The number of events that ZeroMQ receives while this thread is blocked. It is low because each can
 * hold a large value. Further events wait in the kernel and at the node, which limit them in bytes.
 */
const RECEIVE_QUEUE_MAX = 128;

/** A subscription to the events of one node. It reconnects automatically until it is closed. */
export class EventSource implements Subscription {
  readonly #topics: Set<string>;
  /** The topics of the socket. They stay as they are while it is down, or ZeroMQ would queue every change. */
  #applied = new Set<string>();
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
    this.#dial = dial<Subscriber>(
      strategy,
      'Subscriber',
      {
        reconnectInterval: 50,
        reconnectMaxInterval: reconnectMsMax,
        receiveHighWaterMark: RECEIVE_QUEUE_MAX,
        tcpKeepaliveIdle: 5,
        tcpKeepaliveInterval: 1,
        tcpKeepaliveCount: 7,
        // On Linux this timeout replaces the count, so a shorter one would allow only a single probe.
        tcpMaxRetransmitTimeout: 12_000,
      },
      {
        onMessage,
        addressCheckMs: 10_000,
        onStateChange: (isUp) => {
          if (!isUp) return onDisconnected?.();
          this.#apply([...this.#applied, ...this.#topics]);
          onUp?.();
        },
        onConnectFailure: () => {
          onDisconnected?.();
          if (strategy.authError !== null) onAuthRejected?.(strategy.authError);
        },
      },
      // Subscribe before connecting, so that the first events are not missed.
      (socket) => {
        removeSendLimit(socket);
        this.#applied = new Set(this.#topics);
        for (const topic of this.#topics) socket.subscribe(topic);
      },
    );
  }

  subscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.add(topic);
    this.#apply(topics);
  }

  unsubscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.delete(topic);
    this.#apply(topics);
  }

  #apply(topics: readonly string[]): void {
    const { socket, up } = this.#dial;
    if (socket === null || !up) return;
    for (const topic of topics) {
      if (this.#topics.has(topic) === this.#applied.has(topic)) continue;
      if (this.#applied.delete(topic)) socket.unsubscribe(topic);
      else {
        this.#applied.add(topic);
        socket.subscribe(topic);
      }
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
