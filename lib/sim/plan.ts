import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { RaftSettings } from '../raft/settings.ts';
import type { NodeId } from '../raft/types.ts';
import { FAULT_NAMES, type Fault } from './faults/kinds.ts';
import { drawScript } from './faults/schedule.ts';
import { isSpare, SPARES } from './identity.ts';
import { type Chance, chanceOf } from './prng.ts';

/**
 * What one seed plays: every seed draws its own size, speeds and troubles, and leaves some kinds of
 * trouble out, so that rare combinations come up. Times in simulated ms; `part` is a share of all
 * cases.
 */
export type Plan = Readonly<ReturnType<typeof drawWhole>>;
export type NetworkPlan = Readonly<ReturnType<typeof drawNetwork>>;
export type ClientsPlan = Readonly<ReturnType<typeof drawClients>>;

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
const ENDINGS: readonly Fault[] = ['twin', 'older', 'relic'];
const ENDING_PART = 0.25;

export function drawPlan(seed: number, changes: PlanChanges = {}): Plan {
  const chance = chanceOf(seed, 'plan');
  // swarm testing: each class is left out of a third of the runs, so that none hides behind another
  const left = FAULT_NAMES.filter(() => chance.happens(0.35));
  const without = [...left, ...(changes.without ?? [])];
  return changed(drawWhole(seed, chance, left, changes), { ...changes, without });
}

function drawWhole(seed: number, chance: Chance, without: readonly Fault[], changes: PlanChanges) {
  const settings = drawSettings(chance);
  const { electionMsMax } = settings;
  const drawnSize = chance.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 5, 7]);
  const size = changes.size ?? drawnSize;
  const troubleMs = electionMsMax * chance.between(6, 25);
  const count = Math.round((troubleMs / electionMsMax) * chance.pick([1, 3, 5]));
  const script = { size, troubleMs, electionMsMax, actions: count, without };
  const actions = drawScript(chanceOf(seed, 'script'), script);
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
    loopMs: chance.pick([0.02, 0.2, 1]),
    /** How many of the processes serve clients in a thread of their own. */
    threadedPart: chance.pick([0, 0, 0.5, 1]),
    network: drawNetwork(chance, electionMsMax),
    disk: drawDisk(chance, electionMsMax),
    snapshots: drawSnapshots(chance),
    /** How far clocks run apart, each way. */
    drift: chance.pick([0.001, 0.02, 0.1]),
    clients: drawClients(chance, electionMsMax),
    /** Servers whose program speaks the first version only, until the script brings a newer one. */
    old: actions.flatMap((action): readonly NodeId[] => {
      const isNewer = action.fault === 'upgrade' && action.version === NEWEST_VERSION;
      return isNewer && !isSpare(action.whom.id) ? [action.whom.id] : [];
    }),
    endings: ENDINGS.filter(() => chance.happens(ENDING_PART)),
    /** How many each server has had. */
    disksBefore: 0,
    actions,
  };
}

/** A plan with some of it left out, or made smaller. */
export function changed(
  plan: Plan,
  { without = [], keep, connections, calm = 1 }: PlanChanges,
): Plan {
  const { network, clients, actions } = plan;
  const { electionMsMin } = plan.settings;
  const has = (fault: Fault): boolean => !without.includes(fault);
  const kept = (keep?.flatMap((place) => actions[place] ?? []) ?? actions).filter(({ fault }) =>
    has(fault),
  );
  const drift = has('drift') ? plan.drift : 0;
  const parts = Object.fromEntries(
    Object.entries(network.parts).map(([fault, part]) => [fault, has(fault as Fault) ? part : 0]),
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

function drawSettings(chance: Chance): RaftSettings {
  const heartbeatMs = chance.pick([10, 20, 50]);
  const electionMsMin = heartbeatMs * chance.pick([4, 6]);
  return {
    heartbeatMs,
    electionMsMin,
    electionMsMax: electionMsMin * 2,
    leaseMs: electionMsMin,
    diskStallMs: electionMsMin * chance.pick([2, 5, 15]),
    inflightMessagesMax: chance.pick([1, 2, 8, 64]),
    inflightBytesMax: chance.pick([200, 2000, 1 << 20]),
    messageBytesMax: chance.pick([100, 600, 1 << 16]),
    windowBytesMax: chance.pick([0, 500, 4000, 1 << 20]),
    uncommittedBytesMax: chance.pick([400, 4000, 1 << 20]),
    keepEntries: chance.pick([0, 5, 50]),
  };
}

function drawClients(chance: Chance, electionMsMax: number) {
  return {
    /** Connections, and logical clients on each: these ask together, in one message. */
    connections: chance.whole(2, 4),
    perConnection: chance.whole(1, 3),
    keys: chance.pick([1, 3, 8]),
    /** Mean pause between an answer and the next request. */
    thinkMs: chance.pick([1, 5, 30]),
    timeoutMs: chance.pick([electionMsMax / 2, electionMsMax * 3, electionMsMax * 10, 5000]),
    paddingBytes: chance.pick([0, 40, 700]),
    /** Requests that touch several keys. */
    hasTransactions: chance.happens(0.5),
    /** Clocks are within the bounds that leases rely on, so some reads do. */
    hasLeaseReads: false,
    pendingRequests: chance.pick([2, 8, 10_000]),
    /** Writes stand in sessions, and are repeated while their outcome is unknown. */
    hasSessions: chance.happens(0.5),
    hasLeases: chance.happens(0.25),
    ttlMs: Math.round(electionMsMax * chance.pick([0.5, 2, 20])),
    /** Programs take turns by locks and elections. */
    hasPrograms: chance.happens(0.3),
    /** Somebody subscribes to everything that servers publish, and some keys are watched. */
    isWatched: chance.happens(0.3),
  };
}

function drawNetwork(chance: Chance, electionMsMax: number) {
  const part = (most: number): number => chance.between(0, most) * chance.pick([0.1, 1]);
  return {
    delayMs: chance.pick([0.5, 2, 8]),
    lateMs: electionMsMax * chance.pick([1, 4]),
    /** How often each comes over a piece of mail, or a beat. */
    parts: {
      drop: part(0.2),
      duplicate: part(0.3),
      late: part(0.3),
      beats: part(0.6),
      /** One link never carries beats. */
      deaf: Number(chance.happens(0.3)),
      corrupt: part(0.3),
    },
    messagesMax: chance.pick([20, 100, 1024]),
    /** How long a peer that does not answer goes unnoticed; a process that ends is noticed at once. */
    detectMs: electionMsMax * chance.pick([0.2, 2, 8]),
    reconnectMs: chance.pick([1, 20]),
  };
}

function drawDisk(chance: Chance, electionMsMax: number) {
  return {
    syncMs: chance.pick([0.3, 2, 8]),
    /** A read that is late takes up to so long. */
    lateReadMs: electionMsMax * 3,
    /** Largest batch that may be synced in the thread of the loop, in bytes. */
    inThreadBytes: chance.pick([0, 4096]),
    segmentBytes: chance.pick([2048, 8192, 65_536]),
    /** Quiet time before a mark. */
    idleMs: chance.pick([5, 50]),
  };
}

/** When servers take snapshots, and in what parts they send them. */
function drawSnapshots(chance: Chance) {
  return {
    everyEntries: chance.pick([5, 20, 60, 200, Number.POSITIVE_INFINITY]),
    everyBytes: chance.pick([2000, 20_000, Number.POSITIVE_INFINITY]),
    chunkBytes: chance.pick([64, 500, 1 << 16]),
    keepBytes: chance.pick([1000, 10_000, Number.POSITIVE_INFINITY]),
  };
}
