import { parseOperation } from '../../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import { readHeader } from '../../protocol/msgpack/header.ts';
import { isNil, readUint, scanMap } from '../../protocol/msgpack/scan.ts';
import { MESSAGE_DEPTH_MAX } from '../../protocol/msgpack/walk.ts';
import type { ForwardedItem } from '../../protocol/peer/forwarded-batch.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { toRouteKey } from '../../transport/network.ts';
import type { Admission } from '../admission/admission.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { PendingRequest } from '../requests/pending.ts';
import { type RequestContext, runOrFail } from '../requests/responder.ts';
import { canWaitOnLeader, findLeaderWait } from './limited-takes.ts';
import type { ParkedKind, ParkedTable } from './table.ts';
import { queueOf, TakeReplies } from './take-replies.ts';
import { Tickets } from './tickets.ts';
import { WaitingLine, type WaitingTake } from './waiting-line.ts';

/** The takes of the gateway's callers are parked only below this part of the limits. */
const GATEWAY_SHARE = 1 / 2;
const NO_JOBS: Reply = { ok: true, claim: null, jobs: [] };
const TOO_MANY_WAITING = errorReply(
  'BUSY',
  'too many takes are waiting on this node; retry with backoff, or on another node',
);
/** `limit` keeps the gateway from retrying until the timeout, so that its caller learns the cause at once. */
const SHARE_USED: ErrorReply = { ...TOO_MANY_WAITING, limit: 'client.pendingRequests' };
/** Only a client that has sent an empty message by mistake can still receive this. */
const CANCELLED = errorReply(
  'SHUTTING_DOWN',
  'the connection seems to have closed; retry the take',
);

/**
 * Holds each `queue.take` with `wait` on the node that received it, until that node's database has
 * a job for it. A take that loses its job to another one is parked again. table.ts lists the other
 * ways in which a wait ends.
 *
 *     admitted ─► parked ─► woken: proposed or forwarded ─► reply with jobs
 *                  │  ▲          │ no job was left
 *                  │  └──────────┘
 *                  └─► the wait ends ─► empty reply
 *
 * If the queue has a limit, the leader also parks forwarded takes (limited-takes.ts).
 */
export class ParkedTakes implements ParkedKind<WaitingTake> {
  readonly usage = { count: 0, bytes: 0 };
  readonly #context: RequestContext;
  readonly #table: ParkedTable;
  readonly #admission: Pick<Admission, 'recheckWrite'>;
  readonly #dispatch: (writes: readonly PendingRequest[]) => void;
  readonly #replies: TakeReplies;
  readonly #lines = new Map<string, WaitingLine>();
  /** The lines to examine again even if their queue does not change. */
  readonly #unsettled = new Set<WaitingLine>();
  /** The lines that wait for the end of a period, each with the function that cancels its timer. */
  readonly #timers = new Map<WaitingLine, () => void>();
  readonly #tickets = new Tickets();

  /** @param dispatch Proposes or forwards the takes that were woken. */
  constructor(
    context: RequestContext,
    table: ParkedTable,
    admission: Pick<Admission, 'recheckWrite'>,
    dispatch: (writes: readonly PendingRequest[]) => void,
  ) {
    this.#context = context;
    this.#table = table;
    this.#admission = admission;
    this.#dispatch = dispatch;
    this.#replies = new TakeReplies(context);
    table.register(this);
  }

