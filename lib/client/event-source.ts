import { Subscriber } from 'zeromq';
import type { Dial } from '../transport/dial.ts';
import type { Access } from './auth.ts';
import { dial } from './dial.ts';

export type EventSourceOptions = {
  readonly endpoint: string;
  readonly topics: readonly string[];
  readonly access: Access;
  /** Most messages that wait to be read here; the node drops what is too much. */
  readonly waitingMax?: number;
  readonly heard: (frames: readonly Buffer[]) => void;
  readonly up?: () => void;
  /** The connection was lost, or could not be made. It is tried again. */
  readonly missed?: () => void;
  /** The node does not let us listen, and says or shows why. */
  readonly barred?: (cause: string) => void;
};

/** What one node publishes, for as long as somebody wants to hear it, whatever becomes of the connection. */
export class EventSource {
  readonly #topics: Set<string>;
  readonly #dial: Dial<Subscriber>;

  constructor({ endpoint, topics, access, waitingMax = 10_000, ...events }: EventSourceOptions) {
    const { heard: onMessage, up, missed, barred } = events;
    const approach = access.to(endpoint);
    this.#topics = new Set(topics);
    this.#dial = dial(
      approach,
      Subscriber,
      {
        reconnectInterval: 50,
        reconnectMaxInterval: 1000,
        receiveHighWaterMark: waitingMax,
        tcpKeepaliveIdle: 5,
        tcpKeepaliveInterval: 2,
      },
      {
        onMessage,
        onStateChange: (isUp) => (isUp ? up?.() : missed?.()),
        onConnectFailure: () => {
          missed?.();
          if (approach.refusal !== null) barred?.(approach.refusal);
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
