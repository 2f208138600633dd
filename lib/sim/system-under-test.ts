import type { Millis } from '../raft/types.ts';
import type { StateMachine } from '../storage/state-machine.ts';
import type { MemoryTables } from './env/tables-memory.ts';
import type { CommittedEntry, History, OperationResult } from './history/operation.ts';
import type { Plan } from './plan.ts';
import type { Prng } from './prng.ts';

/** What is simulated: a state machine, and clients that ask it. */
export type SystemUnderTest<A> = {
  openMachine(tables: MemoryTables, plan: Plan): StateMachine;
  asking(plan: Plan): Workload<A>;
  /** What is wrong with what clients saw, given what was committed; null if nothing is. */
  checkHistory(history: History<A>, plan: Plan): string | null;
  /** Names the state of a machine: equal for two that have applied the same. */
  digest(stateMachine: StateMachine): string;
  /** Looks at what lives and ends by log time; left out if nothing does. */
  watchLives?(plan: Plan): LifetimeChecker<A>;
  readonly hasTurns?: true;
  watched?(plan: Plan): readonly string[];
};

/** Is shown every entry when it is committed. @returns what has lived too short, or null. */
export type LifetimeChecker<A> = {
  check(entry: CommittedEntry<A>, time: LifetimeClock): string | null;
}['check'];

/** Moments are those of the simulated world. */
export type LifetimeClock = {
  readonly now: Millis;
  /** When the client first asked for the entry. */
  readonly askedMs: Millis;
  /** How far clocks have jumped ahead since a moment, all together. */
  readonly jumpedSince: (time: Millis) => Millis;
};

/** What clients of a state machine ask; unlike the answer it may be of any shape. */
export type Workload<A> = {
  /** Draws the next request of a client. @param id of the request. */
  draw(prng: Prng, id: number, client: number): A;
  /** An answer has come, for whoever wants to ask accordingly next time. */
  learn(client: number, request: A, result: OperationResult): void;
  /** Whether the server that is asked answers from what it has itself. */
  isLocal(request: A): boolean;
  /** Whether clients may ask a quorum for it themselves; left out if they never may. */
  isFresh?(request: A): boolean;
  /** Left out if clients have no sessions. */
  readonly sessions?: SessionWorkload<A>;
};

/** Its number, and the seq of the next write in it. */
export type ClientSession = { readonly id: number; next: number };

export type SessionWorkload<A> = {
  readonly open: A;
  opened(result: OperationResult): ClientSession | null;
  /** A request with its place in a session, or as it is if it needs none. */
  within(request: A, session: ClientSession): A;
  /** Whether a request has a place: then it may be repeated while its outcome is unknown. */
  hasPlace(request: A): boolean;
};

/** The same with sessions, which each client opens before it asks anything else. */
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
