import type { Sample } from '../sampler.ts';

/** The start of a calm phase is ignored, because V8 is still optimizing and caches are filling. */
const WARM_UP_MS_MIN = 60_000;
const WARM_UP_FRACTION = 1 / 6;
/** A shorter window is too noisy to compare. */
const WINDOW_MS_MIN = 25_000;
/** The log and the memtable grow between two snapshots, which are at most this far apart. */
const SNAPSHOT_CYCLE_MS = 240_000;
/** The memory that docs/deployment.md recommends for a node, not counting the memtable. */
const PLANNED_MIB = 512;

type Figure = {
  readonly name: string;
  /** Reduces a window to one number, in a way that a few outliers do not move. */
  readonly level: (window: readonly Sample[]) => number;
  /** A later level may be `ratio` times the earlier one, plus `slack`. */
  readonly ratio: number;
  readonly slack: number;
  /**
   * The slack for cases in which bounded growth looks like a leak: between windows shorter than
   * a snapshot cycle, and across faults, whose bursts leave free memory and free pages behind.
   */
  readonly wideSlack?: number;
  readonly isTiming?: boolean;
};

function median(figure: (sample: Sample) => number): Figure['level'] {
  return (window) => window.map(figure).sort((a, b) => a - b)[window.length >> 1] ?? 0;
}

const FIGURES: readonly Figure[] = [
  {
    name: 'memory in MiB',
    level: median(({ memoryMib }) => memoryMib),
    ratio: 1.25,
    slack: 48,
    wideSlack: 200,
  },
  { name: 'file descriptors', level: median(({ files }) => files), ratio: 1, slack: 16 },
  { name: 'threads', level: median(({ threads }) => threads), ratio: 1, slack: 2 },
  {
    name: 'disk use in MiB',
    level: median(({ diskMib }) => diskMib),
    ratio: 1.25,
    slack: 96,
    wideSlack: 1024,
  },
  {
    name: 'CPU time per operation in µs',
    level: median(({ cpuMs, operations }) => (cpuMs * 1000) / Math.max(1, operations)),
    ratio: 1.5,
    slack: 0,
    isTiming: true,
  },
  {
    name: 'p99 latency in ms',
    level: median(({ p99Ms }) => p99Ms),
    ratio: 2,
    slack: 25,
    isTiming: true,
  },
];

export type LevelOptions = { readonly checksTiming: boolean };

function durationMs(samples: readonly Sample[]): number {
  return samples.reduce((sum, { ms }) => sum + ms, 0);
}

/** Returns the first and the last quarter of a calm phase after its warm-up, or null if it is too short. */
function findWindows(phase: readonly Sample[]): readonly [Sample[], Sample[]] | null {
  const totalMs = durationMs(phase);
  const count = (ms: number): number => Math.round((ms * phase.length) / totalMs);
  const warm = phase.slice(count(Math.max(WARM_UP_MS_MIN, totalMs * WARM_UP_FRACTION)));
  const length = Math.max(warm.length >> 2, count(WINDOW_MS_MIN));
  return warm.length >= 2 * length ? [warm.slice(0, length), warm.slice(-length)] : null;
}

function compare(
  earlier: readonly Sample[],
  later: readonly Sample[],
  isAcrossFaults: boolean,
  { checksTiming }: LevelOptions,
): readonly string[] {
  const isWide = isAcrossFaults || durationMs(earlier) < SNAPSHOT_CYCLE_MS;
  return FIGURES.flatMap(({ name, level, ratio, slack, wideSlack = slack, isTiming }) => {
    const [from, to] = [level(earlier), level(later)];
    const limit = from * ratio + (isWide ? wideSlack : slack);
    if (to <= limit || (isTiming && !checksTiming)) return [];
    const when = isAcrossFaults ? 'since the first calm phase' : 'within a calm phase';
    const [a, b, c] = [from, to, limit].map(Math.round);
    return [`${name} rose from ${a} to ${b} ${when}; the limit is ${c}`];
  });
}

/**
 * Checks that the figures of the latest calm phase have leveled off: within that phase, which finds
 * what a restart would reset, and since the first one, which finds what survives restarts.
 *
 * @returns the problems, or null if the phases are too short to compare.
 */
export function checkLevels(
  calmPhases: readonly (readonly Sample[])[],
  options: LevelOptions,
): readonly string[] | null {
  const [first = [], latest = []] = [calmPhases[0], calmPhases.at(-1)];
  const [baseline, windows] = [findWindows(first)?.[1], findWindows(latest)];
  if (!baseline) return null;
  if (!windows) {
    // The whole phase is warm-up, so its timing says nothing.
    return compare(baseline, latest.slice(latest.length >> 1), true, { checksTiming: false });
  }
  const across = latest === first ? [] : compare(baseline, windows[1], true, options);
  return [...compare(...windows, false, options), ...across];
}

/** Returns a problem if one client has made a node grow by all the memory that is planned for it. */
export function checkMemoryGrowth(beforeMib: number, peakMib: number): string | null {
  if (peakMib - beforeMib <= PLANNED_MIB) return null;
  return `grew from ${beforeMib} to ${peakMib} MiB; the limit is ${PLANNED_MIB} MiB more`;
}
