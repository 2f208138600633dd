import { type Client, RaftmqError } from '../../client/client.ts';
import { findReachedLimit } from '../health/report.ts';
import { Surveyor } from '../health/survey.ts';

/** A limit that was seen this long before a command started still explains its failure. */
const RECENT_MS = 5000;
const TIMEOUT_MS = 2000;
const DESCRIPTIONS = {
  quota: 'the data has reached db.quotaBytes',
  disk: 'too many disks of the cluster are full',
} as const;

/** How to reach the nodes one by one. */
export type Nodes = {
  readonly endpoints: readonly string[];
  readonly connection: ConstructorParameters<typeof Surveyor>[0];
};

/**
 * Decides whether a command may have failed for lack of space. Its exit code does not show that, so
 * the worker asks the cluster.
 */
export class SpaceCheck {
  readonly #client: Client;
  readonly #nodes: Nodes;
  #seen: { readonly limit: string; readonly atMs: number } | null = null;

  constructor(client: Client, nodes: Nodes) {
    this.#client = client;
    this.#nodes = nodes;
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
      const { space, node, role } = await this.#client.status({ timeoutMs: TIMEOUT_MS });
      if (!space?.limit) return null;
      if (role === 'leader' && space.node === node) return DESCRIPTIONS[space.limit];
      // The status names any full disk, whereas the cluster accepts writes while a quorum has space.
      await using surveyor = new Surveyor(this.#nodes.connection);
      const reached = findReachedLimit(await surveyor.survey(this.#nodes.endpoints, TIMEOUT_MS));
      return reached?.limit ? DESCRIPTIONS[reached.limit] : null;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      return null;
    }
  }
}
