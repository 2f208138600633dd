/** The limit for all sessions together. The least recently active session loses its replies first. */
export const DROPPED_BYTES_MAX = 32 << 20;
/** Roughly the memory that a reply needs in addition to its bytes. */
const OVERHEAD_BYTES = 256;

/**
 * Holds the large replies that sessions do not store, until their clients acknowledge them. Every node
 * applies every write, so a client that has lost a reply gets it from the next leader too.
 *
 * This is not replicated state: a restart empties it. Applying an entry must therefore never read it.
 */
export class DroppedReplies {
  /** The encoded replies by session and seq. Both maps are in the order of insertion. */
  readonly #bySession = new Map<number, Map<number, Uint8Array>>();
  #bytes = 0;

  /** Stores a copy of `reply`. */
  add(session: number, seq: number, reply: Uint8Array): void {
    const replies = this.#bySession.get(session) ?? new Map<number, Uint8Array>();
    this.#bySession.delete(session);
    this.#bySession.set(session, replies.set(seq, new Uint8Array(reply)));
    this.#bytes += reply.length + OVERHEAD_BYTES;
    for (const [id, oldest] of this.#bySession) {
      for (const oldestSeq of oldest.keys()) {
        if (this.#bytes <= DROPPED_BYTES_MAX) return;
        this.#remove(id, oldest, oldestSeq);
      }
    }
  }

  find(session: number, seq: number): Uint8Array | null {
    return this.#bySession.get(session)?.get(seq) ?? null;
  }

  /** Removes the replies of a session up to and including `floor`. */
  removeThrough(session: number, floor: number): void {
    const replies = this.#bySession.get(session);
    if (replies === undefined) return;
    for (const seq of replies.keys()) {
      // A reply that was added out of order goes with the ones before it.
      if (seq > floor) return;
      this.#remove(session, replies, seq);
    }
  }

  #remove(session: number, replies: Map<number, Uint8Array>, seq: number): void {
    this.#bytes -= (replies.get(seq) as Uint8Array).length + OVERHEAD_BYTES;
    replies.delete(seq);
    if (replies.size === 0) this.#bySession.delete(session);
  }
}
