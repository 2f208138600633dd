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
import type { LoopWorld, World } from '../lib/server/context.ts';
import { Feed } from '../lib/server/events/publisher.ts';
import { eventful } from '../lib/server/output-summary.ts';
import { PauseDetector } from '../lib/server/pause-detector.ts';
import { Peers } from '../lib/server/peers/address-book.ts';
import { TurnFilter } from '../lib/server/turn-filter.ts';
import { countMetrics } from './count-metrics.ts';
import { publishEvents } from './events.ts';
import { introduceNodes } from './handshake.ts';
import { beatsFromPeers, linksToPeers, lostLinks, mailFromPeers, received } from './inbound.ts';
import { readBack } from './load-entries.ts';
import { narrate } from './logging.ts';
import { takeTurns } from './operators/batch-inputs.ts';
import { effect, untilComplete } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';
import { readAll } from './operators/from-socket.ts';
import { type Fold, recording } from './operators/record.ts';
import { post } from './outbound.ts';
import { groupCommit, receipts } from './persist.ts';
import { type Service, serviceHere } from './service.ts';
import { tellSlowLinks } from './slow-links.ts';
import { snapshotStage } from './snapshots.ts';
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
export function raftNode(boot: RaftState, world: World): Observable<Output> {
  const quorumId = world.machine.keys && world.identity.incarnation;
  return raftLoop(boot, world, serviceHere({ ...world, quorumId }));
}

/** The same with another `service`: whatever applies what is released, and serves clients. */
export function raftLoop(boot: RaftState, world: LoopWorld, service: Service): Observable<Output> {
  const { clock, log, network } = world;
  const echo$ = new Subject<Input>();
  // The fold takes ownership of `boot`. All other stages get the state from its output.
  const { status: initialView } = boot;
  const peers = new Peers(world, initialView);
  const mail$ = mailFromPeers(world, peers).pipe(share());
  const anyLink$ = readAll(network.links, clock).pipe(share());
  const link$ = linksToPeers(anyLink$);

  const turnFilter = new TurnFilter(clock);
  const beat$ = beatsFromPeers(world, peers).pipe(
    // Progress notifications are published during turns, so no heartbeat is skipped while watched.
    filter(
      (beat) =>
        turnFilter.acceptHeartbeat(beat) ||
        network.listSubscriptions(PROGRESS_TOPIC_PREFIX).length > 0,
    ),
  );

  const decided$ = merge(of(AWAKE), received(mail$), beat$, echo$).pipe(
    takeTurns(clock, TURN_INPUTS_MAX, turnFilter.isUrgent),
    scan<Turn, Output, Fold>(recording(step, world.recorder), { state: boot }),
    // These two run before the effects, which feed inputs back and may send to a new member.
    tap((output) => {
      turnFilter.onOutput(output);
      peers.follow(output.status);
    }),
    share(),
  );
  const durable$ = decided$.pipe(filter(needsDisk), groupCommit(log, world), share());
  // most turns of a node that nobody asks anything are for the mail and the clock alone
  const eventful$ = decided$.pipe(filter(eventful()), share());
  const snapshots = world.snapshots ? snapshotStage(world, world.snapshots, initialView) : null;
  const { applied$, served$ } = service(mail$, link$, eventful$, snapshots);
  const news$ = snapshots ? snapshots.run(eventful$, applied$).pipe(share()) : NEVER;
  const feed = new Feed(world);
  const pauses = new PauseDetector();

  const effects$ = merge(
    post(world, feed, decided$, durable$),
    receipts(durable$),
    log.failed ? from(log.failed) : NEVER,
    served$,
    readBack(log, eventful$),
    wakeUps(clock, decided$, pauses, turnFilter),
    news$.pipe(mergeMap(({ inputs }) => inputs)),
    lostLinks(link$),
    introduceNodes(world, peers, mail$, anyLink$, eventful$),
    publishEvents(feed, decided$, applied$, link$, news$, fromShutdown(world.shutdown)),
    countMetrics(world, eventful$, link$, news$),
    narrate(world, eventful$, link$, news$, pauses),
    tellSlowLinks(world, decided$, mail$),
  );
  const loop$ = effects$.pipe(effect((input) => echo$.next(input)));
  return merge(loop$, decided$).pipe(untilComplete(served$));
}

const AWAKE: Input = { kind: 'Tick' };

/** What must be durable, or rests on something that must be. The rest need not wait for the disk. */
function needsDisk({ write, messagesAfterSync }: Output): boolean {
  return write !== null || messagesAfterSync.length > 0;
}
