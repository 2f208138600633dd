import type { ErrorReply, Reply } from '../../../lib/protocol/client/request.ts';
import { isMember, isQuorum } from '../../../lib/raft/membership/quorum.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import { sumFileSizes } from '../env/disk-images.ts';
import type { FullNode } from '../env/node.ts';
import type { SizedDisk } from '../env/sized-disk.ts';
import type { FullSimulation } from '../simulation.ts';
import { MIB } from './setup.ts';

/**
 * A disk must do with this many times the data, and a fixed amount. docs/deployment.md#disk-space advises more,
 * because the fixed amount does not cover the workers' tenth on a large disk.
 */
const RULE = { factor: 5, fixedBytes: 12 * MIB };
/** The deadline for a request that must succeed, and for a node to catch up. */
const DEADLINE_MS = 40_000;
/** A request that may fail is given up after this long. */
const OPTIONAL_DEADLINE_MS = 3000;
const REQUEST_TIMEOUT_MS = 2000;
const RETRY_MS = 20;
const PAUSE_MS_MAX = 800;
const POLL_MS = 50;

export type SpaceRequest = { readonly op: string; readonly [field: string]: unknown };

/** A cluster whose disks have a size, and the properties that it must have (docs/deployment.md#disk-space). */
export class SmallDiskCluster {
  readonly sim: FullSimulation;
  readonly prng: Prng;
  /** An upper bound of the size of the keys, values and jobs. The episodes keep it up to date. */
  dataBytes = 0;
  quotaBytes = Number.POSITIVE_INFINITY;
  /** Whether a put of this episode has succeeded, so that the nodes have noticed earlier events. */
  isSettled = false;
  /** While faults are injected, the time at which they end. No request has to succeed meanwhile. */
  faultsEndMs: Millis | null = null;

  constructor(sim: FullSimulation, prng: Prng) {
    this.sim = sim;
    this.prng = prng;
  }

  get leader(): FullNode | undefined {
    return this.sim.leaders.find(({ state }) => state?.status.hasCommitted);
  }

  /** The nodes that have started at least once. */
  get nodes(): readonly FullNode[] {
    return this.sim.nodes.filter(({ host }) => host.generation > 0);
  }

  /** Returns whether the data fits on a node's disk by the manual's rule. */
  fits({ storage }: FullNode): boolean {
    const { size, foreignBytes } = storage.sized as SizedDisk;
    return foreignBytes === 0 && size >= RULE.factor * this.dataBytes + RULE.fixedBytes;
  }

  /** Whether growing writes must succeed, whatever happens on the other nodes. */
  get hasRoom(): boolean {
    const hasRoom = (id: number): boolean => this.sim.node(id).isUp && this.fits(this.sim.node(id));
    const configurations = this.nodes.flatMap(({ state }) => state?.configuration ?? []);
    const known = configurations.filter(({ voters }) => voters.length > 0);
    return this.dataBytes < this.quotaBytes && known.every((each) => isQuorum(each, hasRoom));
  }

  run(ms: Millis): Promise<void> {
    return this.sim.run(this.sim.eventQueue.now + ms);
  }

  /**
   * Sends requests together, and repeats those that fail. Returns the replies, or null if it gave up.
   *
   * @throws {Violation} if `mustSucceed` and a request does not succeed in time without faults.
   */
  async send(requests: readonly SpaceRequest[], mustSucceed: boolean): Promise<Reply[] | null> {
    const { faultsEndMs } = this;
    const isRequired = mustSucceed && faultsEndMs === null;
    // Otherwise the writes of an episode would be over before the first fault.
    if (faultsEndMs !== null) await this.run(this.prng.between(0, PAUSE_MS_MAX));
    const endMs =
      faultsEndMs ?? this.sim.eventQueue.now + (isRequired ? DEADLINE_MS : OPTIONAL_DEADLINE_MS);
    const replies: Reply[] = [];
    let [left, failure] = [requests, ''];
    while (this.sim.eventQueue.now < endMs) {
      const results = await this.#attempt(left);
      if (isRequired) this.#checkRejections(left, results);
      replies.push(...results.filter((reply) => reply?.ok === true));
      const error = results.find((reply) => reply?.ok === false);
      failure = error ? `${error.code} (${error.message})` : 'no reply';
      left = left.filter((_, i) => !results[i]?.ok);
      if (left.length === 0) return replies;
      await this.run(error?.code === 'BUSY' ? RETRY_MS : 10 * RETRY_MS);
    }
    if (!isRequired) return null;
    throw new Violation('service', `${left[0]?.op} ended with ${failure}; ${this.#describe()}`);
  }

