import { FastRequestEncoder } from '../../protocol/client/fast-request.ts';
import { findOperation, isReadOnly } from '../../protocol/client/operations.ts';
import {
  encodeRequest,
  NO_ROUTING,
  type RequestRouting,
  TIMEOUT_MS_DEFAULT,
} from '../../protocol/client/request.ts';
import { RaftmqError } from '../common/error.ts';
import type { ClientSettings } from '../common/options.ts';
import { type Arguments, clientError, describeEncodingError } from '../common/request.ts';
import type { NodePool } from '../connections/nodes.ts';
import { BlockedTime, CallClock } from '../time/blocked-time.ts';
import type { ClientClock } from '../time/clock.ts';
import { JobContext } from './job-context.ts';
import type { RequestLifecycle } from './lifecycle.ts';
import { PendingLimits } from './pending-limits.ts';
import { type CallPosition, ClientRequest } from './pending-request.ts';
import { type ClientRequestSpec, isLimited } from './request-spec.ts';

/** Admits new requests within the client's limits, numbers and encodes them, and starts their life cycle. */
export class RequestIntake {
  readonly jobContext = new JobContext();
  readonly #clock: ClientClock;
  readonly #blockedTime: BlockedTime;
  readonly #nodes: NodePool;
  readonly #lifecycle: RequestLifecycle;
  readonly #fastPath = new FastRequestEncoder();
  readonly #bytesMax: number;
  readonly #limits: PendingLimits;
  /** The number of pending requests, without the internal and parked ones. */
  #pendingCount = 0;

  constructor(
    clock: ClientClock,
    settings: ClientSettings,
    nodes: NodePool,
    lifecycle: RequestLifecycle,
  ) {
    this.#clock = clock;
    this.#blockedTime = BlockedTime.of(clock);
    this.#nodes = nodes;
    this.#lifecycle = lifecycle;
    this.#bytesMax = settings.requestBytesMax;
    this.#limits = new PendingLimits(settings);
  }

  get isBusy(): boolean {
    return this.#pendingCount > 0;
  }

  /**
   * @param follows The sequence number of the previous write in the request's chain.
   * @throws {RaftmqError} If the request exceeds a limit or cannot be encoded.
   */
  admit(spec: ClientRequestSpec, args: Arguments, follows: number | null): void {
    const { op, isBuiltIn, options } = spec;
    const { order, session, table } = this.#lifecycle;
    if (isLimited(spec)) this.#limits.check(op);
    const usesSession = !spec.isRepeatable && session.covers(op, args, isBuiltIn);
    const position = order.enter(spec, args);
    const isDelayed = order.willDelay(spec, position);
    const sessionFields = usesSession && !isDelayed ? this.#number(position, follows) : null;
    const id = table.nextId();
    let frame: Uint8Array;
    try {
      frame = usesSession
        ? this.#encode(id, spec, this.#flagJobWrite(args), sessionFields ?? NO_ROUTING)
        : this.#encode(id, spec, args, this.#clusterIdFields(spec, args));
      if (isLimited(spec)) this.#limits.check(op, frame.length);
    } catch (reason) {
      if (sessionFields) session.settle(sessionFields, false);
      if (position) order.leave(position);
      throw reason;
    }
    const nowMs = this.#clock.now();
    const callClock = new CallClock(this.#blockedTime, nowMs);
    const pending = new ClientRequest(id, spec, frame, sessionFields, callClock);
    pending.isChained = follows !== null;
    pending.needsSeq = usesSession && sessionFields === null;
    if (position) order.onAdmitted(pending, position, args, usesSession);
    table.add(pending, spec.timeoutMs + spec.waitMs, nowMs);
    this.#count(pending, 1);
    if (options.chain) options.chain.lastSeq = () => this.#findSeqToFollow(pending);
    this.#lifecycle.start(pending, isDelayed);
  }

  onSettled(pending: ClientRequest): void {
    this.#count(pending, -1);
  }

  /**
   * Encodes a request when it is submitted, because the caller may change its arguments afterwards.
   * @throws {RaftmqError} With code `BAD_REQUEST` or `TOO_LARGE`.
   */
  #encode(
    id: number,
    spec: ClientRequestSpec,
    args: Arguments,
    routing: RequestRouting,
  ): Uint8Array {
    const frame = this.#pack(id, spec, args, routing);
    if (frame.length <= this.#bytesMax || spec.origin === 'internal') return frame;
    const message = `the request is ${frame.length} bytes, which exceeds requestBytesMax (${this.#bytesMax})`;
    throw clientError(spec.op, 'TOO_LARGE', message);
  }

  #pack(
    id: number,
    { op, timeoutMs, options }: ClientRequestSpec,
    args: Arguments,
    routing: RequestRouting,
  ): Uint8Array {
    try {
      if (options.encode) return options.encode(id, routing.history ?? null);
      if (timeoutMs !== TIMEOUT_MS_DEFAULT) return encodeRequest(id, op, args, timeoutMs, routing);
      return (
        this.#fastPath.encode(id, op, args, routing) ??
        encodeRequest(id, op, args, undefined, routing)
      );
    } catch (reason) {
      if (reason instanceof RaftmqError) throw reason;
      throw clientError(op, 'BAD_REQUEST', describeEncodingError(reason));
    }
  }

  /** Returns the session fields of a write that can be queued at once, which saves encoding it again. */
  #number(position: CallPosition | null, follows: number | null): RequestRouting | null {
    const { order, session } = this.#lifecycle;
    if (position === null || follows !== null) return session.allocateSeq(follows);
    if (session.hasWaiting || !order.isClear(position)) return null;
    // Several writes are named only once the request is known to be in their session.
    const behind = position.earlier.length === 1 ? order.findBehind(position) : undefined;
    return session.allocateSeq(null, behind);
  }

  /** Returns the cluster ID field for a request that would mean something else in another cluster. */
  #clusterIdFields({ op, isBuiltIn }: ClientRequestSpec, args: Arguments): RequestRouting {
    if (!needsClusterId(op, args, isBuiltIn) || 'history' in args) return NO_ROUTING;
    const { clusterId } = this.#nodes.cluster;
    return clusterId === null ? NO_ROUTING : { history: clusterId };
  }

  #flagJobWrite(args: Arguments): Arguments {
    return this.jobContext.isInHandler ? { ...args, fromJob: true } : args;
  }

  #findSeqToFollow(pending: ClientRequest): number | null {
    // A delayed write gets its number later, when it may be too late to follow this one.
    if (!this.#lifecycle.order.delayed.isEmpty) return null;
    return this.#lifecycle.session.canFollow(pending) ? Number(pending.sessionFields?.seq) : null;
  }

  #count({ spec, bytes }: ClientRequest, delta: 1 | -1): void {
    if (spec.origin !== 'internal' && spec.waitMs === 0) {
      if (!this.isBusy) this.#blockedTime.measure(this);
      this.#pendingCount += delta;
    }
    if (isLimited(spec)) this.#limits.update(bytes, delta);
  }
}

/** Whether a request must carry the cluster ID, because it would mean something else in another cluster. */
function needsClusterId(op: string, args: Arguments, isBuiltIn = false): boolean {
  const operation = findOperation(op, isBuiltIn);
  if (operation === undefined) return false;
  if (isReadOnly(op, isBuiltIn)) return operation.needsClusterId || args['atLeast'] !== undefined;
  return args['session'] === undefined;
}
