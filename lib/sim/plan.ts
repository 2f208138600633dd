import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { RaftSettings } from '../raft/settings.ts';
import type { NodeId } from '../raft/types.ts';
import { FAULT_NAMES, type Fault } from './faults/kinds.ts';
import { generateSchedule } from './faults/schedule.ts';
import { isSpare, SPARES } from './identity.ts';
import { derivePrng, type Prng } from './prng.ts';

/**
 * What one seed plays: every seed draws its own size, speeds and troubles, and leaves some kinds of
 * trouble out, so that rare combinations come up. Times in simulated ms; `part` is a share of all
 * cases.
 */
export type Plan = Readonly<ReturnType<typeof generateBasePlan>>;
export type NetworkPlan = Readonly<ReturnType<typeof generateNetwork>>;
export type ClientsPlan = Readonly<ReturnType<typeof generateClients>>;

/** All else stays as the seed has it, so that a run from which things are left out resembles the whole one. */
export type PlanChanges = {
  readonly size?: number;
  readonly without?: readonly Fault[];
  /** Positions in the script to keep; all if left out. */
  readonly keep?: readonly number[];
  readonly troubleMs?: number;
  readonly connections?: number;
  /** Pauses of clients are so many times as long. */
  readonly calm?: number;
};

/** What may go wrong in the end, when all else is well, and in which part of the runs. */
const FINAL_FAULTS: readonly Fault[] = ['twin', 'older', 'relic'];
const FINAL_FAULT_PROBABILITY = 0.25;

export function generatePlan(seed: number, changes: PlanChanges = {}): Plan {
  const prng = derivePrng(seed, 'plan');
  // swarm testing: each class is left out of a third of the runs, so that none hides behind another
  const disabled = FAULT_NAMES.filter(() => prng.happens(0.35));
  const without = [...disabled, ...(changes.without ?? [])];
  return applyPlanChanges(generateBasePlan(seed, prng, disabled, changes), { ...changes, without });
}

function generateBasePlan(
  seed: number,
  prng: Prng,
  without: readonly Fault[],
  changes: PlanChanges,
) {
  const settings = generateSettings(prng);
  const { electionMsMax } = settings;
  const randomSize = prng.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 5, 7]);
  const size = changes.size ?? randomSize;
  const troubleMs = electionMsMax * prng.between(6, 25);
  const count = Math.round((troubleMs / electionMsMax) * prng.pick([1, 3, 5]));
  const scheduleOptions = { size, troubleMs, electionMsMax, actions: count, without };
  const actions = generateSchedule(derivePrng(seed, 'script'), scheduleOptions);
  return {
    seed,
    /** Servers that the cluster begins with. */
    size,
    /** Servers that are added to it. */
    spares: SPARES.filter((id) => actions.some(({ whom }) => whom.id === id)),
    settings,
    /** How long trouble lasts before a part is healed for good. */
    troubleMs: changes.troubleMs ?? troubleMs,
    /** A trip round the event loop takes up to so long. */
    loopMs: prng.pick([0.02, 0.2, 1]),
    /** How many of the processes serve clients in a thread of their own. */
    threadedPart: prng.pick([0, 0, 0.5, 1]),
    network: generateNetwork(prng, electionMsMax),
    disk: generateDisk(prng, electionMsMax),
    snapshots: generateSnapshots(prng),
    /** How far clocks run apart, each way. */
    drift: prng.pick([0.001, 0.02, 0.1]),
    clients: generateClients(prng, electionMsMax),
    /** Servers whose program speaks the first version only, until the script brings a newer one. */
    old: actions.flatMap((action): readonly NodeId[] => {
      const isNewer = action.fault === 'upgrade' && action.version === NEWEST_VERSION;
      return isNewer && !isSpare(action.whom.id) ? [action.whom.id] : [];
    }),
    endings: FINAL_FAULTS.filter(() => prng.happens(FINAL_FAULT_PROBABILITY)),
    /** How many each server has had. */
    disksBefore: 0,
    actions,
  };
}

/** A plan with some of it left out, or made smaller. */
export function applyPlanChanges(
  plan: Plan,
  { without = [], keep, connections, calm = 1 }: PlanChanges,
): Plan {
  const { network, clients, actions } = plan;
  const { electionMsMin } = plan.settings;
  const has = (fault: Fault): boolean => !without.includes(fault);
  const kept = (keep?.flatMap((index) => actions[index] ?? []) ?? actions).filter(({ fault }) =>
    has(fault),
  );
  const drift = has('drift') ? plan.drift : 0;
  const parts = Object.fromEntries(
    Object.entries(network.parts).map(([fault, probability]) => [
      fault,
      has(fault as Fault) ? probability : 0,
    ]),
  ) as NetworkPlan['parts'];
  return {
    ...plan,
    // as long as the slowest clock and the fastest may trust each other
    settings: { ...plan.settings, leaseMs: (electionMsMin * (1 - drift)) / (1 + drift) },
    drift,
    network: { ...network, parts },
    clients: {
      ...clients,
      connections: connections ?? clients.connections,
      thinkMs: clients.thinkMs * calm,
      hasLeaseReads: kept.every(({ fault }) => fault !== 'jump'),
    },
    old: has('upgrade') ? plan.old : [],
    endings: plan.endings.filter(has),
    actions: kept,
  };
}

