import { nextRandom } from '../../util/random.ts';
import type { Configuration, Millis } from '../types.ts';
import { isFeatureEnabled } from './cluster-version.ts';

/**
 * A cluster is known by its history: a number that its first leader draws, and that stands in every
 * configuration from then on. Names and addresses are used again, and so are the numbers of entries,
 * sessions and leases when a cluster is founded anew, restored or recovered; each of these begins
 * with a configuration that has no history, and so with another one.
 */
export const CLUSTER_ID_MAX = 2 ** 48 - 1;

export function isClusterId(value: unknown): value is number {
  return (
    Number.isSafeInteger(value) && (value as number) >= 1 && (value as number) <= CLUSTER_ID_MAX
  );
}

/** True if the cluster is to have one, and has none yet. */
export function needsClusterId(configuration: Configuration): boolean {
  return configuration.history === undefined && isFeatureEnabled(configuration, 'clusterId');
}

/**
 * Draws one: 32 bits are of the generator, which begins with a number that the system drew, and 16 of
 * the moment in microseconds. Both are of the state, so a replay draws the same.
 */
export function generateClusterId(state: { random: number; readonly now: Millis }): number {
  state.random = nextRandom(state.random);
  const micros = Math.floor(state.now * 1000) % 0x1_0000;
  return state.random * 0x1_0000 + micros;
}
