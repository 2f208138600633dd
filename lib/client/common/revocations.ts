import { LRUCache } from 'lru-cache';
import { hasCode } from './error-policy.ts';

type Send = (timeoutMs: number) => Promise<unknown>;

/** The oldest are forgotten beyond this number, which is a cluster's default limit on leases. */
const UNCONFIRMED_MAX = 10_000;

/**
 * The revocations of leases that the cluster has not confirmed. A lease holds locks or jobs until it
 * is revoked or expires, and closing a lock, a worker or the client waits only briefly for that.
 */
export class Revocations {
  /** Runs when the closing client has released what it can, and still has its connections. */
  beforeDisconnect: (() => Promise<void>) | null = null;
  /** Receives the leases of the client's workers, and loses each when its end is confirmed. */
  workerLeases: { add(lease: number): void; delete(lease: number): void } | null = null;
  readonly #unconfirmed = new LRUCache<number, Send>({ max: UNCONFIRMED_MAX });

  get size(): number {
    return this.#unconfirmed.size;
  }

  /** @param resend sends the same revocation again, and passes it to this method. */
  track(lease: number, request: Promise<unknown>, resend: Send): void {
    this.#unconfirmed.set(lease, resend);
    const confirm = (): void => {
      this.#unconfirmed.delete(lease);
      this.workerLeases?.delete(lease);
    };
    request.then(confirm, (reason: unknown) => hasCode(reason, 'LEASE_EXPIRED') && confirm());
  }

  /** Forgets the unconfirmed revocations, and returns their number. */
  abandon(): number {
    const { size } = this;
    this.#unconfirmed.clear();
    return size;
  }

  /** Sends each unconfirmed revocation once more. It never rejects. */
  async resend(timeoutMs: number): Promise<void> {
    await Promise.allSettled([...this.#unconfirmed.values()].map((send) => send(timeoutMs)));
  }
}