  /** Checks that garbage alone causes no `NO_SPACE`, which a client would not retry. */
  #checkRejections(
    requests: readonly SpaceRequest[],
    results: readonly (Reply | ErrorReply | null)[],
  ): void {
    const error = results.find((reply) => reply?.ok === false && reply.code === 'NO_SPACE');
    if (error && this.isSettled && this.nodes.every((node) => this.fits(node))) {
      throw new Violation('service', `the data fits, but ${error.message}; ${this.#describe()}`);
    }
    this.isSettled ||= requests[0]?.op === 'put' && results.every((reply) => reply?.ok);
  }

  async #attempt(requests: readonly SpaceRequest[]): Promise<(Reply | ErrorReply | null)[]> {
    const { sim, leader } = this;
    const results: (Reply | ErrorReply | null)[] = requests.map(() => null);
    if (!leader) return results;
    for (const [i, request] of requests.entries()) {
      sim.clients.sendOnce(leader.id, request, REQUEST_TIMEOUT_MS, (reply) => {
        results[i] = reply;
      });
    }
    await sim.run(sim.eventQueue.now + DEADLINE_MS, () => sim.clients.pendingCount === 0);
    return results;
  }

  /** Checks that a cluster whose nodes all run serves reads and deletes, however full it is. */
  async checkServes(): Promise<void> {
    const isRequired = this.hasRoom || this.nodes.every(({ isUp }) => isUp);
    const requests = [
      { op: 'get', key: 'hot/0' },
      { op: 'delete', key: 'absent' },
    ];
    await this.send(requests, isRequired);
  }

  /** Checks that every running member on whose disk the data fits catches up by itself. */
  async checkCatchesUp(): Promise<void> {
    const { eventQueue, checker } = this.sim;
    const { committed } = checker.oracle;
    const isBehind = (node: FullNode): boolean => {
      const configuration = this.leader?.state?.configuration;
      if (!node.isUp || !this.fits(node)) return false;
      if (configuration && !isMember(configuration, node.id)) return false;
      return (node.stateMachine?.applied ?? 0) < committed;
    };
    for (const endMs = eventQueue.now + DEADLINE_MS; eventQueue.now < endMs;) {
      if (!this.nodes.some(isBehind)) return;
      await this.run(POLL_MS);
    }
    const { id } = this.nodes.find(isBehind) ?? {};
    if (id === undefined) return;
    throw new Violation('liveness', `n${id} did not reach entry ${committed}; ${this.#describe()}`);
  }

  #describe(): string {
    const kib = (bytes: number): number => Math.round(bytes / 1024);
    const disks = this.nodes.map(({ id, storage, stateMachine, isLeader }) => {
      const { size, free, foreignBytes } = storage.sized as SizedDisk;
      const database = stateMachine?.managedStorage?.usage?.fileBytes ?? 0;
      return (
        `n${id}${isLeader ? ' (leader)' : ''} applied ${stateMachine?.applied}, free ${kib(free)} ` +
        `of ${kib(size)}, log ${kib(sumFileSizes(storage.disk))}, snapshots ${kib(sumFileSizes(storage.snapshots))}, ` +
        `database ${kib(database)}, other ${kib(foreignBytes)}`
      );
    });
    return `in KiB, the data takes at most ${kib(this.dataBytes)}; ${disks.join('; ')}`;
  }
}
