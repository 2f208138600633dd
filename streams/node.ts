import {
  filter,
  from,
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
import { PROGRESS_TOPIC_PREFIX } from '../lib/protocol/events.ts';
import type { Input, Turn } from '../lib/raft/input.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftState } from '../lib/raft/state/state.ts';
import { step } from '../lib/raft/step.ts';
import type { NodeContext, RaftContext } from '../lib/server/context.ts';
import { EventPublisher } from '../lib/server/events/publisher.ts';
import { createActivityFilter } from '../lib/server/output-summary.ts';
import { PauseDetector } from '../lib/server/pause-detector.ts';
import { AddressBook } from '../lib/server/peers/address-book.ts';
import { TurnFilter } from '../lib/server/turn-filter.ts';
import { countMetrics } from './count-metrics.ts';
import { publishEvents } from './events.ts';
import { runHandshake } from './handshake.ts';
import {
  primaryLinks,
  raftMessages,
  receiveHeartbeats,
  receivePeerMessages,
  reportUnreachable,
} from './inbound.ts';
import { loadEntries } from './load-entries.ts';
import { logStateChanges } from './logging.ts';
import { batchInputs } from './operators/batch-inputs.ts';
import { effect, untilComplete } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';
import { fromSocket } from './operators/from-socket.ts';
import { type FoldState, withRecorder } from './operators/record.ts';
import { sendMessages } from './outbound.ts';
import { acknowledgeWrites, groupCommit } from './persist.ts';
import { type ClientService, createLocalService } from './service.ts';
import { warnAboutSlowLinks } from './slow-links.ts';
import { createSnapshotStage } from './snapshots.ts';
import { wakeUps } from './timers.ts';

/** Inputs in one turn at most; the sockets pause before there are more. */
const TURN_INPUTS_MAX = 4096;

/**
 * One Raft node. Subscribing runs it, unsubscribing stops it, an error is its death; it completes
 * when it was asked to leave and has said all it owes.
 *
 *     mail$ ─┐                                ┌──────────────────────► free mail, beats ─► peers
 *     beat$ ─┼─► takeTurns ─► step ─► decided$┼─► groupCommit ─► durable$ ─► sworn mail ─► peers
 *     echo$ ─┘                                │                     └────► Stored ─────► echo$
 *       ▲                                     ├─► applyReleased ─► applied$ ─► answers ─► clients
 *       │                                     │                        └────► events ──► watchers
 *       └─ Stored · Loaded · Tick · Proposed · Asked · TransferAsked · Reconfigured · Elapsed
 *          Unreachable · Snapshotted · Fetched · Delivered      (lib/raft/input.ts tells each)
 *
 * Three ranks of the same story: what the node has decided, what it can no longer forget, what its
 * database has. Promises are cut from the second only, and the compiler minds it: sworn mail needs
 * a Durable, which only `groupCommit` makes.
 *
 * The loop is closed in one line, and always through the mailbox of `takeTurns`. The order of the
 * merged effects is deliberate: mail leaves first, then the disk starts, then the database.
 */
export function raftNode(initialState: RaftState, context: NodeContext): Observable<Output> {
  const quorumId = context.stateMachine.keys && context.identity.incarnation;
  return raftLoop(initialState, context, createLocalService({ ...context, quorumId }));
}

/** The same with another `service`: whatever applies what is released, and serves clients. */
export function raftLoop(
  initialState: RaftState,
  context: RaftContext,
  service: ClientService,
): Observable<Output> {
  const { clock, log, network } = context;
  const feedback$ = new Subject<Input>();
  // The fold takes ownership of `boot`. All other stages get the state from its output.
  const { status: initialStatus } = initialState;
  const addressBook = new AddressBook(context, initialStatus);
  const peerMessage$ = receivePeerMessages(context, addressBook).pipe(share());
  const anyLink$ = fromSocket(network.links, clock).pipe(share());
  const link$ = primaryLinks(anyLink$);

  const turnFilter = new TurnFilter(clock);
  const heartbeat$ = receiveHeartbeats(context, addressBook).pipe(
    // Progress notifications are published during turns, so no heartbeat is skipped while watched.
    filter(
      (heartbeat) =>
        turnFilter.acceptHeartbeat(heartbeat) ||
        network.listSubscriptions(PROGRESS_TOPIC_PREFIX).length > 0,
    ),
  );

  const output$ = merge(of(FIRST_TICK), raftMessages(peerMessage$), heartbeat$, feedback$).pipe(
    batchInputs(clock, TURN_INPUTS_MAX, turnFilter.isUrgent),
    scan<Turn, Output, FoldState>(withRecorder(step, context.recorder), { state: initialState }),
    // These two run before the effects, which feed inputs back and may send to a new member.
    tap((output) => {
      turnFilter.onOutput(output);
      addressBook.onStatus(output.status);
    }),
    share(),
  );
  const durable$ = output$.pipe(filter(needsSync), groupCommit(log, context), share());
  // most turns of a node that nobody asks anything are for the mail and the clock alone
  const activeOutput$ = output$.pipe(filter(createActivityFilter()), share());
  const snapshots = context.snapshots
    ? createSnapshotStage(context, context.snapshots, initialStatus)
    : null;
  const { applied$, serviceInput$ } = service(peerMessage$, link$, activeOutput$, snapshots);
  const snapshotEvent$ = snapshots ? snapshots.run(activeOutput$, applied$).pipe(share()) : NEVER;
  const publisher = new EventPublisher(context);
  const pauses = new PauseDetector();

  const effects$ = merge(
    sendMessages(context, publisher, output$, durable$),
    acknowledgeWrites(durable$),
    log.failed ? from(log.failed) : NEVER,
    serviceInput$,
    loadEntries(log, activeOutput$),
    wakeUps(clock, output$, pauses, turnFilter),
    snapshotEvent$.pipe(mergeMap(({ inputs }) => inputs)),
    reportUnreachable(link$),
    runHandshake(context, addressBook, peerMessage$, anyLink$, activeOutput$),
    publishEvents(
      publisher,
      output$,
      applied$,
      link$,
      snapshotEvent$,
      fromShutdown(context.shutdown),
    ),
    countMetrics(context, activeOutput$, link$, snapshotEvent$),
    logStateChanges(context, activeOutput$, link$, snapshotEvent$, pauses),
    warnAboutSlowLinks(context, output$, peerMessage$),
  );
  const loop$ = effects$.pipe(effect((input) => feedback$.next(input)));
  return merge(loop$, output$).pipe(untilComplete(serviceInput$));
}

const FIRST_TICK: Input = { kind: 'Tick' };

/** What must be durable, or rests on something that must be. The rest need not wait for the disk. */
function needsSync({ write, messagesAfterSync }: Output): boolean {
  return write !== null || messagesAfterSync.length > 0;
}
