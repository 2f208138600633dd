import type { Client } from '../client/client.ts';
import { RELAYED } from '../client/common/internal-options.ts';
import type { SubmitOptions } from '../client/common/request.ts';
import { findEntryOfId } from '../protocol/client/entry-ids.ts';
import { OPERATIONS, type Role } from '../protocol/client/operations.ts';
import { monotonicNow } from '../util/real-timers.ts';

/** The time for which a status is reused. */
const FRESH_MS = 5000;
/** A new or upgraded cluster may enable owners at any moment, and callers have no shares until then. */
const UPGRADE_FRESH_MS = 100;
/** A fresh status lags behind the leader by far fewer entries. */
const STATUS_LAG_MAX = 2 ** 32;

/** Older nodes report neither `leasesMax` nor `keyRole`. */
type Limits = {
  readonly clusterVersion?: number;
  readonly history?: number | null;
  readonly commit?: number;
  readonly leasesMax?: number;
  readonly keyRole?: Role | null;
};

/** Finds out what the cluster allows the gateway and its callers. */
export class ClusterLimits {
  readonly #client: Client;
  #limits: Limits = {};
  #readAtMs = Number.NEGATIVE_INFINITY;
  #supportsOwners = false;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Whether any `read` has found that leases and queues can have owners. */
  get supportsOwners(): boolean {
    return this.#supportsOwners;
  }

  get keyRole(): Role | null {
    return this.#limits.keyRole ?? null;
  }

  /** Returns whether a lease was granted before the cluster was restored or recovered. */
  async isRestoredLease(lease: number, timeoutMs?: number): Promise<boolean> {
    const isBeyondLog = ({ history, commit = 0 }: Limits): boolean =>
      !!history && findEntryOfId(history, lease) > commit + STATUS_LAG_MAX;
    if (this.#limits.history && !isBeyondLog(this.#limits)) return false;
    return isBeyondLog(await this.read(timeoutMs));
  }

  async read(timeoutMs?: number): Promise<Limits> {
    const freshMs = this.#supportsOwners ? FRESH_MS : UPGRADE_FRESH_MS;
    if (monotonicNow() - this.#readAtMs < freshMs) return this.#limits;
    const options: SubmitOptions = { timeoutMs, [RELAYED]: 'upkeep' };
    this.#limits = await this.#client.request('status', { withLimits: true }, options);
    this.#readAtMs = monotonicNow();
    this.#supportsOwners ||=
      Number(this.#limits.clusterVersion) >= OPERATIONS['lease.grant'].args.owner.since;
    return this.#limits;
  }
}
