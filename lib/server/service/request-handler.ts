import { errorReply, type Request } from '../../protocol/client/request.ts';
import type { PeerMessage } from '../../protocol/peer/envelope.ts';
import { isSoleMember } from '../../raft/membership/quorum.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Applied } from '../../storage/state-machine.ts';
import { type ClientMessage, isDisconnect, type LinkEvent } from '../../transport/network.ts';
import { Admission } from '../admission/admission.ts';
import { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';
import { ParkedReads } from '../parked/reads.ts';
import { RepeatedReads } from '../parked/repeated-reads.ts';
import { ResultWaits } from '../parked/result-waits.ts';
import { ParkedTable } from '../parked/table.ts';
import { ParkedTakes } from '../parked/takes.ts';
import type { WallClocks } from '../peers/peer-clocks.ts';
import { logInterruptions } from '../queues/interruption-log.ts';
import { NoticeRoom } from '../queues/notice-room.ts';
import { TickPlanner } from '../queues/tick-planner.ts';
import { WallClockReports } from '../queues/wall-clock-reports.ts';
import { ReadQueue } from '../reads/read-queue.ts';
import { parseReadMode, ReadCoordinator } from '../reads/reads.ts';
import { AdminRequests } from '../requests/admin.ts';
import { readsClock } from '../requests/built-in.ts';
import { ChannelSends } from '../requests/channel-sends.ts';
import { ConsistencyCheck } from '../requests/consistency-check.ts';
import { SHUTTING_DOWN, toErrorReply } from '../requests/errors.ts';
import {
  deadlineExceeded,
  failForwardedTo,
  forward,
  shortenForwardDeadlines,
} from '../requests/forward.ts';
import { type PendingRequest, PendingTable } from '../requests/pending.ts';
import { ReplyBuffer } from '../requests/reply-buffer.ts';
import {
  type RequestContext,
  RequestExceptions,
  RequestResponder,
  runOrFail,
} from '../requests/responder.ts';
import { SnapshotRequests } from '../requests/snapshot-requests.ts';
import {
  assignLogIndexes,
  failUncommittedWrites,
  failWritesInSnapshot,
  propose,
  replyToWrites,
} from '../requests/writes.ts';
import { DEFRAG_UNSUPPORTED } from '../space/manager.ts';
import type { OutputSummary } from '../turns/output-summary.ts';
import { isSameLeadership } from '../turns/status-change.ts';
import { DowntimeGate } from './downtime-gate.ts';

/** A read that has waited this long for its index to be applied is forwarded to the leader. */
const DELAYED_READ_MS = 250;

/**
 * Handles client requests. Every request gets exactly one reply: a result, an error with the
 * outcome `rejected` (it had no effect and never will), or an error with the outcome `unknown`.
 *
 *     message ─► Admission ─┬─ read ──────────────► ReadCoordinator ─► ReadQueue ─┐
 *                           ├─ read with a wait ──► as a read, then ParkedReads ──┤
 *                           ├─ write, on leader ──► writes.ts ────────────────────┤
 *                           ├─ take with a wait ──► ParkedTakes, then as a write ─┤
 *                           ├─ admin, on leader ──► AdminRequests ────────────────┼─► RequestResponder
 *                           ├─ snapshot ──────────► SnapshotRequests ─────────────┤       │
 *                           ├─ channel.send ──────► ChannelSends ─────────────────┤       │
 *                           ├─ on a follower ─────► forward.ts ───────────────────┘       │
 *                           └─ invalid, or a node-local query ───────────────────► ReplyBuffer
 *
 * This class passes the components the core's output, the applied entries and the messages from
 * other nodes. Only `ParkedTakes` calls back into it, to route the takes that it wakes.
 * `ParkedTable` ends the waits of takes and reads if their connection, the leader or this node goes away.
 *
 * Requests and replies are batched in both directions, because a message costs much more than its
 * contents. Simple puts and gets stay in fast-path batches (lib/protocol/client/fast-batch.ts) from
 * arrival to reply.
 */
export class RequestHandler {
  readonly #context: RequestContext;
  readonly #admission: Admission;
  readonly #readQueue: ReadQueue;
  readonly #reads: ReadCoordinator;
  readonly #admin: AdminRequests;
  readonly #snapshots: SnapshotRequests;
  readonly #consistencyCheck: ConsistencyCheck;
  readonly #parked: ParkedTable;
  readonly #takes: ParkedTakes;
  readonly #results: ResultWaits;
  readonly #repeated: RepeatedReads;
  readonly #sends: ChannelSends;
  readonly #wallClock: WallClockReports;
  readonly #gate: DowntimeGate;
  readonly #planner: TickPlanner;
  readonly #noticeRoom: NoticeRoom;
  readonly #timers: Timer[] = [];
  #status: RaftStatus | null = null;

  constructor(
    service: ServiceContext,
    core: Pick<
      RequestContext,
      'submit' | 'publish' | 'fail' | 'snapshotter' | 'spaceManager' | 'connectedPeers'
    > & { readonly clocks: WallClocks },
  ) {
    const pending = new PendingTable(service.firstInternalId, service.limits);
    const replies = new ReplyBuffer({ ...service, connectedPeers: core.connectedPeers });
    const exceptions = new RequestExceptions(service);
    const responder = new RequestResponder({ ...service, pending, replies, exceptions });
    const getStatus = (): RaftStatus | null => this.#status;
    const context = {
      ...service,
      ...core,
      pending,
      replies,
      responder,
      exceptions,
      getStatus,
      createTimer: (task: () => void) => this.#createTimer(task),
    };
    this.#context = context;
    this.#admin = new AdminRequests(context);
    this.#admission = new Admission(context, this.#admin);
    this.#parked = new ParkedTable(context);
    this.#takes = new ParkedTakes(context, this.#parked, this.#admission, (woken) =>
      this.#dispatch(woken),
    );
    const parkedReads = new ParkedReads(context, this.#parked, this.#admission);
    this.#results = new ResultWaits(context, parkedReads);
    this.#repeated = new RepeatedReads(context, parkedReads);
    this.#readQueue = new ReadQueue(context, (pending, reply) => {
      const { op } = pending.request;
      const isRepeated = op === 'lock.wait' || op === 'queue.lost';
      return (isRepeated ? this.#repeated : this.#results).intercept(pending, reply);
    });
    this.#snapshots = new SnapshotRequests(context, (pending) => this.#reads.add([pending]));
    this.#reads = new ReadCoordinator(context, {
      add: (pending, index) => {
        if (pending.kind === 'snapshot') this.#snapshots.onReadIndex(pending, index);
        else this.#readQueue.add(pending, index);
      },
    });
    this.#consistencyCheck = new ConsistencyCheck(context);
    this.#sends = new ChannelSends(context);
    this.#wallClock = new WallClockReports(context);
    this.#gate = new DowntimeGate(context, this.#wallClock);
    this.#planner = new TickPlanner(context, this.#wallClock);
    this.#noticeRoom = new NoticeRoom(context, this.#wallClock);
  }

  /** True if no request is pending and no leadership transfer for a shutdown is in progress. */
  get isIdle(): boolean {
    return this.#context.pending.size === 0 && !this.#admin.isTransferring;
  }

  get isSoleMember(): boolean {
    return this.#status !== null && isSoleMember(this.#status.configuration, this.#status.id);
  }

  get hasWaitingRequests(): boolean {
    return this.#context.pending.size > 0 || this.#parked.hasWaiting;
  }

  /** Sends the buffered replies. The caller must call it after any other method. */
  flush(): void {
    this.#context.replies.flush();
  }

  /** True while a reply is waiting for space on a peer link, so the caller must keep ticking. */
  get hasBacklog(): boolean {
    return this.#context.replies.hasBacklog;
  }

  /** The requests of all `messages` share one proposal, read index or forwarded message. */
  onClientMessages(messages: readonly ClientMessage[]): void {
    if (!messages.some(isDisconnect)) {
      this.#dispatch(this.#takes.intercept(this.#admission.fromClients(messages)));
      return;
    }
    const closed = messages.filter(isDisconnect).map(({ client }) => client);
    for (const client of closed) this.#admission.rejectEmptyMessage(client);
    // The other messages can wake a take of a closed connection, or contain one.
    this.#parked.onDisconnected(closed, this.#takes);
    this.onClientMessages(messages.filter((message) => !isDisconnect(message)));
    this.#parked.onDisconnected(closed);
  }

  /** Replies `BUSY` to the requests of messages for which the intake queue has no room. */
  rejectClientMessages(messages: readonly ClientMessage[]): void {
    for (const message of messages) this.#admission.reject(message);
    const closed = messages.filter(isDisconnect).map(({ client }) => client);
    this.#parked.onDisconnected(closed, this.#takes);
  }

  /** Handles messages from other nodes' request handlers, and ignores all other peer messages. */
  onPeerMessage(message: PeerMessage): void {
    if (message.kind === 'Forward') {
      this.#dispatch(this.#takes.intercept(this.#admission.fromNode(message)));
    }
    if (message.kind === 'ForwardReply') {
      for (const item of message.items) this.#takes.onForwardReply(message.from, item);
      this.#context.responder.onForwardReply(message.from, message);
      this.#consistencyCheck.onReply(message.from, message);
    }
    if (message.kind === 'ReadIndex')
      this.#gate.whenOpen(() => this.#reads.onReadIndex(message.from, message));
    if (message.kind === 'ReadIndexReply') {
      this.#reads.onReadIndexReply(message.from, message);
      this.#readQueue.serve();
    }
  }

  /** Routes admitted requests to the read path, the core or the leader. */
  #dispatch(admitted: readonly PendingRequest[]): void {
    const isLeader = this.#status?.leader === this.#context.identity.node;
    const writes: PendingRequest[] = [];
    const reads: PendingRequest[] = [];
    const toForward: PendingRequest[] = [];
    for (const pending of this.#holdAtGate(admitted)) {
      if (pending.kind === 'read' && (isLeader || !readsClock(this.#context.stateMachine, pending)))
        reads.push(pending);
      else if (pending.kind === 'send') this.#sends.handle(pending);
      else if (isDefrag(pending)) handleDefrag(this.#context, pending);
      else if (pending.kind === 'snapshot') this.#snapshots.handle(pending);
      else if (!isLeader) toForward.push(pending);
      else if (pending.kind === 'write') writes.push(pending);
      else this.#admin.submit(pending);
    }
    if (writes.length > 0) {
      this.#wallClock.beforeWrites(writes);
      propose(this.#context, writes);
    }
    if (toForward.length > 0) forward(this.#context, toForward);
    if (reads.length > 0) this.#reads.add(reads);
    this.#readQueue.serve();
  }

  /** Returns the requests that need not wait for the time. A renewal goes ahead, because leases keep log time. */
  #holdAtGate(admitted: readonly PendingRequest[]): readonly PendingRequest[] {
    if (admitted.length === 0 || this.#gate.admits(admitted)) return admitted;
    const { held, renewals, others } = Object.groupBy(admitted, (pending) => {
      if (pending.kind === 'write')
        return pending.request.op.endsWith('.keep') ? 'renewals' : 'held';
      return pending.kind === 'read' && parseReadMode(pending) !== 'stale' ? 'held' : 'others';
    });
    if (held) this.#gate.hold(() => this.#dispatch(held.filter(({ remaining }) => remaining > 0)));
    if (renewals) propose(this.#context, renewals, this.#gate.isHolding);
    return others ?? [];
  }

  onOutput(output: OutputSummary): void {
    const { accepted, rejected, readable, applyBatch, status } = output;
    const previous = this.#status;
    this.#status = status;
    if (applyBatch?.install) {
      this.#readQueue.pause(applyBatch.install.index);
      this.#parked.onInstall();
      failWritesInSnapshot(this.#context, applyBatch.install.index);
    }
    this.#admin.onOutput(output);
    const guard = this.#context.spaceManager?.guard;
    for (const batch of accepted) {
      assignLogIndexes(this.#context, batch);
      guard?.onDecided(batch.requestIds, status.last);
    }
    for (const rejection of rejected) {
      this.#onRejected(rejection);
      guard?.onDecided(rejection.requestIds, status.last);
    }
    for (const { requestIds, index } of readable) this.#reads.onCoreResult(requestIds, index);
    // This must follow the results above, which the core may have produced before the change.
    if (!previous || !isSameLeadership(previous, status)) {
      this.#onLeadershipChange(previous, status);
      this.#gate.onLeadershipChange(status);
    }
    if (readable.length > 0) this.#readQueue.serve();
  }

  #onLeadershipChange(previous: RaftStatus | null, { leader }: RaftStatus): void {
    this.#wallClock.onLeadershipChange();
    this.#planner.onLeadershipChange();
    this.#noticeRoom.onLeadershipChange();
    if (previous?.role === 'leader') {
      failUncommittedWrites(this.#context, previous.commit, LEADERSHIP_LOST);
      this.#admin.failSubmitted(LEADERSHIP_LOST);
    }
    if (previous?.leader === leader) return;
    if (leader === null) this.#parked.onLeaderLost();
    if (previous?.leader) shortenForwardDeadlines(this.#context, previous.leader);
    this.#reads.failRequests((target) => target !== leader);
  }

  #onRejected(rejection: RejectedRequests): void {
    const error = toErrorReply(rejection, this.#context);
    for (const requestId of rejection.requestIds) {
      this.#planner.onRejected(requestId);
      this.#noticeRoom.onRejected(requestId);
      if (this.#admin.deferIfBlocked(requestId, rejection)) continue;
      const pending = this.#context.pending.find(requestId);
      if (pending) this.#context.responder.reply(pending, error);
    }
    this.#reads.onCoreResult(rejection.requestIds, null);
  }

  /** Replies to the applied writes, and serves the reads that were waiting for them. */
  onApplied(batch: readonly Applied[]): void {
    replyToWrites(this.#context, batch, this.#takes);
    this.#gate.onApplied();
    this.#takes.onApplied(batch.length === 0);
    this.#results.onApplied();
    this.#repeated.onRemovals();
    this.#repeated.onChanges(batch);
    this.#planner.onApplied();
    this.#noticeRoom.onApplied();
    const { logger, stateMachine } = this.#context;
    const reports = stateMachine.queues?.interruptions;
    if (reports?.length && this.#status) logInterruptions(logger, this.#status, reports);
    this.#consistencyCheck.onApplied();
    this.#snapshots.onApplied();
    this.#readQueue.serve();
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) return;
    failForwardedTo(this.#context, peer);
    this.#reads.failRequests((leader) => leader === peer);
  }

  onTick(): void {
    const now = this.#context.clock.now();
    this.#admin.onTick(now);
    this.#context.serviceMetrics?.setGauge('pendingRequests', this.#context.pending.size);
    this.#context.serviceMetrics?.setGauge('pendingBytes', this.#context.pending.bytes);
    const leader = this.#status?.leader ?? null;
    for (const pending of this.#context.pending.filter(({ deadline }) => deadline <= now)) {
      this.#context.responder.reply(pending, deadlineExceeded(pending, leader));
    }
    this.#reads.failRequests(() => false);
    this.#takes.onTick();
    // Reads do not have to wait for this node's disk if the leader can serve them.
    const canForward = leader !== null && leader !== this.#context.identity.node;
    const maxWaitMs = canForward ? DELAYED_READ_MS : Number.POSITIVE_INFINITY;
    forward(this.#context, this.#readQueue.removeDelayed(maxWaitMs));
  }

  /** Stops accepting requests, and rejects the parked ones. A leader also starts a leadership transfer. */
  close(): void {
    this.#admission.isClosing = true;
    this.#parked.close();
    if (this.#status?.role === 'leader') this.#admin.transferForShutdown();
  }

  #createTimer(task: () => void): Timer {
    const timer = new Timer(this.#context.clock, () => runOrFail(this.#context, task));
    this.#timers.push(timer);
    return timer;
  }

  /** Cancels the handler's timers, once the node has stopped. */
  stop(): void {
    this.#admission.stop();
    this.#parked.stop();
    for (const timer of this.#timers) timer.stop();
  }

  /** Replies `SHUTTING_DOWN` to every request. It uses neither the core nor the database. */
  rejectAfterStop(messages: readonly ClientMessage[]): void {
    this.#admission.fromClients(messages.filter((message) => !isDisconnect(message)));
  }

  /** Fails all pending requests. Reads are rejected; other requests may still take effect. */
  failAll(): void {
    this.#admin.isTransferring = false;
    const unknownOutcome = errorReply(
      'LEADERSHIP_LOST',
      'this node shut down before the outcome was known; the request may still take effect',
    );
    for (const pending of this.#context.pending.filter(() => true)) {
      this.#context.responder.reply(
        pending,
        pending.kind === 'read' ? SHUTTING_DOWN : unknownOutcome,
      );
    }
  }
}

const LEADERSHIP_LOST = errorReply(
  'LEADERSHIP_LOST',
  'this node lost leadership before the request was committed; it may still take effect',
);

/** A custom state machine's own operation of that name has a different kind. */
function isDefrag({ kind, request }: PendingRequest): boolean {
  return kind === 'snapshot' && request.op === 'defrag';
}

/** Defragments this node's database, whether or not the node is the leader. */
function handleDefrag(
  { spaceManager, responder, replies }: RequestContext,
  pending: PendingRequest,
): void {
  if (!spaceManager) return void responder.reply(pending, DEFRAG_UNSUPPORTED);
  void spaceManager.defragment(pending.request as Request).then((reply) => {
    responder.reply(pending, reply);
    replies.flush();
  });
}
