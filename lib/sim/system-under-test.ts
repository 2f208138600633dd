import type { Millis } from '../raft/types.ts';
import type { StateMachine } from '../storage/state-machine.ts';
import type { MemoryTables } from './env/tables-memory.ts';
import type { CommittedEntry, History, OperationResult } from './history/operation.ts';
import type { Plan } from './plan.ts';
import type { Prng } from './prng.ts';

/** The system to simulate: a state machine, a workload, and checks for the results. */
export type SystemUnderTest<A> = {
  /** Creates a node's state machine. `tables` persists across restarts of that node. */
  openMachine(tables: MemoryTables, plan: Plan, node?: number): StateMachine;
  /** Creates the workload for one run. */
  asking(plan: Plan): Workload<A>;
  /** Checks the clients' operations against the committed log. Returns the violation, or null. */
  checkHistory(history: History<A>, plan: Plan): string | null;
  /**
   * Returns a digest of the state. It must be equal on nodes that have applied the same entries.
   */
  digest(stateMachine: StateMachine): string;
  /** Creates a checker for TTLs that are driven by log time. Omit it if nothing expires. */
  watchLives?(plan: Plan): LifetimeChecker<A>;
};

/**
 * Receives each entry as it is committed. Returns a message if something expired early, or null.
 */
export type LifetimeChecker<A> = {
  check(entry: CommittedEntry<A>, time: LifetimeClock): string | null;
}['check'];

/** The times that a lifetime checker needs, all in simulated milliseconds. */
export type LifetimeClock = {
  readonly now: Millis;
  /** The time at which the client first sent the entry's request. */
  readonly askedMs: Millis;
  /** Returns the sum of all forward clock jumps since `time`. */
  readonly jumpedSince: (time: Millis) => Millis;
};

/** Generates the requests that simulated clients send. `A` is the request type. */
export type Workload<A> = {
  /** Generates a client's next request. `id` is the unique ID of that request. */
  draw(prng: Prng, id: number, client: number): A;
  /** Receives the result of a request, so that later requests can depend on it. */
  learn(client: number, request: A, result: OperationResult): void;
  /** Returns true if a node serves the request from its local state, as for a stale read. */
  isLocal(request: A): boolean;
  /** Returns true if the request may be sent as a quorum read. Omit it to disable quorum reads. */
  isFresh?(request: A): boolean;
  /** The session logic. Omit it if clients do not use sessions. */
  readonly sessions?: SessionWorkload<A>;
};

/** A session ID and the sequence number of the session's next write. */
export type ClientSession = { readonly id: number; next: number };

export type SessionWorkload<A> = {
  /** The request that opens a session. */
  readonly open: A;
  /** Returns the session from the result of `open`, or null if it failed. */
  opened(result: OperationResult): ClientSession | null;
  /** Adds the session ID and a sequence number to a request, if it needs them. */
  within(request: A, session: ClientSession): A;
  /** Returns true if the request has a sequence number, and can therefore be retried safely. */
  hasPlace(request: A): boolean;
};

/** Wraps a workload so that each client opens a session before it sends other requests. */
export function withSessions<A>(workload: Workload<A>): Pick<Workload<A>, 'draw' | 'learn'> {
  const { sessions } = workload;
  if (!sessions) return workload;
  const open = new Map<number, ClientSession>();
  return {
    draw: (prng, id, client) => {
      const session = open.get(client);
      return session ? sessions.within(workload.draw(prng, id, client), session) : sessions.open;
    },
    learn: (client, request, result) => {
      const opened = request === sessions.open ? sessions.opened(result) : null;
      if (opened) open.set(client, opened);
      if (result.kind === 'rejected' && result.code === 'SESSION_EXPIRED') open.delete(client);
      workload.learn(client, request, result);
    },
  };
}
