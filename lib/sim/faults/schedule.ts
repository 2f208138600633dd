import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import { isSpare, SPARES } from '../identity.ts';
import type { Prng } from '../prng.ts';
import { FIREWALL_RULES } from './firewall-rules.ts';
import type { Fault } from './kinds.ts';

/**
 * The target of a fault: the current leader if `leader` is set and there is one, otherwise `id`.
 */
export type FaultTarget = { readonly id: NodeId; readonly leader: boolean };

/** One scheduled fault. Times are in simulated milliseconds. */
export type FaultAction = { readonly at: number; readonly whom: FaultTarget } & {
  [F in ScheduledFault]: { readonly fault: F } & ReturnType<
    (typeof SCHEDULED_FAULTS)[F]['details']
  >;
}[ScheduledFault];

type GeneratorContext = {
  readonly prng: Prng;
  readonly size: number;
  readonly randomNode: () => NodeId;
  /** Returns a duration between `min` and `max` maximum election timeouts. */
  readonly randomTimeouts: (min: number, max: number) => number;
  /** How long a crashed node stays down, and what a power failure does to its unsynced writes. */
  readonly crash: { readonly downMs: number; readonly kept: number; readonly torn: number };
};

function weighted<Details>(
  weight: number,
  details: (context: GeneratorContext) => Readonly<Details>,
) {
  return { weight, details };
}

/** The relative frequency of each scheduled fault, and a generator for its parameters. */
const SCHEDULED_FAULTS = {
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
  firewall: weighted(3, ({ prng, size, randomTimeouts }) => ({
    ...prng.pick(FIREWALL_RULES),
    /** The peers that the rule does not apply to. */
    except: prng.happens(0.6) ? [] : prng.some(idsUpTo(size), size / 2),
    ms: randomTimeouts(0.5, 7),
  })),
  clog: weighted(1, generateDuration),
  slowLink: weighted(3, generateSlowLinks),
  clientCut: weighted(1, ({ prng, randomTimeouts }) => {
    return { ms: randomTimeouts(0.5, 3), repliesOnly: prng.happens(0.5) };
  }),
  reset: weighted(2, ({ randomNode }) => ({ peer: randomNode() })),
  resetAll: weighted(3, ({ prng, randomTimeouts }) => ({
    count: prng.pick([1, 1, 3, 10]),
    gapMs: randomTimeouts(0.05, 1),
  })),
  stranger: weighted(2, ({ prng, randomNode }) => ({
    peer: randomNode(),
    kind: prng.integer(0, 999),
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
  rot: weighted(1, ({ prng }) => ({ place: prng.between(0, 1), bit: prng.integer(0, 7) })),
  wipe: weighted(2, ({ prng, crash: { downMs } }) => ({ place: prng.between(0, 1), downMs })),
  /** The node restarts with support for this cluster version. Occasionally that is a downgrade. */
  upgrade: weighted(2, ({ prng, crash: { downMs } }) => {
    return { version: prng.happens(0.8) ? NEWEST_VERSION : PREVIOUS_VERSION, downMs };
  }),
  reconfigure: weighted(6, generateReconfiguration),
  join: weighted(3, () => ({})),
  remove: weighted(4, () => ({})),
};

/** The range of the time for which a part stays slow, in maximum election timeouts. */
const SLOW_TIMEOUTS = [4, 30] as const;
const LONG_JUMP_PROBABILITY = 0.3;

type ScheduledFault = keyof typeof SCHEDULED_FAULTS;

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

/** Latency and bandwidth vary independently, and each ranges from harmless to crippling. */
function generateSlowLinks({ prng, size, randomTimeouts }: GeneratorContext) {
  return {
    between: prng.pick(['peers', 'clients', 'all'] as const),
    /** The peers whose links stay fast. */
    except: prng.some(idsUpTo(size), size / 2),
    direction: prng.pick(['outgoing', 'incoming', 'both'] as const),
    delayMs: prng.pick([0, 0.1, 0.4, 2]) * randomTimeouts(0.3, 1),
    bytesPerMs: Math.round(10 ** prng.between(0.5, 4)),
    ms: randomTimeouts(...SLOW_TIMEOUTS),
  };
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

/**
 * Promotes and demotes only the nodes that may lose their data, so that a majority of the voters
 * can always recover.
 *
 * If `deafMs` is not 0, the other nodes first miss all heartbeats for that long. The change then
 * demotes every voter whose replies the leader has relied on.
 */
function generateReconfiguration({ prng, size, randomTimeouts }: GeneratorContext) {
  const count = maxFailures(size);
  if (count > 1 && prng.happens(0.4)) {
    const changes = idsUpTo(count).map((id) => ({ op: 'demote', id }));
    return { changes, deafMs: randomTimeouts(0.5, 1) };
  }
  const ids = new Set([1, 2].map(() => prng.integer(1, count)));
  const changes = [...ids].map((id) => ({ op: prng.happens(0.6) ? 'demote' : 'promote', id }));
  return { changes, deafMs: 0 };
}

function idsUpTo(last: NodeId): readonly NodeId[] {
  return Array.from({ length: last }, (_, i) => i + 1);
}

/**
 * Returns how many nodes can fail without loss of quorum. Only the nodes with the lowest IDs, up to
 * this number, ever lose their data.
 */
export function maxFailures(size: number): number {
  return Math.ceil(size / 2) - 1;
}

type ScheduleOptions = {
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
export function generateSchedule(prng: Prng, options: ScheduleOptions): readonly FaultAction[] {
  const { size, actions, without } = options;
  const excluded: readonly Fault[] = maxFailures(size) > 0 ? without : [...without, 'reconfigure'];
  const pool = (Object.keys(SCHEDULED_FAULTS) as ScheduledFault[]).flatMap((fault) =>
    Array<ScheduledFault>(excluded.includes(fault) ? 0 : SCHEDULED_FAULTS[fault].weight).fill(
      fault,
    ),
  );
  const schedule = Array.from({ length: pool.length > 0 ? actions : 0 }, () =>
    generateAction(prng, prng.pick(pool), options),
  ).sort((a, b) => a.at - b.at);
  // Drop the faults that target a spare node that never joins.
  const joining = schedule.filter(({ fault }) => fault === 'join').map(({ whom }) => whom.id);
  return schedule.filter(({ whom: { id } }) => !isSpare(id) || joining.includes(id));
}

function generateAction(
  prng: Prng,
  fault: ScheduledFault,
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
  const details = SCHEDULED_FAULTS[fault].details({
    prng,
    size,
    randomNode,
    randomTimeouts,
    crash,
  });
  return { at, whom, fault, ...details } as FaultAction;
}

/** Formats a scheduled fault as its name followed by its parameters. */
export function formatFault({ at: _, whom: __, fault, ...rest }: FaultAction): string {
  const details = Object.entries(rest).map(([name, value]) => {
    const text = typeof value === 'number' ? Math.round(value * 100) / 100 : JSON.stringify(value);
    return ` ${name}=${text}`;
  });
  return `fault: ${fault}${details.join('')}`;
}
