import {
  filter,
  from,
  map,
  merge,
  mergeMap,
  NEVER,
  type Observable,
  of,
  Subject,
  scan,
  share,
  tap,
} from 'rxjs';
import { findAwaitedVoters } from '../lib/raft/bootstrap.ts';
import type { Input, Turn } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftState } from '../lib/raft/state/state.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import { step } from '../lib/raft/step.ts';
import type { NodeContext, RaftContext } from '../lib/server/context.ts';
import { EventPublisher, hasObservers } from '../lib/server/events/publisher.ts';
import { AddressBook } from '../lib/server/peers/address-book.ts';
import { CapacitySampler } from '../lib/server/space/capacity-sampler.ts';
import { IdleDetector } from '../lib/server/turns/idle-detector.ts';
import { createActivityFilter } from '../lib/server/turns/output-summary.ts';
import { PauseDetector } from '../lib/server/turns/pause-detector.ts';
import { TurnFilter } from '../lib/server/turns/turn-filter.ts';
import { withRecorder } from '../lib/server/turns/turn-recorder.ts';
import { deriveChanges } from './changes.ts';
import { publishChannels } from './channels.ts';
import { runHandshake } from './handshake.ts';
import { receiveFromPeers, reportLinks, reportPings } from './inbound.ts';
import { loadEntries } from './load-entries.ts';
import {
  countMetrics,
  logStateChanges,
  monitorHealth,
  publishEvents,
  warnAboutSlowLinks,
} from './observers.ts';
import { batchInputs } from './operators/batch-inputs.ts';
import { effect, untilComplete } from './operators/effect.ts';
import { sendMessages } from './outbound.ts';
import { acknowledgeWrites, groupCommit, needsSync } from './persist.ts';
import { type ClientService, createLocalService } from './service.ts';
import { createSnapshotStage } from './snapshots.ts';
import { scheduleTicks, watchCapacity } from './timers.ts';

/** The maximum number of inputs in one turn. Socket readers yield before they reach this limit. */
const TURN_INPUTS_MAX = 4096;
const FIRST_TICK: Input = { kind: 'Tick' };

/** What `step` needs of the previous output. */
type Previous = Pick<Output, 'state'>;

/**
 * A Raft node as a stream. Subscribing starts the node and unsubscribing stops it. The stream
 * completes after a graceful shutdown, and any error is fatal.
 *
 *     receiveFromPeers ─┬─► raftMessage$ ─────────────┐
 *       (AddressBook)   └─► heartbeat$ ─► TurnFilter ─┼─► batchInputs ─► CapacitySampler ─► step
 *     feedback$ ──────────────────────────────────────┘                                      │
 *      ▲   ┌─────────────────────────────────────────────────────────────────── output$ ◄────┘
 *      │   ├─► sendMessages ─► entries, heartbeats ───────────────────► peers        1. decided
 *      │   ├─► groupCommit ─► durable$ ─► sendMessages ─► votes, acks ► peers        2. durable
 *      │   ├─► applyCommitted ─► applied$ ─┬─► serveRequests ─────────► clients      3. applied
 *      │   │                               └─► publishEvents ─────────► subscribers
 *      │   └─► deriveChanges ─► countMetrics, monitorHealth, logStateChanges, warnAboutSlowLinks
 *      │
 *      ├── clients  serveRequests, scheduleExpiry
 *      ├── disk     acknowledgeWrites, loadEntries, createSnapshotStage, manageSpace
 *      ├── peers    runHandshake, reportLinks, reportPings
 *      └── time     scheduleTicks, watchCapacity
 *
 *     serveRequests ─► channelSend$ ─► publishChannels ───────────────► subscribers  not logged
 *
 * The stages before `step` make no Raft decision. `AddressBook` checks the sender, `TurnFilter` saves
 * the turns that lib/raft/input-priority.ts calls unnecessary, and `CapacitySampler` adds measurements.
 *
 * `step` is the Raft core, and it performs no I/O. It handles one batch of inputs (a turn) and
 * returns an output that describes what to send, persist and apply. Votes and acknowledgements must
 * wait until that output is durable. The types enforce this: sending them requires a
 * `Durable<Output>`, which only `groupCommit` can create.
 *
 * @param service applies entries and serves clients, in this thread or in a worker.
 */
