import { nextRandom } from '../../util/random.ts';
import type { Configuration, Millis } from '../types.ts';
import { isFeatureEnabled } from './cluster-version.ts';

/**
 * The largest cluster ID. A cluster ID is a random number that the first leader generates and that
 * every later configuration carries in `Configuration.history`.
 *
 * Names, addresses, log indexes, session IDs and lease IDs are all reused when a cluster is
 * re-created, restored or recovered. Each of those operations starts from a configuration without a
 * cluster ID, so the resulting cluster gets a new one and can be distinguished from the old one.
 */
export const CLUSTER_ID_MAX = 2 ** 48 - 1;

export function isClusterId(value: unknown): value is number {
  return (
    Number.isSafeInteger(value) && (value as number) >= 1 && (value as number) <= CLUSTER_ID_MAX
  );
}

/** Returns true if the cluster version supports cluster IDs and none has been assigned yet. */
export function needsClusterId(configuration: Configuration): boolean {
  return configuration.history === undefined && isFeatureEnabled(configuration, 'clusterId');
}

/**
 * Generates a cluster ID from 32 bits of the PRNG, which is randomly seeded at startup, and 16 bits
 * of the current time in microseconds. Both come from the Raft state, so a replay generates the
 * same ID.
 */
export function generateClusterId(state: { random: number; readonly now: Millis }): number {
  state.random = nextRandom(state.random);
  const micros = Math.floor(state.now * 1000) % 0x1_0000;
  return state.random * 0x1_0000 + micros;
}
