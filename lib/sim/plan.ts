import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import type { NodeId } from '../raft/types.ts';
import { createRaftSettings, type RaftConfig } from '../server/startup/boot.ts';
import { FAULT_NAMES, type Fault } from './faults/kinds.ts';
import { generateSchedule } from './faults/schedule.ts';
import { isSpare, SPARES } from './identity.ts';
import { derivePrng, type Prng } from './prng.ts';

/**
 * The parameters of one run. Each seed generates its own cluster size, timings and faults, and
 * disables some kinds of fault, so that rare combinations occur. Times are in simulated
 * milliseconds. `threadedPart` and the values in `network.parts` are probabilities.
 */
export type Plan = Readonly<ReturnType<typeof generateBasePlan>>;
export type NetworkPlan = Readonly<ReturnType<typeof generateNetwork>>;
export type ClientsPlan = Readonly<ReturnType<typeof generateClients>>;

/**
 * Overrides for a plan. All else stays as generated, so that a reduced run resembles the original.
 */
export type PlanChanges = {
  /** The number of initial members. */
  readonly size?: number;
  /** The kinds of fault to disable. */
  readonly without?: readonly Fault[];
  /** The indexes of the scheduled faults to keep. By default all are kept. */
  readonly keep?: readonly number[];
  /** The duration of the fault phase. */
  readonly troubleMs?: number;
  /** The number of client connections. */
  readonly connections?: number;
  /**
   * The factor by which client think time is multiplied.
   * @default 1
   */
  readonly calm?: number;
};

/** Faults that are injected at the end of a run, into a healthy cluster. */
export const FINAL_FAULTS: readonly Fault[] = ['twin', 'older', 'relic'];
const FINAL_FAULT_PROBABILITY = 0.25;
/** These faults have generators of their own, so that they do not shift the other choices of a seed. */
const SLOW_FAULTS: readonly Fault[] = ['slowLink', 'slowNode', 'slowDisk'];

/**
 * One seed in this many has the limits that a node has by default. The others have tiny ones, which
 * find faults at their boundaries, but which no user can configure.
 */
const DEFAULT_LIMITS_CYCLE = 7;
/** A real node derives `windowBytes` from its memory, up to this value. */
const DEFAULT_RAFT_LIMITS = {
  inflightMessages: 256,
  inflightBytes: 16 << 20,
  messageBytes: 2 << 20,
  windowBytes: 16 << 20,
  uncommittedBytes: 64 << 20,
};
const DEFAULT_PENDING_REQUESTS = 20_000;
const DEFAULT_CHUNK_BYTES = 256 << 10;

/** Generates the plan for a seed. The order of the random choices defines what each seed runs. */
export function generatePlan(
  seed: number,
  changes: PlanChanges = {},
  schedule = generateSchedule,
): Plan {
  const prng = derivePrng(seed, 'plan');
  // Swarm testing: each fault is disabled in about a third of the runs, so that none masks another.
  const disabled = FAULT_NAMES.filter((fault) => {
    const source = SLOW_FAULTS.includes(fault) ? derivePrng(seed, fault) : prng;
    return source.happens(0.35);
  });
  const without = [...disabled, ...(changes.without ?? [])];
  const base = generateBasePlan(seed, prng, disabled, changes, schedule);
  const plan = seed % DEFAULT_LIMITS_CYCLE === 0 ? withDefaultLimits(base) : base;
  return applyPlanChanges(plan, { ...changes, without });
}

/** Segments and the thresholds for snapshots stay small, because a short run must reach them. */
function withDefaultLimits(plan: Plan): Plan {
  const { config, clients, snapshots } = plan;
  return {
    ...plan,
    config: { ...config, raft: { ...config.raft, ...DEFAULT_RAFT_LIMITS } },
    clients: { ...clients, pendingRequests: DEFAULT_PENDING_REQUESTS },
    snapshots: { ...snapshots, chunkBytes: DEFAULT_CHUNK_BYTES },
  };
}

