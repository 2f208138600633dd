import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import { isSpare, SPARES } from '../identity.ts';
import type { Prng } from '../prng.ts';
import type { Fault } from './kinds.ts';

/**
 * The target of a fault: the current leader if `leader` is set and there is one, otherwise `id`.
 */
export type FaultTarget = { readonly id: NodeId; readonly leader: boolean };

/** Generators of the faults' parameters, with their relative frequencies. */
export type FaultTable = Readonly<Record<string, ReturnType<typeof weighted<object>>>>;

/** One scheduled fault of a table. Times are in simulated milliseconds. */
export type ActionOf<Table extends FaultTable> = {
  readonly at: number;
  readonly whom: FaultTarget;
} & {
  [F in keyof Table]: { readonly fault: F } & ReturnType<Table[F]['details']>;
}[keyof Table];

/** One scheduled fault of any table. */
export type FaultAction = {
  readonly at: number;
  readonly whom: FaultTarget;
  readonly fault: Fault;
};

export type GeneratorContext = {
  readonly prng: Prng;
  readonly size: number;
  readonly randomNode: () => NodeId;
  /** Returns a duration between `min` and `max` maximum election timeouts. */
  readonly randomTimeouts: (min: number, max: number) => number;
  /** How long a crashed node stays down, and what a power failure does to its unsynced writes. */
  readonly crash: { readonly downMs: number; readonly kept: number; readonly torn: number };
};

export function weighted<Details>(
  weight: number,
  details: (context: GeneratorContext) => Readonly<Details>,
) {
  return { weight, details };
}

/** The relative frequency of each scheduled fault, and a generator for its parameters. */
export const SCHEDULED_FAULTS = {
  kill: weighted(4, ({ crash: { downMs } }) => ({ downMs })),
  boundary: weighted(4, ({ prng, crash }) => ({
    /** The number of disk operations that succeed before the crash. */
    operations: prng.integer(0, 12),
    ...crash,
    losesPower: prng.happens(0.5),
  })),
  power: weighted(3, ({ crash }) => crash),
  blackout: weighted(1, ({ prng, crash, randomTimeouts }) => ({
    ...crash,
    /** The hosts come back within this time of each other. */
    spreadMs: prng.pick([0, randomTimeouts(0, 3)]),
  })),
  leave: weighted(1, () => ({})),
  transfer: weighted(3, ({ prng, randomNode }) => ({
    to: prng.happens(0.3) ? null : randomNode(),
  })),
  pause: weighted(3, generateDuration),
  slowNode: weighted(2, ({ prng, randomTimeouts }) => ({
    blockMs: prng.pick([0.1, 1, 4]) * randomTimeouts(0.3, 1),
    /** The time for which the event loop runs between two blocks. */
    gapMs: randomTimeouts(0.02, 0.5),
    ms: randomTimeouts(...SLOW_TIMEOUTS),
  })),
  cut: weighted(7, generatePartition),
  /** Lasts long enough for the other nodes to elect a leader. */
  commitCut: weighted(6, ({ randomTimeouts }) => ({ ms: randomTimeouts(1.5, 3) })),
  oneWay: weighted(3, (context) => ({
    ...generatePartition(context),
    /** Whether the target's side cannot receive, instead of being unable to send. */
    isIncoming: context.prng.happens(0.5),
  })),
  partial: weighted(3, ({ prng, size, randomTimeouts }) => {
    return { links: generateLinks(prng, size), ms: randomTimeouts(0.5, 6) };
  }),
  clog: weighted(1, generateDuration),
  clientCut: weighted(1, ({ prng, randomTimeouts }) => {
    return { ms: randomTimeouts(0.5, 3), repliesOnly: prng.happens(0.5) };
  }),
  reset: weighted(2, ({ randomNode }) => ({ peer: randomNode() })),
  resetAll: weighted(3, ({ prng, randomTimeouts }) => ({
    count: prng.pick([1, 1, 3, 10]),
    gapMs: randomTimeouts(0.05, 1),
  })),
  jump: weighted(1, generateJump),
  stall: weighted(2, generateDuration),
  slowDisk: weighted(2, ({ prng, randomTimeouts }) => ({
    delayMs: prng.pick([0.1, 0.5, 3]) * randomTimeouts(0.3, 1),
    isEverywhere: prng.happens(0.2),
    ms: randomTimeouts(...SLOW_TIMEOUTS),
  })),
  ioError: weighted(1, generateDiskFailure),
  lie: weighted(1, generateDiskFailure),
  full: weighted(1, generateDuration),
  /** The node restarts with support for this cluster version. Occasionally that is a downgrade. */
  upgrade: weighted(2, ({ prng, crash: { downMs } }) => {
    return { version: prng.happens(0.8) ? NEWEST_VERSION : PREVIOUS_VERSION, downMs };
  }),
  join: weighted(3, () => ({})),
  remove: weighted(4, () => ({})),
};

