import type { Client } from '../client/client.ts';
import { RELAYED } from '../client/common/internal-options.ts';
import type { SubmitOptions } from '../client/common/request.ts';
import { findEntryOfId } from '../protocol/client/entry-ids.ts';
import type { Role } from '../protocol/client/operations.ts';
import { monotonicNow } from '../util/real-timers.ts';

/** The time for which a status is reused. */
const FRESH_MS = 5000;
/** A fresh status lags behind the leader by far fewer entries. */
const STATUS_LAG_MAX = 2 ** 32;

/** The fields of a status with `withLimits`. All are absent before the first one. */
type Limits = {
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

  constructor(client: Client) {
    this.#client = client;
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
    // A new cluster is about to get its ID.
    if (this.#limits.history && monotonicNow() - this.#readAtMs < FRESH_MS) return this.#limits;
    const options: SubmitOptions = { timeoutMs, [RELAYED]: 'upkeep' };
    this.#limits = await this.#client.request('status', { withLimits: true }, options);
    this.#readAtMs = monotonicNow();
    return this.#limits;
  }
}