function generateBasePlan(
  seed: number,
  prng: Prng,
  without: readonly Fault[],
  changes: PlanChanges,
  schedule: typeof generateSchedule,
) {
  const config = generateConfig(prng, derivePrng(seed, 'election').pick([1.5, 2, 2, 2.5]));
  const settings = createRaftSettings(config);
  const { electionMsMax } = settings;
  const randomSize = prng.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 5, 7]);
  const size = changes.size ?? randomSize;
  const troubleMs = electionMsMax * prng.between(6, 25);
  // At the lowest rate, a cluster keeps working, so that a slow part is not hidden by outages.
  const count = Math.round((troubleMs / electionMsMax) * prng.pick([0.4, 1, 3, 5]));
  const scheduleOptions = { size, troubleMs, electionMsMax, actions: count, without };
  const actions = schedule(derivePrng(seed, 'script'), scheduleOptions);
  return {
    seed,
    /** The number of initial members. */
    size,
    /** The nodes that are added during the run. */
    spares: SPARES.filter((id) => actions.some(({ whom }) => whom.id === id)),
    /** The Raft settings as an operator would write them. */
    config,
    /** What a starting node derives from `config`. */
    settings,
    /** The duration of the fault phase. */
    troubleMs: changes.troubleMs ?? troubleMs,
    /** The maximum duration of one event loop iteration. */
    loopMs: prng.pick([0.02, 0.2, 1]),
    /** The probability that a process serves clients in a worker thread. */
    threadedPart: prng.pick([0, 0, 0.5, 1]),
    network: generateNetwork(prng, electionMsMax),
    disk: generateDisk(prng, electionMsMax),
    snapshots: generateSnapshots(prng),
    /** The maximum relative clock drift, in either direction. */
    drift: prng.pick([0.001, 0.02, 0.1]),
    clients: generateClients(prng, electionMsMax),
    /** The nodes that support only the previous cluster version until they are upgraded. */
    old: actions.flatMap((action): readonly NodeId[] => {
      const isNewer = 'version' in action && action.version === NEWEST_VERSION;
      return isNewer && !isSpare(action.whom.id) ? [action.whom.id] : [];
    }),
    /** The faults to inject into the healthy cluster at the end of the run. */
    endings: FINAL_FAULTS.filter(() => prng.happens(FINAL_FAULT_PROBABILITY)),
    /** Whether a run with queues continues their workloads in the healed cluster. */
    hasQueueDrills: true,
    /** The number of disks that each node had before this run. */
    disksBefore: 0,
    actions,
    /** The length of the full schedule, which the indexes in `keep` refer to. */
    scheduleLength: actions.length,
  };
}