export function raftLoop(
  initialState: RaftState,
  context: RaftContext,
  service: ClientService,
): Observable<Output> {
  const { clock, log, recorder } = context;
  const shared = createSharedState(context, initialState);
  const { addressBook, getStatus, turnFilter, capacity, publisher, pauses, idle } = shared;
  const snapshots = createSnapshotStage(context, getStatus);
  const feedback$ = new Subject<Input>();
  context.onLoopStart?.((input) => feedback$.next(input));
  const inbound = receiveFromPeers(context, addressBook, turnFilter);
  const { raftMessage$, peerMessage$, heartbeat$, link$ } = inbound;

  const output$ = merge(of(FIRST_TICK), raftMessage$, heartbeat$, feedback$).pipe(
    batchInputs(clock, TURN_INPUTS_MAX, turnFilter.maxDelayMs),
    map(capacity.sample),
    // `scan` takes ownership of `initialState`. All other stages get the state from `output$`.
    scan<Turn, Output, Previous>(withRecorder(step, recorder), { state: initialState }),
    tap(shared.onOutput),
    share(),
  );
  const durable$ = output$.pipe(filter(needsSync), groupCommit(log, context), share());
  const activeOutput$ = output$.pipe(filter(createActivityFilter()), share());
  const served = service(peerMessage$, link$, activeOutput$, snapshots);
  const { applied$, serviceInput$, channelSend$ } = served;
  const changes = deriveChanges(output$, initialState.status);
  const snapshotResult$ = snapshots?.run(changes, applied$).pipe(share()) ?? NEVER;
  const snapshotEvent$ = snapshotResult$.pipe(filter((event) => event.kind !== 'retention'));
  const observed = { ...changes, ...inbound, output$, applied$, snapshotEvent$ };

  // The order matters: messages leave first, then the disk write starts, then entries are applied.
  const effects$ = merge(
    sendMessages(context, publisher, output$, durable$),
    acknowledgeWrites(durable$),
    log.failed ? from(log.failed) : NEVER,
    serviceInput$,
    scheduleTicks(clock, output$, pauses, turnFilter, idle),
    watchCapacity(clock, capacity, output$, applied$),
    loadEntries(log, changes.notice$, getStatus),
    snapshotResult$.pipe(mergeMap(({ inputs }) => inputs)),
    reportLinks(link$),
    reportPings(context),
    runHandshake(context, addressBook, observed),
    publishEvents(context, publisher, observed),
    publishChannels(context, publisher, { channelSend$, link$ }, getStatus),
    countMetrics(context, observed),
    monitorHealth(context, idle, observed),
    logStateChanges(context, pauses, observed),
    warnAboutSlowLinks(context, observed),
  );
  // This closes the loop. `batchInputs` defers each input to a later turn, so nothing is reentrant.
  const loop$ = effects$.pipe(effect((input) => feedback$.next(input)));
  return merge(loop$, output$).pipe(untilComplete(serviceInput$));
}

/** The objects that several stages of `raftLoop` use. */
type SharedState = {
  readonly addressBook: AddressBook;
  readonly turnFilter: TurnFilter;
  readonly capacity: CapacitySampler;
  readonly publisher: EventPublisher;
  readonly pauses: PauseDetector;
  readonly idle: IdleDetector;
  readonly getStatus: () => RaftStatus;
  /** Must run before the effects of an output, which feed inputs back and may send to a new member. */
  readonly onOutput: (output: Output) => void;
};

function createSharedState(context: RaftContext, initial: RaftState): SharedState {
  const addressBook = new AddressBook(context, initial.status, findAwaitedVoters(initial));
  const turnFilter = new TurnFilter(context.clock);
  const capacity = new CapacitySampler(context, initial);
  return {
    addressBook,
    turnFilter,
    capacity,
    publisher: new EventPublisher(context, turnFilter),
    pauses: new PauseDetector(),
    idle: new IdleDetector(context.network.subscribers),
    getStatus: () => addressBook.status,
    onOutput(output) {
      turnFilter.onOutput(output);
      capacity.onTurn(output.state);
      addressBook.onStatus(output.status, findAwaitedVoters(output.state));
    },
  };
}

/** A Raft node that applies entries and serves clients in the same thread. */
export function raftNode(initialState: RaftState, context: NodeContext): Observable<Output> {
  const quorumId = context.stateMachine.isKeyValueDatabase
    ? context.identity.incarnation
    : undefined;
  const isWatched = (): boolean => hasObservers(context.network);
  return raftLoop(initialState, context, createLocalService({ ...context, quorumId, isWatched }));
}
