import { type Client, RaftmqError } from '../../client/client.ts';
import { hasCode } from '../../client/error-policy.ts';

/** A limit that was seen this long before a command started still explains its failure. */
const RECENT_MS = 5000;
const OPTIONS = { timeoutMs: 2000 };
/** A full disk rejects this transaction for its second branch, which never runs. */
const PROBE = { else: [{ op: 'put', key: 'unused', value: 0 }] } as const;

/**
 * Decides whether a command may have failed for lack of space. Its exit code does not show that, so
 * the worker asks the cluster.
 */
export class SpaceCheck {
  readonly #client: Client;
  #seen: { readonly limit: string; readonly atMs: number } | null = null;

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Returns a description of the limit that the cluster has reached, or null. Other jobs can free
   * space just after a command has failed, so a limit that was seen recently counts too.
   *
   * @param startMs The value of `performance.now()` when the command started.
   */
  async findLimit(startMs: number): Promise<string | null> {
    const limit = await this.#requestLimit();
    if (limit !== null) this.#seen = { limit, atMs: performance.now() };
    return this.#seen && this.#seen.atMs >= startMs - RECENT_MS ? this.#seen.limit : null;
  }

  async #requestLimit(): Promise<string | null> {
    try {
      const { space } = await this.#client.status(OPTIONS);
      if (space?.limit === 'quota') return 'the data has reached db.quotaBytes';
      if (space?.limit !== 'disk') return null;
      // The status names any full disk, whereas the cluster accepts writes while a quorum has space.
      await this.#client.txn(PROBE, OPTIONS);
      return null;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      return hasCode(reason, 'NO_SPACE') ? 'too many disks of the cluster are nearly full' : null;
    }
  }
}