/** Returns a copy of `plan` with faults removed or the workload reduced. */
export function applyPlanChanges(
  plan: Plan,
  { without = [], keep, connections, calm = 1 }: PlanChanges,
): Plan {
  const { network, clients, actions } = plan;
  const has = (fault: Fault): boolean => !without.includes(fault);
  const kept = (keep?.flatMap((index) => actions[index] ?? []) ?? actions).filter(({ fault }) =>
    has(fault),
  );
  const drift = has('drift') ? plan.drift : 0;
  // The smallest `raft.clockDrift` that covers the slowest and the fastest clock.
  const clockDrift = 100 * ((1 + drift) / (1 - drift) - 1);
  const config = { ...plan.config, raft: { ...plan.config.raft, clockDrift } };
  const parts = Object.fromEntries(
    Object.entries(network.parts).map(([fault, probability]) => [
      fault,
      has(fault as Fault) ? probability : 0,
    ]),
  ) as NetworkPlan['parts'];
  return {
    ...plan,
    config,
    settings: createRaftSettings(config),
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

/** @param electionSpread the ratio of the maximum election timeout to the minimum. */
function generateConfig(prng: Prng, electionSpread: number): RaftConfig {
  const heartbeat = prng.pick([10, 20, 50]);
  const election = heartbeat * prng.pick([4, 6]);
  return {
    raft: {
      heartbeat,
      election: [election, electionSpread * election],
      clockDrift: 0,
      diskStall: election * prng.pick([2, 5, 15]),
      inflightMessages: prng.pick([1, 2, 8, 64]),
      inflightBytes: prng.pick([200, 2000, 1 << 20]),
      messageBytes: prng.pick([100, 600, 1 << 16]),
      windowBytes: prng.pick([0, 500, 4000, 1 << 20]),
      uncommittedBytes: prng.pick([400, 4000, 1 << 20]),
    },
    snapshot: { keepEntries: prng.pick([0, 5, 50]) },
  };
}

function generateClients(prng: Prng, electionMsMax: number) {
  return {
    /**
     * The number of connections, and of clients on each. Clients on a connection batch their
     * requests.
     */
    connections: prng.integer(2, 4),
    perConnection: prng.integer(1, 3),
    keys: prng.pick([1, 3, 8]),
    /** The mean pause between a reply and the client's next request. */
    thinkMs: prng.pick([1, 5, 30]),
    timeoutMs: prng.pick([electionMsMax / 2, electionMsMax * 3, electionMsMax * 10, 5000]),
    paddingBytes: prng.pick([0, 40, 700]),
    /** Whether clients send requests that touch several keys. */
    hasTransactions: prng.happens(0.5),
    /**
     * Whether clients use lease reads. Set only if clocks stay within the bounds that leases
     * assume.
     */
    hasLeaseReads: false,
    /** The maximum number of client requests that a node keeps pending. */
    pendingRequests: prng.pick([2, 8, 10_000]),
    /** Whether writes use sessions, and are retried while their outcome is unknown. */
    hasSessions: prng.happens(0.5),
    hasLeases: prng.happens(0.25),
    ttlMs: Math.round(electionMsMax * prng.pick([0.5, 2, 20])),
    /** Whether clients contend for locks and elections. */
    hasPrograms: prng.happens(0.3),
    /** Whether nodes publish all events, and some keys are watched. */
    isWatched: prng.happens(0.4),
    /** Whether clients use channels. */
    hasChannels: false,
    /** Whether clients make calls without awaiting them, and check their order. */
    hasOrderedCalls: false,
  };
}

function generateNetwork(prng: Prng, electionMsMax: number) {
  const probability = (max: number): number => prng.between(0, max) * prng.pick([0.1, 1]);
  return {
    delayMs: prng.pick([0.5, 2, 8]),
    lateMs: electionMsMax * prng.pick([1, 4]),
    /** The probability of each fault for a single peer message or heartbeat. */
    parts: {
      drop: probability(0.2),
      duplicate: probability(0.3),
      late: probability(0.3),
      beats: probability(0.6),
      /** 1 if one link drops all heartbeats. */
      deaf: Number(prng.happens(0.3)),
      corrupt: probability(0.3),
    },
    /** The maximum number of unread messages on a peer connection. */
    messagesMax: prng.pick([20, 100, 1024]),
    /** The time to detect an unresponsive peer. A process that exits is detected immediately. */
    detectMs: electionMsMax * prng.pick([0.2, 2, 8]),
    reconnectMs: prng.pick([1, 20]),
  };
}

function generateDisk(prng: Prng, electionMsMax: number) {
  return {
    syncMs: prng.pick([0.3, 2, 8]),
    /** The maximum latency of a slow read. */
    lateReadMs: electionMsMax * 3,
    /** The size of the largest batch that may be synced on the main thread. */
    inThreadBytes: prng.pick([0, 4096]),
    segmentBytes: prng.pick([2048, 8192, 65_536]),
    /** The idle time after which the log writes a marker to confirm its last batch. */
    idleMs: prng.pick([5, 50]),
  };
}

/** Generates the snapshot thresholds, chunk size and log retention. */
function generateSnapshots(prng: Prng) {
  return {
    everyEntries: prng.pick([5, 20, 60, 200, Number.POSITIVE_INFINITY]),
    everyBytes: prng.pick([2000, 20_000, Number.POSITIVE_INFINITY]),
    chunkBytes: prng.pick([64, 500, 1 << 16]),
    keepBytes: prng.pick([1000, 10_000, Number.POSITIVE_INFINITY]),
  };
}
