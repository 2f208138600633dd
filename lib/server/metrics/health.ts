import type { RaftState } from '../../raft/state/state.ts';
import type { Millis } from '../../raft/types.ts';
import { by, type Numbers } from '../../util/metrics.ts';
import type { Clock, LoopWorld } from '../context.ts';
import type { Check } from '../http/routes.ts';

/** So old may the state of the database be, in ms: it is always a little behind while entries come. */
const BEHIND_MS_MAX = 3000;

/** With a thread of its own for clients: for how long that may be busy with one thing, in seconds. */
const STILL_S_MAX = 3;

type Patient = Pick<
  LoopWorld,
  'clock' | 'identity' | 'machine' | 'raftCounts' | 'counts' | 'shutdown'
>;

/** Whether a node can serve requests now, and why not: from its start to its end. */
export class NodeHealth {
  readonly #clock: Clock;
  readonly #beganAt: Millis;
  #node: Patient | null = null;
  #isLeaving = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#beganAt = clock.now();
  }

  /** It has all that it had before, and begins its loop. */
  begin(node: Patient): void {
    this.#node = node;
    node.shutdown.subscribe(() => {
      this.#isLeaving = true;
    });
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  ready(): readonly Check[] {
    const state = this.#node?.raftCounts?.state ?? null;
    const start = { name: 'start', problem: state ? null : this.#whyNotStarted() };
    if (!this.#node || !state) return [start];
    const stop = { name: 'stop', problem: this.#isLeaving ? 'this node is stopping' : null };
    const now = this.#clock.now();
    const checks = Object.entries(CHECKS).map(([name, check]) => {
      return { name, problem: check(state, this.#node as Patient, now) };
    });
    return [start, stop, ...checks];
  }

  get numbers(): Numbers {
    const checks = this.ready().map(({ name, problem }) => [name, problem ? 0 : 1] as const);
    return {
      raftmq_ready: checks.every(([, isWell]) => isWell) ? 1 : 0,
      raftmq_ready_check: by('check', checks),
    };
  }

  #whyNotStarted(): string {
    const since = secondsOf(this.#clock.now() - this.#beganAt);
    return `it has been reading back its log and its database for ${since}`;
  }
}

type Finding = (state: RaftState, node: Patient, now: Millis) => string | null;

const CHECKS: Readonly<Record<string, Finding>> = {
  member: ({ configuration }, { identity }) =>
    configuration.members.some(({ id }) => id === identity.node)
      ? null
      : 'it is no member of the cluster, and waits to be added',

  leader: ({ status: { leader } }, { identity, raftCounts }, now) => {
    if (leader === null) {
      const since = secondsOf(now - (raftCounts?.leaderlessSince ?? now));
      return `it has known of no leader for ${since}: fewer than a majority of the voters reach each other, or they are electing`;
    }
    if (leader === identity.node || raftCounts?.links.get(leader)?.up !== false) return null;
    return `server ${leader} leads, and there is no connection to it`;
  },

  database: ({ commit, leaderCommit, log }, { machine, raftCounts }, now) => {
    const behind = now - (raftCounts?.freshAt ?? now);
    if (behind <= BEHIND_MS_MAX) return null;
    const { applied } = machine;
    if (behind === Number.POSITIVE_INFINITY) {
      return `it is being rebuilt: entry ${applied} of ${log.last.index} is applied`;
    }
    const known = Math.max(commit, leaderCommit.index);
    return `its state is that of ${secondsOf(behind)} ago: entry ${applied} of ${known} is applied`;
  },

  thread: (_, { counts }) => {
    const seconds = counts?.loops.service.stillSeconds ?? 0;
    if (seconds < STILL_S_MAX) return null;
    return `the thread that serves clients has stood still for ${secondsOf(seconds * 1000)}`;
  },

  disk: ({ unpersistedSince, settings }, _, now) => {
    const waits = now - (unpersistedSince ?? now);
    if (waits < settings.diskStallMs) return null;
    return `its disk has not stored what it was given ${secondsOf(waits)} ago`;
  },
};

function secondsOf(ms: Millis): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