  get #isLeader(): boolean {
    return this.#context.getStatus()?.role === 'leader';
  }

  /**
   * Parks the waiting takes among admitted requests. Returns the other requests, followed by the
   * takes to wake. A publish wakes takes at once, and so does an acknowledgement that passes a group's
   * turn on. Both requests then reach the log together, and share one commit.
   */
  intercept(admitted: readonly PendingRequest[]): readonly PendingRequest[] {
    if (!isBuiltIn(this.#context.stateMachine) || !admitted.some(movesJobs)) return admitted;
    const leases = new Map<WaitingLine, Set<number>>();
    const arrived: (readonly [WaitingLine, WaitingTake])[] = [];
    const others = admitted.filter((pending) => {
      const take = this.#toWaitingTake(pending);
      if (take === null || this.#tryAtOnce(take, pending)) return true;
      const line = this.#park(take, pending);
      if (!line) return false;
      leases.set(line, (leases.get(line) ?? new Set()).add(take.command.lease));
      arrived.push([line, take]);
      return false;
    });
    const incoming = this.#countIncoming(others);
    for (const line of new Set([...leases.keys(), ...incoming.keys()])) {
      others.push(...this.#wake(line, incoming.get(line), leases.get(line)));
    }
    // A take that came together with its job needs neither a copy nor a timer.
    for (const [line, take] of arrived)
      if (line.parked.has(take)) this.#table.startWait(this, take);
    return others;
  }

  /**
   * Wakes the takes for which the applied entries have provided jobs.
   * @param isReplaced True if a snapshot has replaced the state, so that any queue may have changed.
   */
  onApplied(isReplaced: boolean): void {
    const activity = this.#context.stateMachine.queues?.activity;
    if (this.#lines.size === 0 || !activity) return;
    const lines = new Set(isReplaced ? this.#lines.values() : this.#unsettled);
    for (const queue of activity.keys()) {
      const line = this.#lines.get(queue);
      if (line) lines.add(line);
    }
    const woken = [...lines].flatMap((line) => this.#wake(line, 0, activity.get(line.queue)));
    if (woken.length > 0) this.#dispatch(woken);
  }

  /**
   * Passes on the jobs that were expected to go to takes that have failed. It also corrects the timers,
   * because log time can jump, as it does after a failover.
   */
  onTick(): void {
    this.#wakeLines([...this.#unsettled, ...this.#timers.keys()]);
  }

  /** Returns the reply to an applied write, or null for a take that waits again or has jobs. */
  completeReply(pending: PendingRequest, reply: Reply | ErrorReply): Reply | ErrorReply | null {
    const { queues } = this.#context.stateMachine;
    if (pending.request.op !== 'queue.take' || !reply.ok || !queues) return reply;
    // The reply that a session has cached is still encoded.
    const { claim: field } = reply as { readonly claim?: number | null | { bytes: Uint8Array } };
    const claim = typeof field === 'object' && field !== null ? readUint(field) : (field ?? null);
    if (this.#onResult(pending, claim === null, pending.index)) return null;
    if (claim === null) return { ...reply, jobs: [] };
    this.#replies.add({ pending, reply, claim });
    return null;
  }

  /** Examines the leader's reply to a forwarded request. A take that waits again gets no reply. */
  onForwardReply(from: NodeId, { internalId, frame }: ForwardedItem): void {
    if (this.#unsettled.size === 0) return;
    const pending = this.#context.pending.find(internalId);
    if (pending?.forwardedTo !== from || pending.request.op !== 'queue.take') return;
    const fields = scanMap(frame, MESSAGE_DEPTH_MAX);
    if (typeof fields === 'string') return;
    const [claim, index] = [fields.get('claim'), fields.get('index')];
    if (!claim) return;
    this.#onResult(pending, isNil(claim), (index && readUint(index)) ?? 0);
    // The leader has only parked this take, so no applied entry will wake the line.
    const line = !index && this.#lines.get(queueOf(pending.request as Request));
    if (line) this.#wakeLines([line]);
  }

  *list(): Iterable<WaitingTake> {
    for (const { parked } of this.#lines.values()) yield* parked;
  }

  /** Includes the woken takes, which would otherwise be parked again if they find no job. */
  *listByRoute(routes: ReadonlySet<string>): Iterable<WaitingTake> {
    for (const { woken, parked } of this.#lines.values()) {
      for (const take of woken.values()) if (routes.has(take.route)) yield take;
      for (const take of parked) if (routes.has(take.route)) yield take;
    }
  }

  /**
   * Replies without jobs. But a take in a session is logged even so, or an earlier attempt with the
   * same `seq` could still claim jobs after the client has seen an empty reply.
   */
  onTimeout(take: WaitingTake): void {
    const pending = this.#remove(take);
    if (take.request.session === null) this.#context.responder.reply(pending, NO_JOBS);
    else if (this.#admitWrite(pending)) this.#dispatch([pending]);
    this.#context.replies.flush();
  }

  /** Keeps a closed connection from getting jobs, which would wait for its lease to expire. */
  cancel(take: WaitingTake): void {
    const isWoken = take.cancelTimer === null;
    if (isWoken) take.until = 0;
    else this.reject(take, CANCELLED);
  }

  reject(take: WaitingTake, error: ErrorReply): void {
    this.#context.responder.reply(this.#remove(take), error);
  }

  stop(): void {
    this.#replies.stop();
    for (const cancel of this.#timers.values()) cancel();
  }

  #toWaitingTake({ request, requester, receivedAt }: PendingRequest): WaitingTake | null {
    if (request.op !== 'queue.take') return null;
    const isForwarded = requester.kind !== 'client';
    if (isForwarded && !this.#parksForwarded(request as Request)) return null;
    const command = parseOperation<'queue.take'>(request as Request);
    if ('ok' in command || command.wait === 0) return null;
    // Otherwise the idle workers of other queues could keep a worker from its jobs.
    if (this.#isFullFor(command) && !this.#needsToWait(command)) return null;
    const waitMs = isForwarded ? findLeaderWait(request as Request, command.wait) : command.wait;
    const until = receivedAt + waitMs;
    const route = isForwarded ? '' : toRouteKey(requester.client);
    return {
      requester,
      route,
      request: request as Request,
      command,
      until,
      share: 0,
      ticket: 0,
      cancelTimer: null,
    };
  }

  /** A forwarded take has already waited for a job on the node that received it, but not for a limit. */
  #parksForwarded(request: Request): boolean {
    return this.#isLeader && canWaitOnLeader(request) && this.#hasLimits(queueOf(request));
  }

  #hasLimits(queue: string): boolean {
    return this.#context.stateMachine.queues?.findAllowance(queue) != null;
  }

  /** Counts a take as woken if a job is ready for it. That spares a worker with a backlog the parking. */
  #tryAtOnce(take: WaitingTake, pending: PendingRequest): boolean {
    const { queues, applied } = this.#context.stateMachine;
    const { queue } = take.command;
    if (!queues || this.#findObstacle(take)) return false;
    const line = this.#lines.get(queue) ?? new WaitingLine(queue);
    if (applied < line.settledAt || !line.admit(queues, take, pending)) return false;
    this.#lines.set(queue, line);
    this.#unsettled.add(line);
    return true;
  }

  #needsToWait(command: WaitingTake['command']): boolean {
    const { queues } = this.#context.stateMachine;
    if (!queues) return true;
    const { queue } = command;
    const hasJob = queues.countReady(queue).ready > 0 && queues.findAllowance(queue)?.jobs !== 0;
    return !hasJob && queues.previewTake(command) !== 'decided';
  }

  /**
   * Returns the number of ready jobs that this node is about to propose or forward for each line,
   * without those for which a follower has sent its own takes along.
   */
  #countIncoming(requests: readonly PendingRequest[]): ReadonlyMap<WaitingLine, number> {
    const incoming = new Map<WaitingLine, number>();
    if (this.usage.count === 0) return incoming;
    for (const pending of requests) {
      const line = movesJobs(pending) && this.#lines.get(queueOf(pending.request as Request));
      if (!line) continue;
      const isAck = pending.request.op === 'queue.ack';
      const added = isAck ? this.#countPassedTurns(line, pending) : countAddedJobs(pending);
      const count = (incoming.get(line) ?? 0) + added;
      if (count > 0) incoming.set(line, count);
      else incoming.delete(line);
    }
    return incoming;
  }

  #countPassedTurns({ queue, parked }: WaitingLine, { request }: PendingRequest): number {
    const { queues } = this.#context.stateMachine;
    if (parked.size === 0 || !queues?.mayPassTurns(queue)) return 0;
    const ack = parseOperation<'queue.ack'>(request as Request);
    return 'ok' in ack ? 0 : queues.countPassedTurns(ack);
  }

  /** Returns the line of the take, or null if the take was rejected instead. */
  #park(take: WaitingTake, pending: PendingRequest): WaitingLine | null {
    const error = this.#findObstacle(take);
    if (error) {
      this.#context.responder.reply(pending, error);
      return null;
    }
    this.#context.pending.markReplied(pending, 0);
    const line = this.#lines.get(take.command.queue) ?? new WaitingLine(take.command.queue);
    this.#lines.set(line.queue, line);
    if (this.#hasLimits(line.queue)) take.ticket = this.#tickets.acquire(take.command);
    line.parked.add(take);
    this.#table.park(this, take);
    return line;
  }

  #findObstacle({ command }: WaitingTake): ErrorReply | null {
    const error = this.#table.findObstacle();
    if (error || !this.#isFullFor(command)) return error;
    const { queues } = this.#context.stateMachine;
    return queues?.hasOwner(command.lease) ? SHARE_USED : TOO_MANY_WAITING;
  }

  #isFullFor({ lease }: WaitingTake['command']): boolean {
    const { limits, stateMachine } = this.#context;
    const used = Math.max(
      this.usage.count / limits.pendingRequests,
      this.usage.bytes / limits.pendingBytes,
    );
    return used >= 1 || (used >= GATEWAY_SHARE && stateMachine.queues?.hasOwner(lease) === true);
  }

  /** Unparks a take that was not woken. */
  #remove(take: WaitingTake): PendingRequest {
    const line = this.#lines.get(take.command.queue) as WaitingLine;
    line.parked.delete(take);
    this.#dropIfEmpty(line);
    return this.#table.unpark(this, take, 'write');
  }

  #wakeLines(lines: readonly WaitingLine[]): void {
    const woken = lines.flatMap((line) => this.#wake(line));
    if (woken.length > 0) this.#dispatch(woken);
  }

  #wake(line: WaitingLine, incoming = 0, leases?: ReadonlySet<number>): readonly PendingRequest[] {
    const { queues, applied } = this.#context.stateMachine;
    for (const pending of line.woken.keys())
      if (pending.remaining === 0) line.woken.delete(pending);
    const isCurrent = applied >= line.settledAt;
    const woken: PendingRequest[] = [];
    const selected =
      queues && isCurrent ? line.select(queues, this.#isLeader, incoming, leases) : [];
    for (const take of selected) {
      line.parked.delete(take);
      const pending = this.#table.unpark(this, take, 'write');
      if (!this.#admitWrite(pending)) continue;
      line.woken.set(pending, take);
      woken.push(pending);
    }
    // The jobs of a rejected take go to the next takes when the line is examined again.
    const mayChange = line.woken.size > 0 || selected.length > 0 || line.isBlocked;
    if (mayChange || !isCurrent) this.#unsettled.add(line);
    else this.#unsettled.delete(line);
    this.#setTimer(line, line.parked.size > 0 && isCurrent ? line.wakeDelayMs : 0);
    this.#dropIfEmpty(line);
    return woken;
  }

  /** Replaces the timer of a line. With 0, it has none. */
  #setTimer(line: WaitingLine, delayMs: number): void {
    this.#timers.get(line)?.();
    this.#timers.delete(line);
    if (delayMs === 0) return;
    const wake = (): void => runOrFail(this.#context, () => this.#wakeLines([line]));
    this.#timers.set(line, this.#context.clock.after(delayMs, wake));
  }

  #admitWrite(pending: PendingRequest): boolean {
    const error = this.#admission.recheckWrite(pending.request as Request, pending.requester);
    if (error) this.#context.responder.reply(pending, error);
    return !error;
  }

  #dropIfEmpty(line: WaitingLine): void {
    if (line.parked.size > 0 || this.#unsettled.has(line)) return;
    this.#setTimer(line, 0);
    this.#lines.delete(line.queue);
  }

  /** Records the result of a take that was applied at `index`. Returns true if it waits again. */
  #onResult(pending: PendingRequest, isEmpty: boolean, index: Index): boolean {
    const line = this.#lines.get(queueOf(pending.request as Request));
    const take = line?.woken.get(pending);
    if (!line || !take) return false;
    line.woken.delete(pending);
    line.settledAt = Math.max(line.settledAt, index);
    if (!isEmpty) this.#tickets.release(take.command);
    // A session has cached the empty result, and would only repeat it.
    const mayWait = take.request.session === null && this.#context.clock.now() < take.until;
    if (!isEmpty || !mayWait) return false;
    if (this.#park(take, pending)) this.#table.startWait(this, take);
    return true;
  }
}

/** Returns the ready jobs of a publish, or the limit of a forwarded take as a negative number. */
function countAddedJobs({ request, requester }: PendingRequest): number {
  const { op, args } = request as Request;
  if (op === 'queue.take') {
    const limit = args.get('limit');
    return requester.kind === 'node' ? -((limit && readUint(limit)) ?? 1) : 0;
  }
  const [values, delay] = [args.get('values'), args.get('delay')];
  if (!values || (delay && readUint(delay)) || args.has('at')) return 0;
  return readHeader(values.bytes, 0).length;
}

function movesJobs({ request: { op } }: PendingRequest): boolean {
  return op === 'queue.take' || op === 'queue.publish' || op === 'queue.ack';
}
