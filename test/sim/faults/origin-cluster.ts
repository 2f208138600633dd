import type { NodeId } from '../../../lib/raft/types.ts';
import { CLUSTER, createMember } from '../../../lib/sim/identity.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { writeSnapshot } from '../../../lib/storage/snapshot/content.ts';
import type { SnapshotPoint } from '../../../lib/storage/state-machine.ts';
import { initialSnapshotInfo } from '../../../lib/tools/backup/backup.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import type { FullNode } from '../env/node.ts';
import { finishWithin } from '../library/finish.ts';
import type { BuiltInSystem } from '../simulation.ts';
import { FullSimulation } from '../simulation.ts';

/** The deadline for each step of a scenario. */
const DEADLINE_MS = 60_000;

/** The state of a finished cluster, and the key changes that led to it. */
export type Backup = SnapshotPoint & {
  readonly content: Buffer;
  readonly changes: FullSimulation['watches']['changes'];
};

/**
 * A fault-free cluster whose nodes may have different origins. The usual checkers assume a single
 * log that starts empty, so they are disabled, and each scenario states its own invariants.
 */
export class OriginCluster {
  readonly sim: FullSimulation;
  readonly #prng: Prng;
  #invariants: (() => void)[] = [];

  constructor(plan: Plan, system: BuiltInSystem, prng: Prng) {
    this.sim = new FullSimulation(plan, system);
    this.#prng = prng;
    for (const { id } of this.sim.nodes) this.sim.checker.untrusted.add(id);
  }

  /** Starts nodes in a random order, some of them long after the others have elected a leader. */
  start(nodes: readonly FullNode[]): void {
    const { eventQueue, plan, offline } = this.sim;
    for (const node of nodes) {
      offline.delete(node.id);
      const delayMs = this.#prng.between(0, plan.settings.electionMsMax * this.#prng.pick([1, 6]));
      eventQueue.after(delayMs, () => node.start());
    }
  }

  /** Restores a backup into the directories of `nodes`, as `raftmq restore` does. */
  restore(nodes: readonly FullNode[], { content, applied, rev }: Backup): void {
    for (const node of nodes) {
      const ids = node.setup.initialMembers ?? this.sim.nodes.map(({ id }) => id);
      const members = ids.map(createMember);
      const info = initialSnapshotInfo({ cluster: CLUSTER, members }, { ...applied, rev });
      node.setup = {
        ...node.setup,
        origin: checksum(content),
        restore: (disk) => writeSnapshot(disk, null, (write) => write(content).then(() => info)),
      };
    }
  }

  /** Declares the backup on which the surviving cluster builds, for the check of key changes. */
  continueFrom({ changes }: Backup): void {
    for (let change = changes.at(1); change !== null; change = changes.at(change.rev + 1)) {
      this.sim.watches.changes.add(change);
    }
  }

  /** Checks `isTrue` after every event, until the returned function is called. */
  require(isTrue: () => boolean, violation: string): () => void {
    const check = (): void => invariant(isTrue(), violation);
    this.#invariants.push(check);
    return () => {
      this.#invariants = this.#invariants.filter((other) => other !== check);
    };
  }

  waitFor(condition: () => boolean, description: string): Promise<void> {
    const isDone = (): boolean => {
      for (const check of this.#invariants) check();
      return condition();
    };
    return this.sim.waitFor(DEADLINE_MS, isDone, () => `timed out waiting for ${description}`);
  }

  async run(electionTimeouts: number): Promise<void> {
    const { eventQueue, plan } = this.sim;
    let isOver = false;
    eventQueue.after(electionTimeouts * plan.settings.electionMsMax, () => {
      isOver = true;
    });
    await this.waitFor(() => isOver, 'time to pass');
  }

  /** Sends requests to a leader among `nodes`, and checks that all of them reach the same state. */
  async checkServes(nodes: readonly FullNode[], requests = 4): Promise<void> {
    const { clients, system } = this.sim;
    const names = formatNodes(nodes.map(({ id }) => id));
    const findLeader = (): FullNode | undefined =>
      nodes.find(({ state }) => state?.status.hasCommitted);
    await this.waitFor(() => findLeader() !== undefined, `${names} to elect a leader`);
    for (let i = 0; i < requests; i += 1) {
      clients.sendOnce(findLeader()?.id ?? 1, null, DEADLINE_MS / 2);
      await this.waitFor(() => clients.pendingCount === 0, 'a reply');
    }
    const hasConverged = (): boolean =>
      nodes.every(({ stateMachine }) => stateMachine?.applied === findLeader()?.state?.status.last);
    await this.waitFor(() => !!findLeader() && hasConverged(), `${names} to converge`);
    const digests = nodes.map(({ stateMachine }) => stateMachine && system.digest(stateMachine));
    invariant(new Set(digests).size === 1, `the databases of ${names} differ`);
  }
}

export function formatNodes(ids: readonly NodeId[]): string {
  return ids.map((id) => `n${id}`).join(', ');
}

/** The deadline for copying the state machine. */
const BACKUP_MS = 1000;

/**
 * Runs a single node for a few terms, and returns its state. Returns null if the state machine has
 * no snapshots.
 */
export async function takeBackup(
  plan: Plan,
  system: BuiltInSystem,
  prng: Prng,
): Promise<Backup | null> {
  const seed = prng.integer(1, 0xffff_fffe);
  // The node takes no snapshots of its own, because only one copy may be in progress at a time.
  const snapshots = { ...plan.snapshots, everyEntries: Infinity, everyBytes: Infinity };
  const cluster = new OriginCluster({ ...plan, seed, snapshots, size: 1 }, system, prng);
  const node = cluster.sim.node(1);
  for (let terms = prng.pick([1, 1, 4]); terms > 0; terms -= 1) {
    node.kill();
    node.start();
    await cluster.checkServes([node], prng.integer(1, 8));
  }
  const chunks: Buffer[] = [];
  const copying = node.stateMachine?.copy?.(async (bytes) => void chunks.push(Buffer.from(bytes)));
  // A copy pauses between its steps, so the simulation must keep running.
  const settled = Promise.allSettled([copying]);
  await finishWithin(cluster.sim, BACKUP_MS, settled, 'the backup did not finish');
  const point = await copying;
  const { changes } = cluster.sim.watches;
  return point ? { ...point, content: Buffer.concat(chunks), changes } : null;
}
