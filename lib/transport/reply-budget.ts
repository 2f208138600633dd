import { LRUCache } from 'lru-cache';

/** The requests of a client with this much unread are rejected. */
export const UNREAD_REPLY_BYTES_MAX = 64 << 20;

/** The limits on unread replies, in bytes (docs/protocol.md#unread-replies). */
const LIMITS = {
  client: UNREAD_REPLY_BYTES_MAX,
  /** Once all clients together have this much unread, memory is scarce. */
  shared: 128 << 20,
  /** While memory is scarce, this replaces `client`. */
  scarceClient: 1 << 20,
  /** While memory is scarce, any client still gets results up to this much unread. */
  guaranteed: 64 << 10,
  /** Clients that show that they are running may take the total this far. */
  reserve: 176 << 20,
  /** The rest of this is for replies beyond a client's share, which can be dropped. */
  total: 192 << 20,
};

/** A message that arrives sooner after a rejection may have been sent before it. */
const REACTION_MS = 50;
/** A running client may leave this part of what it has read, or of the free reserve, unread. */
const SHARE = 1 / 4;
/** The number of rejected clients to remember. A forgotten one is rejected once more. */
const REJECTED_MAX = 4096;

type RejectedClient = { readonly at: number; isRunning: boolean; readBytes: number };

/**
 * Divides the memory for unread replies among clients, which it knows by routing ID.
 *
 * ZeroMQ can neither take a message back nor close one connection, so a reply for a stalled client
 * is held until that client leaves. Any fixed share would therefore add up without limit. While
 * memory is scarce, a client gets a large result only after it has reacted to a rejection, which a
 * paused client cannot do, and its share then grows with what it reads.
 */
export class ReplyBudget {
  /** The unread bytes that were within the shares of their clients, or are inside ZeroMQ. */
  #keptBytes = 0;
  #overflowBytes = 0;
  readonly #rejected = new LRUCache<string, RejectedClient>({ max: REJECTED_MAX });

  /** The overflow does not count, so that one client cannot make memory scarce. */
  get isScarce(): boolean {
    return this.#keptBytes >= LIMITS.shared;
  }

  /** True if replies beyond the shares of their clients must be dropped. */
  get isOverflowFull(): boolean {
    const kept = Math.min(LIMITS.reserve, Math.max(LIMITS.shared, this.#keptBytes));
    return this.#overflowBytes > LIMITS.total - kept;
  }

  count(bytes: number, isOverflow: boolean): void {
    if (isOverflow) this.#overflowBytes += bytes;
    else this.#keptBytes += bytes;
    if (this.#rejected.size > 0 && this.#keptBytes < LIMITS.shared / 2) this.#rejected.clear();
  }

  /** Returns true if no client can be over a limit, which spares the caller a lookup. */
  isAmple(unsentBytes: number): boolean {
    return this.#keptBytes + this.#overflowBytes + unsentBytes < LIMITS.client;
  }

  /** Returns the number of unread bytes from which the replies to a client are overflow. */
  shareOf(key: string): number {
    if (!this.isScarce) return LIMITS.client;
    const client = this.#findEntitled(key);
    if (!client) return LIMITS.guaranteed;
    return LIMITS.guaranteed + SHARE * Math.min(client.readBytes, LIMITS.reserve - this.#keptBytes);
  }

  /** @param resultBytes the size of a large result, or 0 for a request that has not run yet. */
  allows(key: string, unreadBytes: number, resultBytes: number): boolean {
    // Reading large values only to reject them would delay the reads of other clients.
    if (this.isScarce && this.#rejected.get(key)?.isRunning === false) return false;
    const share = this.shareOf(key);
    if (resultBytes === 0) return unreadBytes < Math.max(share, LIMITS.scarceClient);
    const mayExceed = !this.isScarce || this.#findEntitled(key) !== null;
    return unreadBytes + (mayExceed ? 0 : resultBytes) < share;
  }

  /** Records that a client was denied memory, so that its reaction can be recognized. */
  onRejected(key: string): void {
    if (!this.isScarce || this.#rejected.has(key)) return;
    this.#rejected.set(key, { at: performance.now(), isRunning: false, readBytes: 0 });
  }

  onMessage(route: Buffer): void {
    if (this.#rejected.size === 0) return;
    const client = this.#rejected.get(route.toString('latin1'));
    if (client) client.isRunning ||= performance.now() - client.at >= REACTION_MS;
  }

  onRead(key: string, bytes: number): void {
    const client = this.#rejected.get(key);
    if (client) client.readBytes += bytes;
  }

  /** Returns the record of a client that may use the reserve. */
  #findEntitled(key: string): RejectedClient | null {
    const client = this.#rejected.get(key);
    return client?.isRunning && this.#keptBytes < LIMITS.reserve ? client : null;
  }
}
