import { Subscriber } from 'zeromq';
import type { Dial } from '../transport/dial.ts';
import type { ClientAuth } from './auth.ts';
import { dial } from './dial.ts';

export type EventSourceOptions = {
  readonly endpoint: string;
  readonly topics: readonly string[];
  readonly auth: ClientAuth;
  /** Most messages that wait to be read here; the node drops what is too much. */
  readonly receiveQueueMax?: number;
  readonly onMessage: (frames: readonly Buffer[]) => void;
  readonly onUp?: () => void;
  /** The connection was lost, or could not be made. It is tried again. */
  readonly onDisconnected?: () => void;
  /** The node does not let us listen, and says or shows why. */
  readonly onAuthRejected?: (cause: string) => void;
};

/** What one node publishes, for as long as somebody wants to hear it, whatever becomes of the connection. */
export class EventSource {
  readonly #topics: Set<string>;
  readonly #dial: Dial<Subscriber>;

  constructor({
    endpoint,
    topics,
    auth,
    receiveQueueMax = 10_000,
    ...callbacks
  }: EventSourceOptions) {
    const { onMessage, onUp, onDisconnected, onAuthRejected } = callbacks;
    const strategy = auth.strategyFor(endpoint);
    this.#topics = new Set(topics);
    this.#dial = dial(
      strategy,
      Subscriber,
      {
        reconnectInterval: 50,
        reconnectMaxInterval: 1000,
        receiveHighWaterMark: receiveQueueMax,
        tcpKeepaliveIdle: 5,
        tcpKeepaliveInterval: 2,
      },
      {
        onMessage,
        onStateChange: (isUp) => (isUp ? onUp?.() : onDisconnected?.()),
        onConnectFailure: () => {
          onDisconnected?.();
          if (strategy.authError !== null) onAuthRejected?.(strategy.authError);
        },
      },
      // before the first event, or it would be missed
      (socket) => socket.subscribe(...this.#topics),
    );
  }

  subscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.add(topic);
    this.#dial.socket?.subscribe(...topics);
  }

  unsubscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.delete(topic);
    this.#dial.socket?.unsubscribe(...topics);
  }

  close(): Promise<void> {
    return this.#dial.close();
  }
}
