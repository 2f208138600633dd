import { readdirSync } from 'node:fs';
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Network } from '../conditions/network.ts';
import type { Hosts } from './hosts/hosts.ts';
import type { Load } from './load.ts';
import type { JobCounts } from './queues/job-counts.ts';
import type { Report } from './report.ts';
import type { Target } from './target.ts';

export type Soak = {
  readonly report: Report;
  readonly load: Load;
  readonly jobCounts: JobCounts;
  /** The cluster that runs the key-value database. */
  readonly kv: Target;
  /** The cluster that runs the embedded machine. */
  readonly machine: Target;
  /** The cluster of applications that call `startNode`, or null if the build cannot run it. */
  readonly hosts: Hosts | null;
  /** The connections between the nodes of `kv`. */
  readonly links: Network;
  /** The path of the `raftmq` command that is tested. */
  readonly binary: string;
  /** The cluster version of `kv`. */
  readonly clusterVersion: number;
  /** False if the computer may be too busy for any limit on time, even at half its capacity. */
  readonly checksTiming: boolean;
};

/** A final check after each phase. It runs on a healthy cluster, while the load is held. */
export type Audit = () => Promise<void>;

/**
 * Each file in workloads/ exports one of these as `start`. It prepares its data, registers its steps
 * with `soak.load.every`, and may return an audit. A step or an audit throws to report a finding.
 * The data of a workload must stay bounded, both in the cluster and in the harness.
 */
export type Workload = (soak: Soak, random: Prng) => Promise<Audit | undefined>;

/** Each file in faults/ exports a list of these as `faults`. */
export type Fault = {
  readonly name: string;
  /**
   * The faults of one lane run one after another, and lanes overlap. A fault that waits for the
   * cluster while it keeps a node down belongs in `members`, because two of them could deadlock.
   */
  readonly lane: 'processes' | 'links' | 'members' | 'operations' | 'clients' | 'hosts';
  /** Makes the other lanes wait, for a fault that aims at a window which they would close. */
  readonly isExclusive?: boolean;
  /** Makes the fault take effect in a timed phase too, because it has a limit on time. */
  readonly isTimed?: boolean;
  /** Set if the fault starts another cluster, and leaves those of the soak test alone. */
  readonly hasOwnCluster?: boolean;
  /** Skips the fault if the build has no `shared` option. */
  readonly needsSharedNodes?: boolean;
  /** The log events that this fault may cause as warnings, besides those of any outage. */
  readonly warnings?: readonly string[];
  /**
   * Injects the fault and undoes it. It throws to report a finding.
   *
   * @returns what it did, or null if it could not take effect and should be tried again.
   */
  inject(soak: Soak, random: Prng): Promise<string | null>;
};

/** Imports every module of a folder. The sources are listed, so that stale output is not loaded. */
export async function importAll<Module>(folder: string): Promise<ReadonlyMap<string, Module>> {
  const sources = new URL(`../../../../test/e2e/soak/${folder}/`, import.meta.url);
  const modules = new Map<string, Module>();
  for (const file of readdirSync(sources).sort()) {
    const name = file.replace(/\.ts$/, '');
    modules.set(name, await import(`./${folder}/${name}.js`));
  }
  return modules;
}

/** Runs `task` with these nodes claimed. Returns null if another fault has claimed one of them. */
export async function withNodes<T>(
  { claimed }: Target,
  ids: readonly number[],
  task: () => Promise<T>,
): Promise<T | null> {
  if (ids.some((id) => claimed.has(id))) return null;
  for (const id of ids) claimed.add(id);
  try {
    return await task();
  } finally {
    for (const id of ids) claimed.delete(id);
  }
}

/** Picks a member, with the leader more likely than any follower. */
export async function pickNode({ cluster }: Target, random: Prng): Promise<number> {
  return random.happens(1 / 3) ? await cluster.leader() : random.pick(cluster.members);
}

/** Picks a cluster. The database gets most faults, because most workloads use it. */
export function pickTarget({ kv, machine }: Soak, random: Prng): Target {
  return random.happens(0.7) ? kv : machine;
}
