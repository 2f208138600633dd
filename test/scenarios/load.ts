import type { Millis, NodeId } from '../../lib/raft/types.ts';
import { proposed } from '../unit/raft/test-node.ts';
import type { ScenarioCluster } from './commands.ts';

const TICK_MS = 50;
const WRITE_INTERVAL_MS = 400;

/**
 * Runs a cluster with slow parts, while clients write at a steady rate. Each option has the form
 * `who.part=ms`, where `who` is a node, `all`, or `leader` for the node that leads at the moment.
 *
 * - `loop`: the event loop runs only once in that time.
 * - `disk`: each sync takes that time.
 * - `uplink`: the node's messages arrive in bursts, that far apart.
 */
export class LoadRun {
  readonly #cluster: ScenarioCluster;
  readonly #options: ReadonlyMap<string, string>;
  readonly #syncs = new Map<NodeId, { readonly jobs: number; readonly endsAt: Millis }>();
  /** The start time of each write, by request ID. */
  readonly #writes = new Map<number, Millis>();
  #now: Millis = 0;
  #nextWriteAt: Millis = 0;
  #lastWriteMs: Millis | null = null;

  constructor(cluster: ScenarioCluster, options: ReadonlyMap<string, string>) {
    this.#cluster = cluster;
    this.#options = options;
  }

  /** Returns the changes of leadership, and the latency of the last write that succeeded. */
  run(ms: Millis): readonly string[] {
    const cluster = this.#cluster;
    const lines: string[] = [];
    for (this.#now = TICK_MS; this.#now <= ms; this.#now += TICK_MS) {
      cluster.wait(TICK_MS, cluster.ids);
      const running = cluster.ids.filter((id) => cluster.isUp(id) && this.#isDue(id, 'loop'));
      const start = cluster.leadershipChanges.length;
      let active = running;
      // A busy node gets one step, and the others continue until they are idle.
      while (active.filter((id) => this.#step(id)).length > 0)
        active = running.filter((id) => this.#delayMs(id, 'loop') === 0);
      lines.push(...cluster.leadershipChanges.slice(start).map((it) => `${this.#now} ms: ${it}`));
    }
    const lastMs = this.#lastWriteMs;
    return [...lines, lastMs === null ? 'no write succeeded' : `the last write took ${lastMs} ms`];
  }

  #isLeader(id: NodeId): boolean {
    return this.#cluster.nodes.get(id)?.status.role === 'leader';
  }

  #delayMs(id: NodeId, part: string): Millis {
    const names = [`n${id}`, 'all', ...(this.#isLeader(id) ? ['leader'] : [])];
    return Math.max(...names.map((name) => Number(this.#options.get(`${name}.${part}`) ?? 0)));
  }

  #isDue(id: NodeId, part: string): boolean {
    return this.#now % (this.#delayMs(id, part) || TICK_MS) === 0;
  }

  /** Returns false if the node had nothing to do. */
  #step(id: NodeId): boolean {
    const cluster = this.#cluster;
    const { done } = cluster.node(id);
    const doneBefore = done.length;
    const envelopes = cluster.queue.take(
      ({ from, to }) => to === id && this.#isDue(from, 'uplink'),
    );
    const hasTurn = envelopes.length > 0 || cluster.msUntilDeadline(id) === 0;
    if (hasTurn) cluster.deliver(id, envelopes);
    const [hasWritten, hasSynced] = [this.#write(id), this.#sync(id)];
    const startedAt = this.#writes.get(done[doneBefore] ?? -1);
    if (startedAt !== undefined) this.#lastWriteMs = this.#now - startedAt;
    return hasTurn || hasWritten || hasSynced;
  }

  #write(id: NodeId): boolean {
    if (!this.#isLeader(id) || this.#now < this.#nextWriteAt) return false;
    this.#nextWriteAt = this.#now + WRITE_INTERVAL_MS;
    const requestId = Math.round(this.#cluster.node(id).now);
    this.#writes.set(requestId, this.#now);
    this.#cluster.turn(id, [proposed([requestId])]);
    return true;
  }

  #sync(id: NodeId): boolean {
    const { jobs } = this.#cluster.node(id);
    if (jobs === 0) return false;
    const sync = this.#syncs.get(id) ?? { jobs, endsAt: this.#now + this.#delayMs(id, 'disk') };
    this.#syncs.set(id, sync);
    if (this.#now < sync.endsAt) return false;
    this.#syncs.delete(id);
    this.#cluster.sync(id, sync.jobs);
    return true;
  }
}
