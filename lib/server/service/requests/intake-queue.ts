import type { ClientMessage } from '../../../transport/network.ts';

/** A burst ends once it reaches this many messages or bytes, which bounds the size of a turn. */
const BURST_MESSAGES_MAX = 256;
const BURST_BYTES_MAX = 2 << 20;
/** The limit on the messages of all clients that wait for a burst. */
const QUEUE_BYTES_MAX = 64 << 20;
/** A client may queue this much even when the queue is full. It is the client library's window. */
const RESERVED_BYTES = 4 << 20;
/** The approximate memory that a frame needs in addition to its contents. */
const FRAME_OVERHEAD_BYTES = 200;

type ClientQueue = { readonly messages: ClientMessage[]; bytes: number };

/** The messages to admit now, and those for which there is no room. */
export type Intake = {
  readonly burst: readonly ClientMessage[];
  readonly rejected: readonly ClientMessage[];
};

const NONE: readonly ClientMessage[] = [];

/**
 * Holds the client messages that arrive faster than the request handler admits them. Left in the
 * socket, they would be limited only in number. Clients take turns, so one cannot delay the others.
 */
export class IntakeQueue {
  /** By routing ID, in the order in which the clients are served. */
  readonly #queues = new Map<string, ClientQueue>();
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** Adds received messages. If others are already waiting, the burst is left to `takeBurst`. */
  add(messages: readonly ClientMessage[]): Intake {
    const wasEmpty = this.isEmpty;
    if (wasEmpty && fitsInBurst(messages)) return { burst: messages, rejected: NONE };
    const rejected = messages.filter((message) => !this.#enqueue(message));
    return { burst: wasEmpty ? this.takeBurst() : NONE, rejected };
  }

  takeBurst(): readonly ClientMessage[] {
    const burst: ClientMessage[] = [];
    let burstBytes = 0;
    // A `Map` iterator also visits the entries that are added again.
    for (const [key, queue] of this.#queues) {
      const message = queue.messages.shift() as ClientMessage;
      const bytes = sizeOf(message);
      queue.bytes -= bytes;
      this.#bytes -= bytes;
      this.#queues.delete(key);
      if (queue.messages.length > 0) this.#queues.set(key, queue);
      burstBytes += bytes;
      if (burst.push(message) === BURST_MESSAGES_MAX || burstBytes >= BURST_BYTES_MAX) break;
    }
    return burst;
  }

  #enqueue(message: ClientMessage): boolean {
    const key = message.client.route.toString('latin1');
    const queue = this.#queues.get(key) ?? { messages: [], bytes: 0 };
    if (this.#bytes >= QUEUE_BYTES_MAX && queue.bytes >= RESERVED_BYTES) return false;
    const bytes = sizeOf(message);
    queue.messages.push(message);
    queue.bytes += bytes;
    this.#bytes += bytes;
    this.#queues.set(key, queue);
    return true;
  }
}

function fitsInBurst(messages: readonly ClientMessage[]): boolean {
  let bytes = 0;
  for (let i = 0; i < messages.length - 1; i += 1) bytes += sizeOf(messages[i] as ClientMessage);
  return bytes < BURST_BYTES_MAX && messages.length <= BURST_MESSAGES_MAX;
}

function sizeOf({ frames }: ClientMessage): number {
  let bytes = 0;
  for (const { length } of frames) bytes += length + FRAME_OVERHEAD_BYTES;
  return bytes;
}