function generateSettings(prng: Prng): RaftSettings {
  const heartbeatMs = prng.pick([10, 20, 50]);
  const electionMsMin = heartbeatMs * prng.pick([4, 6]);
  return {
    heartbeatMs,
    electionMsMin,
    electionMsMax: electionMsMin * 2,
    leaseMs: electionMsMin,
    diskStallMs: electionMsMin * prng.pick([2, 5, 15]),
    inflightMessagesMax: prng.pick([1, 2, 8, 64]),
    inflightBytesMax: prng.pick([200, 2000, 1 << 20]),
    messageBytesMax: prng.pick([100, 600, 1 << 16]),
    windowBytesMax: prng.pick([0, 500, 4000, 1 << 20]),
    uncommittedBytesMax: prng.pick([400, 4000, 1 << 20]),
    keepEntries: prng.pick([0, 5, 50]),
  };
}

function generateClients(prng: Prng, electionMsMax: number) {
  return {
    /** Connections, and logical clients on each: these ask together, in one message. */
    connections: prng.whole(2, 4),
    perConnection: prng.whole(1, 3),
    keys: prng.pick([1, 3, 8]),
    /** Mean pause between an answer and the next request. */
    thinkMs: prng.pick([1, 5, 30]),
    timeoutMs: prng.pick([electionMsMax / 2, electionMsMax * 3, electionMsMax * 10, 5000]),
    paddingBytes: prng.pick([0, 40, 700]),
    /** Requests that touch several keys. */
    hasTransactions: prng.happens(0.5),
    /** Clocks are within the bounds that leases rely on, so some reads do. */
    hasLeaseReads: false,
    pendingRequests: prng.pick([2, 8, 10_000]),
    /** Writes stand in sessions, and are repeated while their outcome is unknown. */
    hasSessions: prng.happens(0.5),
    hasLeases: prng.happens(0.25),
    ttlMs: Math.round(electionMsMax * prng.pick([0.5, 2, 20])),
    /** Programs take turns by locks and elections. */
    hasPrograms: prng.happens(0.3),
    /** Somebody subscribes to everything that servers publish, and some keys are watched. */
    isWatched: prng.happens(0.3),
  };
}

function generateNetwork(prng: Prng, electionMsMax: number) {
  const probability = (max: number): number => prng.between(0, max) * prng.pick([0.1, 1]);
  return {
    delayMs: prng.pick([0.5, 2, 8]),
    lateMs: electionMsMax * prng.pick([1, 4]),
    /** How often each comes over a piece of mail, or a beat. */
    parts: {
      drop: probability(0.2),
      duplicate: probability(0.3),
      late: probability(0.3),
      beats: probability(0.6),
      /** One link never carries beats. */
      deaf: Number(prng.happens(0.3)),
      corrupt: probability(0.3),
    },
    messagesMax: prng.pick([20, 100, 1024]),
    /** How long a peer that does not answer goes unnoticed; a process that ends is noticed at once. */
    detectMs: electionMsMax * prng.pick([0.2, 2, 8]),
    reconnectMs: prng.pick([1, 20]),
  };
}

function generateDisk(prng: Prng, electionMsMax: number) {
  return {
    syncMs: prng.pick([0.3, 2, 8]),
    /** A read that is late takes up to so long. */
    lateReadMs: electionMsMax * 3,
    /** Largest batch that may be synced in the thread of the loop, in bytes. */
    inThreadBytes: prng.pick([0, 4096]),
    segmentBytes: prng.pick([2048, 8192, 65_536]),
    /** Quiet time before a mark. */
    idleMs: prng.pick([5, 50]),
  };
}

/** When servers take snapshots, and in what parts they send them. */
function generateSnapshots(prng: Prng) {
  return {
    everyEntries: prng.pick([5, 20, 60, 200, Number.POSITIVE_INFINITY]),
    everyBytes: prng.pick([2000, 20_000, Number.POSITIVE_INFINITY]),
    chunkBytes: prng.pick([64, 500, 1 << 16]),
    keepBytes: prng.pick([1000, 10_000, Number.POSITIVE_INFINITY]),
  };
}
