/**
 * The Observables of a replica. Their subscribers run after the Raft turn that caused a value, so
 * that application code cannot delay or fail the turn.
 */
import {
  asapScheduler,
  connect,
  distinctUntilChanged,
  map,
  merge,
  type Observable,
  observeOn,
  skip,
  take,
} from 'rxjs';
import { decodeExact, encodeExact } from '../../lib/machine/codec/values.ts';
import { isVoter } from '../../lib/raft/membership/quorum.ts';
import { committedConfiguration } from '../../lib/raft/state/configurations.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import type { ReplicaMember, RoleState } from './types.ts';

export function observeRole(status$: Observable<RaftStatus>): Observable<RoleState> {
  return status$.pipe(
    distinctUntilChanged((a, b) => a.role === b.role && a.term === b.term && a.leader === b.leader),
    map(({ role, term, leader }) => ({ role, term, leader })),
    afterTurn,
  );
}

export function observeMembers(
  status$: Observable<RaftStatus>,
): Observable<readonly ReplicaMember[]> {
  return status$.pipe(
    map((status) => committedConfiguration(status).configuration),
    distinctUntilChanged(),
    map((configuration) =>
      configuration.members.map(
        ({ id }) => ({ id, role: isVoter(configuration, id) ? 'voter' : 'learner' }) as const,
      ),
    ),
    distinctUntilChanged((a, b) => JSON.stringify(a) === JSON.stringify(b)),
    afterTurn,
  );
}

/**
 * Handlers change the state in place, so a view is compared and handed out as an encoded copy.
 *
 * @param state$ emits the state at once, and again whenever it may have changed.
 */
export function observeView<State, View>(
  state$: Observable<State>,
  view: (state: State) => View,
): Observable<View> {
  return state$.pipe(
    map((state) => encodeExact(view(state), 'view')),
    distinctUntilChanged(
      (a, b) => a.length === b.length && a.every((chunk, i) => b[i]?.equals(chunk)),
    ),
    map((chunks) => decodeExact(chunks) as View),
  );
}

/** Passes on the current value synchronously, as a `BehaviorSubject` does, and defers the rest. */
function afterTurn<T>(source$: Observable<T>): Observable<T> {
  return source$.pipe(
    connect((shared$) =>
      merge(shared$.pipe(take(1)), shared$.pipe(skip(1), observeOn(asapScheduler))),
    ),
  );
}
