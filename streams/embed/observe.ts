/**
 * The Observables of a replica. Their subscribers run after the Raft turn that caused a value, so
 * that application code cannot delay or fail the turn.
 */
import {
  asapScheduler,
  catchError,
  concatWith,
  connect,
  defer,
  distinctUntilChanged,
  EMPTY,
  endWith,
  filter,
  from,
  ignoreElements,
  map,
  merge,
  type Observable,
  observeOn,
  repeat,
  shareReplay,
  skip,
  switchMap,
  take,
  takeUntil,
  takeWhile,
  timer,
} from 'rxjs';
import type { MachineAdapter } from '../../lib/machine/adapter.ts';
import { decodeExact, encodeExact } from '../../lib/machine/codec/values.ts';
import { isVoter } from '../../lib/raft/membership/quorum.ts';
import { committedConfiguration } from '../../lib/raft/state/configurations.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import { describeException } from '../../lib/util/describe-exception.ts';
import type { Logger } from '../../lib/util/logger.ts';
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
 * Emits the state for views: only once the node is ready, and always in the shape that this node's
 * code expects. It completes with `changed$`.
 */
export function observeState(
  adapter: MachineAdapter,
  ready: Promise<void>,
  changed$: Observable<void>,
  logger: Logger,
): Observable<unknown> {
  const ready$ = from(ready).pipe(
    catchError(() => EMPTY),
    shareReplay(1),
  );
  // This makes a subscription right after `await node.ready` emit synchronously.
  ready$.subscribe();
  const upgraded$ = observeUpgraded(adapter, changed$, logger);
  const current$ = changed$.pipe(map(() => adapter.state));
  return ready$.pipe(
    switchMap(() => changed$),
    takeWhile(() => adapter.checks.failure === null),
    map(() => adapter.needsUpgrade),
    distinctUntilChanged(),
    switchMap((needsUpgrade) => (needsUpgrade ? upgraded$ : current$)),
  );
}

/** Commands wait while the state is copied, so copies take at most a tenth of the time. */
const COPY_COOLDOWN_FACTOR = 9;

/** Emits upgraded copies of the state, while the other members hold this node's version back. */
function observeUpgraded(
  adapter: MachineAdapter,
  changed$: Observable<void>,
  logger: Logger,
): Observable<unknown> {
  const version = adapter.machineVersion;
  let last = { index: 0, startedAt: 0 };
  const untilNextCopy = (): Observable<unknown> =>
    timer(COPY_COOLDOWN_FACTOR * (performance.now() - last.startedAt)).pipe(
      ignoreElements(),
      concatWith(changed$.pipe(filter(() => adapter.applied !== last.index))),
    );
  return defer(() => {
    last = { index: adapter.applied, startedAt: performance.now() };
    return adapter.trial.preview();
  }).pipe(
    filter((copy) => copy !== null),
    map(({ state }) => state),
    catchError((error: unknown) => {
      logger.error('upgrade.failed', { version, ...describeException(error) });
      return EMPTY;
    }),
    repeat({ delay: untilNextCopy }),
    takeUntil(changed$.pipe(ignoreElements(), endWith(null))),
    shareReplay({ bufferSize: 1, refCount: true }),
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
