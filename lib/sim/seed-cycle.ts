import { OLDEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { Fault } from './faults/kinds.ts';

/** The client workloads that a plan otherwise omits, or enables at random. */
export type OptionalWorkload =
  | 'hasTransactions'
  | 'hasSessions'
  | 'hasLeases'
  | 'hasPrograms'
  | 'hasChannels'
  | 'hasOrderedCalls'
  | 'isWatched';

/** What a seed is certain to run. */
export type SeedRole = {
  readonly system: 'database' | 'queues' | 'machine';
  readonly workloads?: readonly OptionalWorkload[];
  /** The faults that would keep the seed's workload from running. */
  readonly without?: readonly Fault[];
  /** The cluster versions of the nodes that await an upgrade. Successive cycles take them in turn. */
  readonly oldVersions?: readonly number[];
  /** Whether a second cluster runs on small disks afterwards (see small-disks/run.ts). */
  readonly hasSmallDisks?: true;
};

/**
 * The roles of consecutive seeds. Random choices alone can leave a workload out of dozens of seeds
 * in a row, and a short campaign would then pass without having tested it.
 */
const CYCLE: readonly SeedRole[] = [
  { system: 'database', hasSmallDisks: true },
  { system: 'database', workloads: ['hasSessions', 'isWatched', 'hasOrderedCalls'] },
  { system: 'database', workloads: ['hasChannels', 'hasOrderedCalls'] },
  // A single node of an old version keeps the whole cluster from using the newest operations.
  { system: 'queues', without: ['upgrade'] },
  { system: 'database', workloads: ['hasPrograms'] },
  { system: 'database', workloads: ['hasTransactions', 'hasLeases', 'hasChannels'] },
  { system: 'queues', oldVersions: [6, 5, 6, OLDEST_VERSION] },
  { system: 'machine' },
];

export function getSeedRole(seed: number): SeedRole {
  return CYCLE.at(seed % CYCLE.length) as SeedRole;
}

export function getOldVersion(seed: number): number {
  const { oldVersions = [] } = getSeedRole(seed);
  return oldVersions.at(Math.floor(seed / CYCLE.length) % oldVersions.length) ?? OLDEST_VERSION;
}
