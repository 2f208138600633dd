import type { Observable } from 'rxjs';
import type { Remote } from '../../lib/client/calls/remote-machine.ts';
import type { EmbeddedNode } from '../../lib/server/embed/embedded-node.ts';

/** A node's role, as it currently sees it. */
export type RoleState = {
  readonly role: 'follower' | 'precandidate' | 'candidate' | 'leader';
  readonly term: number;
  readonly leader: number | null;
};

/** A member of a replica's cluster. A learner receives the log, but does not vote. */
export type ReplicaMember = { readonly id: number; readonly role: 'voter' | 'learner' };

/** One term of leadership. `signal` aborts when the node learns that the term is over, or stops. */
export type Leadership = { readonly term: number; readonly signal: AbortSignal };

type StateOf<T> = T extends { initial(): infer State; commands: unknown } ? State : T;
type CommandsOf<T> = T extends { commands: infer Commands } ? Commands : unknown;
type QueriesOf<T> = T extends { queries?: infer Queries } ? Queries : unknown;

/**
 * A node that replicates a machine in this process. Its Observables complete when it stops. Name
 * its type as `Replica<typeof machine>`, or by the types of the state, the commands and the queries.
 */
export type Replica<
  State,
  Commands = CommandsOf<State>,
  Queries = QueriesOf<State>,
> = EmbeddedNode &
  Remote<Commands, Queries> & {
    /**
     * Observes this node's state. It emits a copy of the view once the node is ready, and whenever the
     * view changes. It may skip states, and may lag behind the leader.
     */
    select<View>(view: (state: StateOf<State>) => View): Observable<View>;
    /** The same, for code that is generic in the state. */
    select<View, Seen extends State>(view: (state: Seen) => View): Observable<View>;
    /** Emits the current role, and then each change. */
    readonly role$: Observable<RoleState>;
    /** Emits the committed members, and then each change. */
    readonly members$: Observable<readonly ReplicaMember[]>;
    /**
     * Runs `work` in each term in which this node leads. If it fails, it runs again a second later.
     *
     * @returns a function that aborts the work and stops starting it.
     */
    whileLeader(work: (leadership: Leadership) => Promise<void> | void): () => void;
  };