/** The range of the time for which a part stays slow, in maximum election timeouts. */
export const SLOW_TIMEOUTS = [4, 30] as const;
const LONG_JUMP_PROBABILITY = 0.3;

function generateDuration({ randomTimeouts }: GeneratorContext) {
  return { ms: randomTimeouts(0.1, 3) };
}

/**
 * Generates a jump that is usually short, and otherwise outlasts every TTL of the workloads. The
 * jumps of a run stay far below a day in total, so that no `once` key of a producer expires.
 * checkers/long-expiry.ts makes the longer ones.
 */
function generateJump({ prng, randomTimeouts }: GeneratorContext) {
  const isLong = prng.happens(LONG_JUMP_PROBABILITY);
  return { ms: isLong ? prng.between(1, 2) * 3_600_000 : randomTimeouts(0.1, 4) };
}

function generateDiskFailure({ prng, crash: { downMs } }: GeneratorContext) {
  return { operations: prng.integer(0, 8), downMs };
}

/** Generates a partition that either isolates one node or splits the cluster at random. */
function generatePartition({ prng, size, randomTimeouts }: GeneratorContext) {
  return {
    side: prng.happens(0.4) ? [] : prng.some(idsUpTo(size), size / 2),
    ms: randomTimeouts(0.1, 4),
  };
}

/** Picks about a third of the links, so that most nodes have different views of the cluster. */
function generateLinks(prng: Prng, size: number): readonly (readonly [NodeId, NodeId])[] {
  return idsUpTo(size)
    .flatMap((b) => idsUpTo(b - 1).map((a) => [a, b] as const))
    .filter(() => prng.happens(0.35));
}

export function idsUpTo(last: NodeId): readonly NodeId[] {
  return Array.from({ length: last }, (_, i) => i + 1);
}

type WeightedFault = [Fault, FaultTable[string]];

export type ScheduleOptions = {
  readonly size: number;
  readonly troubleMs: number;
  readonly electionMsMax: number;
  /** The number of faults to schedule. */
  readonly actions: number;
  readonly without: readonly Fault[];
};

/** The probability that a fault targets a spare node. */
const SPARE_TARGET_PROBABILITY = 0.15;

/**
 * Generates all scheduled faults of a run in advance, so that shrinking can remove some of them.
 */
export function generateSchedule(
  prng: Prng,
  options: ScheduleOptions,
  table: FaultTable = SCHEDULED_FAULTS,
): readonly FaultAction[] {
  const { actions, without } = options;
  const pool = (Object.entries(table) as WeightedFault[])
    .filter(([fault]) => !without.includes(fault))
    .flatMap((entry) => Array<WeightedFault>(entry[1].weight).fill(entry));
  const schedule = Array.from({ length: pool.length > 0 ? actions : 0 }, () =>
    generateAction(prng, prng.pick(pool), options),
  ).sort((a, b) => a.at - b.at);
  // Drop the faults that target a spare node that never joins.
  const joining = schedule.filter(({ fault }) => fault === 'join').map(({ whom }) => whom.id);
  return schedule.filter(({ whom: { id } }) => !isSpare(id) || joining.includes(id));
}

function generateAction(
  prng: Prng,
  [fault, { details }]: WeightedFault,
  { size, troubleMs, electionMsMax }: ScheduleOptions,
): FaultAction {
  const randomNode = (): NodeId => prng.integer(1, size);
  const randomTimeouts = (min: number, max: number): number =>
    prng.between(min, max) * electionMsMax;
  const at = prng.between(0, troubleMs);
  const targetsSpare =
    fault === 'join' || fault === 'remove' || prng.happens(SPARE_TARGET_PROBABILITY);
  const whom = targetsSpare
    ? { id: prng.pick(SPARES), leader: false }
    : { id: randomNode(), leader: fault !== 'upgrade' && prng.happens(0.5) };
  const crash = {
    downMs: randomTimeouts(0, 2),
    kept: prng.pick([0, 0.5, 0.9]),
    torn: prng.pick([0, 0.3]),
  };
  return { at, whom, fault, ...details({ prng, size, randomNode, randomTimeouts, crash }) };
}
