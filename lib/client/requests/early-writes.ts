import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import type { ClientRequest } from './pending-request.ts';

const NOT_OPEN = clientErrorReply(
  'TIMEOUT',
  "the cluster has not committed this client's session; run raftmq health",
);

/**
 * Tracks the writes that were sent together with the request that opens their session. If that request
 * is rejected or lost, they get `SESSION_EXPIRED` although the session may still open. Each is then
 * resent with the same `seq` once the request has ended, and only that attempt's error counts.
 */
export class EarlyWrites {
  readonly #enqueue: (pending: ClientRequest) => void;
  readonly #unsettled = new Set<ClientRequest>();
  /** The writes that wait to be resent. It is null once the request has ended. */
  #held: ClientRequest[] | null = [];

  constructor(enqueue: (pending: ClientRequest) => void) {
    this.#enqueue = enqueue;
  }

  get isEmpty(): boolean {
    return this.#unsettled.size === 0;
  }

  add(pending: ClientRequest): void {
    this.#unsettled.add(pending);
  }

  remove(pending: ClientRequest): void {
    if (!this.isEmpty) this.#unsettled.delete(pending);
  }

  /** Handles `SESSION_EXPIRED`, and returns whether the write will be resent. */
  retry(pending: ClientRequest): boolean {
    if (!this.#unsettled.has(pending)) return false;
    pending.lastError ??= NOT_OPEN;
    if (this.#held === null) this.#resend(pending);
    else this.#held.push(pending);
    return true;
  }

  onOpenRejected(errorReply: ClientErrorReply): void {
    for (const pending of this.#unsettled) pending.lastError = errorReply;
  }

  onOpenEnded(): void {
    for (const pending of this.#held ?? []) this.#resend(pending);
    this.#held = null;
  }

  #resend(pending: ClientRequest): void {
    if (this.#unsettled.delete(pending)) this.#enqueue(pending);
  }
}
