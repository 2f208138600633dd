import type { Millis } from '../../../lib/raft/types.ts';
import type { EventQueue } from '../../../lib/sim/event-queue.ts';

export type LinkSpeed = { readonly delayMs: Millis; readonly bytesPerMs: number };

/**
 * A slow direction between two hosts. All their connections share its bandwidth, so a heartbeat
 * waits behind a snapshot chunk, as it does in the buffer of a router.
 */
export class Bottleneck {
  readonly #eventQueue: EventQueue;
  readonly #speed: LinkSpeed;
  readonly #waiting = new Set<() => void>();
  #freeAt: Millis = 0;

  constructor(eventQueue: EventQueue, speed: LinkSpeed) {
    this.#eventQueue = eventQueue;
    this.#speed = speed;
  }

  /** The time that an empty message would take now. */
  get delayMs(): Millis {
    return Math.max(0, this.#freeAt - this.#eventQueue.now) + this.#speed.delayMs;
  }

  send(bytes: number, deliver: () => void): void {
    this.#freeAt = Math.max(this.#freeAt, this.#eventQueue.now) + bytes / this.#speed.bytesPerMs;
    this.#waiting.add(deliver);
    this.#eventQueue.after(this.delayMs, () => {
      if (this.#waiting.delete(deliver)) deliver();
    });
  }

  /** Delivers the backlog at once, because the link has regained its speed. */
  drain(): void {
    for (const deliver of this.#waiting) this.#eventQueue.after(0, deliver);
    this.#waiting.clear();
  }
}
