import { derivePrng } from '../../../lib/sim/prng.ts';

export const MIB = 1 << 20;

/** The ways to reach the limit. Consecutive seeds take them in turn, starting with seed 1. */
export const CAUSES = [
  'ordered keys',
  'random keys',
  'failing jobs',
  'a foreign file',
  'a lack of inodes',
  'a restore',
  'an older release',
] as const;

export type Plan = ReturnType<typeof createPlan>;

/** Makes the choices of a seed. The timing of the real processes still varies between runs. */
export function createPlan(seed: number) {
  const prng = derivePrng(seed, 'space remedies');
  const cause = CAUSES[(seed - 1) % CAUSES.length] as (typeof CAUSES)[number];
  const mayHaveJobs = cause === 'a foreign file' || cause === 'an older release';
  const hasJobs = cause === 'failing jobs' || (mayHaveJobs && prng.happens(0.3));
  const isAlone = cause === 'a restore' || cause === 'an older release' || prng.happens(0.8);
  // The first cycle, which CI runs, takes the hardest remedy, and the smallest values where they matter.
  const isFirstCycle = seed <= CAUSES.length;
  const sizes = [hasJobs ? 300 : 100, 700, 2500, 30_000] as const;
  const isSmall = isFirstCycle && (cause === 'random keys' || cause === 'failing jobs');
  return {
    seed,
    cause,
    hasJobs,
    isOrdered: cause === 'ordered keys' || (cause !== 'random keys' && prng.happens(0.5)),
    valueBytes: isSmall ? sizes[0] : prng.pick(sizes.slice(cause === 'a restore' ? 2 : 0)),
    /** All nodes share the disk. */
    nodes: isAlone ? 1 : 3,
    mebibytesPerNode: prng.integer(16, 24),
    fileSystem: prng.pick(['tmpfs', 'ext4'] as const),
    runtime: prng.pick(['async', 'async', 'threaded']),
    /** The share of the free space that a foreign file leaves. */
    leftShare: prng.pick([0, 0, 0.2, 0.4, 0.6]),
    signalAtLimit: prng.pick([null, null, 'SIGKILL', 'SIGTERM'] as const),
    signalAtEnd: prng.pick([null, 'SIGKILL'] as const),
    prefersShrinking: isFirstCycle || prng.happens(0.8),
    /** A TTL adds a row to a table that has no journal. */
    hasTtl: isSmall || prng.happens(0.3),
  } as const;
}
