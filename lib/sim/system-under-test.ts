import type { Millis } from '../raft/types.ts';
import type { StateMachine } from '../storage/state-machine.ts';
import type { MemoryTables } from './env/tables-memory.ts';
import type { Answer, Committed, History } from './history/operation.ts';
import type { Plan } from './plan.ts';
import type { Chance } from './prng.ts';

/** What is simulated: a state machine, and clients that ask it. */
export type Subject<A> = {
  openMachine(tables: MemoryTables, plan: Plan): StateMachine;
  asking(plan: Plan): Asking<A>;
  /** What is wrong with what clients saw, given what was committed; null if nothing is. */
  checkHistory(history: History<A>, plan: Plan): string | null;
  /** Names the state of a machine: equal for two that have applied the same. */
  digest(machine: StateMachine): string;
  /** Looks at what lives and ends by log time; left out if nothing does. */
  watchLives?(plan: Plan): Lives<A>;
  readonly hasTurns?: true;
  watched?(plan: Plan): readonly string[];
};

/** Is shown every entry when it is committed. @returns what has lived too short, or null. */
export type Lives<A> = { shown(entry: Committed<A>, time: Time): string | null }['shown'];

/** Moments are those of the simulated world. */
export type Time = {
  readonly now: Millis;
  /** When the client first asked for the entry. */
  readonly askedMs: Millis;
  /** How far clocks have jumped ahead since a moment, all together. */
  readonly jumpedSince: (moment: Millis) => Millis;
};

/** What clients of a state machine ask; unlike the answer it may be of any shape. */
export type Asking<A> = {
  /** Draws the next request of a client. @param id of the request. */
  draw(chance: Chance, id: number, client: number): A;
  /** An answer has come, for whoever wants to ask accordingly next time. */
  learn(client: number, ask: A, answer: Answer): void;
  /** Whether the server that is asked answers from what it has itself. */
  isLocal(ask: A): boolean;
  /** Whether clients may ask a quorum for it themselves; left out if they never may. */
  isFresh?(ask: A): boolean;
  /** Left out if clients have no sessions. */
  readonly sessions?: SessionAsking<A>;
};

/** Its number, and the seq of the next write in it. */
export type ClientSession = { readonly id: number; next: number };

export type SessionAsking<A> = {
  readonly open: A;
  opened(answer: Answer): ClientSession | null;
  /** A request with its place in a session, or as it is if it needs none. */
  within(ask: A, session: ClientSession): A;
  /** Whether a request has a place: then it may be repeated while its outcome is unknown. */
  hasPlace(ask: A): boolean;
};

/** The same with sessions, which each client opens before it asks anything else. */
export function inSessions<A>(asking: Asking<A>): Pick<Asking<A>, 'draw' | 'learn'> {
  const { sessions } = asking;
  if (!sessions) return asking;
  const open = new Map<number, ClientSession>();
  return {
    draw: (chance, id, client) => {
      const session = open.get(client);
      return session ? sessions.within(asking.draw(chance, id, client), session) : sessions.open;
    },
    learn: (client, ask, answer) => {
      const opened = ask === sessions.open ? sessions.opened(answer) : null;
      if (opened) open.set(client, opened);
      if (answer.kind === 'rejected' && answer.code === 'SESSION_EXPIRED') open.delete(client);
      asking.learn(client, ask, answer);
    },
  };
}
