import type { Part } from './frames.ts';

/** An incomplete message is discarded after this many checks without a new part. */
const IDLE_CHECKS_MAX = 60;

type Incomplete = {
  readonly id: number;
  readonly parts: Uint8Array[];
  length: number;
  idleChecks: number;
};

/** Joins the parts of large messages. A message that has lost a part is lost as a whole. */
export class Assembler {
  readonly #bySender = new Map<string, Incomplete>();

  get isIdle(): boolean {
    return this.#bySender.size === 0;
  }

  /** Returns the encoded message if this part completes it. */
  add({ from, id, offset, total, bytes }: Part): Uint8Array | null {
    if (offset === 0) this.#bySender.set(from, { id, parts: [], length: 0, idleChecks: 0 });
    const message = this.#bySender.get(from);
    if (message?.id !== id || message.length !== offset) return null;
    message.parts.push(bytes);
    message.length += bytes.length;
    message.idleChecks = 0;
    if (message.length < total) return null;
    this.#bySender.delete(from);
    return Buffer.concat(message.parts);
  }

  /** Call it once per second. */
  check(): void {
    for (const [from, message] of this.#bySender)
      if (++message.idleChecks >= IDLE_CHECKS_MAX) this.#bySender.delete(from);
  }
}
