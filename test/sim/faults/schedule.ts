import {
  type ActionOf,
  type FaultAction,
  type FaultTable,
  type GeneratorContext,
  generateSchedule,
  idsUpTo,
  SCHEDULED_FAULTS,
  type ScheduleOptions,
  SLOW_TIMEOUTS,
  weighted,
} from '../../../lib/sim/faults/schedule.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { FIREWALL_RULES } from './firewall.ts';

/** The scheduled faults that test raftmq itself. To a state machine, they look like a crash or a partition. */
export const RAFTMQ_FAULTS = {
  firewall: weighted(3, ({ prng, size, randomTimeouts }) => ({
    ...prng.pick(FIREWALL_RULES),
    /** The peers that the rule does not apply to. */
    except: prng.happens(0.6) ? [] : prng.some(idsUpTo(size), size / 2),
    ms: randomTimeouts(0.5, 7),
  })),
  slowLink: weighted(3, generateSlowLinks),
  stranger: weighted(2, ({ prng, randomNode }) => ({
    peer: randomNode(),
    kind: prng.integer(0, 999),
  })),
  rot: weighted(1, ({ prng }) => ({ place: prng.between(0, 1), bit: prng.integer(0, 7) })),
  wipe: weighted(2, ({ prng, crash: { downMs } }) => ({ place: prng.between(0, 1), downMs })),
  reconfigure: weighted(6, generateReconfiguration),
};

export type FullAction = ActionOf<typeof SCHEDULED_FAULTS & typeof RAFTMQ_FAULTS>;

/** The order of the table defines what each seed runs. A fault that is not listed comes last. */
const ORDER: readonly FullAction['fault'][] = [
  ...(['kill', 'boundary', 'power', 'blackout', 'leave', 'transfer', 'pause'] as const),
  ...(['slowNode', 'cut', 'commitCut', 'oneWay', 'partial', 'firewall', 'clog'] as const),
  ...(['slowLink', 'clientCut', 'reset', 'resetAll', 'stranger', 'jump', 'stall'] as const),
  ...(['slowDisk', 'ioError', 'lie', 'full', 'rot', 'wipe', 'upgrade'] as const),
  ...(['reconfigure', 'join', 'remove'] as const),
];

const ALL_FAULTS: FaultTable = {
  ...Object.fromEntries(ORDER.map((fault) => [fault, undefined])),
  ...SCHEDULED_FAULTS,
  ...RAFTMQ_FAULTS,
};

export function generateFullSchedule(prng: Prng, options: ScheduleOptions): readonly FaultAction[] {
  const { size, without } = options;
  const excluded: typeof without = maxFailures(size) > 0 ? without : [...without, 'reconfigure'];
  return generateSchedule(prng, { ...options, without: excluded }, ALL_FAULTS);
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

/**
 * Returns how many nodes can fail without loss of quorum. Only the nodes with the lowest IDs, up to
 * this number, ever lose their data.
 */
export function maxFailures(size: number): number {
  return Math.ceil(size / 2) - 1;
}

/** Formats a scheduled fault as its name followed by its parameters. */
export function formatFault({ at: _, whom: __, fault, ...rest }: FaultAction): string {
  const details = Object.entries(rest).map(([name, value]) => {
    const text = typeof value === 'number' ? Math.round(value * 100) / 100 : JSON.stringify(value);
    return ` ${name}=${text}`;
  });
  return `fault: ${fault}${details.join('')}`;
}
