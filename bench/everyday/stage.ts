import type { Harness } from '../../lib/cli/bench/harness.ts';
import { detectEtcdVersion } from '../etcd-cluster.ts';
import type { Build } from '../other-build.ts';
import { findRedis } from '../redis-server.ts';
import { type Plan, planEtcd, planRedis } from './servers.ts';
import { System } from './system.ts';

export type StageOptions = {
  readonly builds: readonly Build[];
  readonly hasPeers: boolean;
  /** BullMQ needs minutes for a million jobs, so the peers take part in growth only on request. */
  readonly hasGrowingPeers: boolean;
  /** Whether the systems always run at the same time, instead of taking turns. */
  readonly isTogether: boolean;
};

type Setup = {
  /** Consecutive rows with the same key share their warm systems. */
  readonly key: string;
  readonly plans: readonly Plan[];
  readonly warmUp?: (system: System) => Promise<unknown>;
  /** If false, the systems use the real disk, because a loop device would add to their latency. */
  readonly countsWrites?: boolean;
};

/** Holds the systems of the current row. */
export class Stage {
  readonly harness: Harness;
  readonly options: StageOptions;
  #key: string | null = null;
  #systems: System[] = [];

  constructor(harness: Harness, options: StageOptions) {
    this.harness = harness;
    this.options = options;
  }

  planBuilds(plan: (checkout: string) => Plan['start']): readonly Plan[] {
    return this.options.builds.map(({ system, checkout }) => ({ system, start: plan(checkout) }));
  }

  /** Like `planEtcd`, it returns nothing if the peer is not installed or not wanted. */
  planRedis(system: 'bullmq' | 'redis'): readonly Plan[] {
    const program = this.options.hasPeers && findRedis();
    return program ? [{ system, start: planRedis(program) }] : [];
  }

  planEtcd(nodes: number): readonly Plan[] {
    const isUsed = this.options.hasPeers && detectEtcdVersion() !== null;
    return isUsed ? [{ system: 'etcd', start: planEtcd(nodes) }] : [];
  }

  /** Returns warm systems in the order of their plans, and stops those of earlier rows. */
  async setUp({ key, plans, warmUp, countsWrites = true }: Setup): Promise<readonly System[]> {
    if (key === this.#key) return this.#systems;
    await this.clear();
    for (const plan of plans)
      this.#systems.push(await System.start(this.harness, plan, countsWrites));
    if (warmUp) await Promise.all(this.#systems.map(warmUp));
    this.#key = key;
    return this.#systems;
  }

  async clear(): Promise<void> {
    this.#key = null;
    await Promise.all(this.#systems.splice(0).map((system) => system.close()));
  }
}
