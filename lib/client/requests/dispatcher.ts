import { findOperation } from '../../protocol/client/operations.ts';
import {
  type DecodedReply,
  decodeRequest,
  type ErrorReply,
  isInvalid,
} from '../../protocol/client/request.ts';
import { isSkippedBehind } from '../../protocol/client/sessions.ts';
import { type Closure, clientClosed, describeClosed } from '../common/closure.ts';
import type { ClientErrorReply } from '../common/error.ts';
import type { Status } from '../common/operations.ts';
import type { ClientSettings } from '../common/options.ts';
import {
  ABORTED_MESSAGE,
  type Arguments,
  clientError,
  type Result,
  type SubmitOptions,
} from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';
import type { NodePool } from '../connections/nodes.ts';
import type { Platform } from '../platform/platform.ts';
import { waitAtMost } from '../time/clock.ts';
import { RequestIntake } from './intake.ts';
import type { JobContext } from './job-context.ts';
import { RequestLifecycle } from './lifecycle.ts';
import {
  type Attempt,
  type ClientRequest,
  findLoggedRead,
  isInDoubt,
  isSafeToResend,
  needsLeader,
} from './pending-request.ts';
import type { PendingRequests } from './pending-table.ts';
import { createDeadlineError, createNoReplyError, explainUnsent } from './request-errors.ts';
import { type ClientDefaults, createSpec } from './request-spec.ts';
import { excuseLaggingNode, explainVersionWait, isVersionSupported } from './version-check.ts';

export type DispatcherContext = {
  readonly closure: Closure;
  readonly onErrorReply: (connection: Connection, errorReply: ErrorReply) => void;
  /** Called for each request that is not internal, so that an idle client polls more often. */
  readonly wake: () => void;
  /** Called when a request succeeds that only a node with a leader could have served. */
  readonly onServed: (connection: Connection) => void;
  /** Returns the error that describes a detected outage, or null if there is none. */
  readonly outage: () => ClientErrorReply | null;
};

/** The time in which ZeroMQ writes `session.close` to the network, before a command exits. */
const QUICK_CLOSE_MS = 10;

/**
 * The entrance to this layer. It takes requests from above, and passes the replies and the other events
 * of the connections to the requests that they concern. lifecycle.ts says what each request then does.
 */
export class Dispatcher {
  /** The operations that are named like reads, but are writes of this cluster's state machine. */
  readonly customWrites = new Set<string>();
  /** The number of requests that have succeeded, without the internal ones. */
  successCount = 0;
  readonly jobContext: JobContext;
  readonly lifecycle: RequestLifecycle;
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #defaults: ClientDefaults;
  readonly #nodes: NodePool;
  readonly #context: DispatcherContext;
  readonly #intake: RequestIntake;
  readonly #pending: PendingRequests;
  #isClosed = false;
  /** Describes the last reply that could not be decoded, which is a likely cause of a timeout. */
  #decodeErrorHint = '';

  constructor(
    platform: Platform,
    settings: ClientSettings,
    nodes: NodePool,
    context: DispatcherContext,
  ) {
    this.#platform = platform;
    this.#settings = settings;
    this.#defaults = { timeoutMs: settings.timeoutMs, customWrites: this.customWrites };
    this.#nodes = nodes;
    this.#context = context;
    this.lifecycle = new RequestLifecycle(platform, settings, nodes, {
      submit: (op, args, options, target) => this.submit(op, args, options, target),
      onSettled: (pending, succeeded) => this.#onSettled(pending, succeeded),
      explainTimeout: (pending) => this.#explainTimeout(pending),
    });
    this.#intake = new RequestIntake(platform.clock, settings, nodes, this.lifecycle);
    this.jobContext = this.#intake.jobContext;
    this.#pending = this.lifecycle.table;
  }

  /** Sends a request and resolves with its reply. With `target`, it is sent once, to that node only. */
  submit(
    op: string,
    callerArgs: Arguments,
    options: SubmitOptions,
    target: Connection | null = null,
  ): Promise<Result> {
    return new Promise((resolve) => {
      const { signal, chain } = options;
      const follows = chain?.lastSeq?.() ?? null;
      // If this write fails below, the next one must not follow its predecessor.
      if (chain) chain.lastSeq = () => null;
      const args = toWireArguments(op, callerArgs, options.builtIn === true);
      if (this.#isClosed) throw clientClosed(op, this.#context.closure);
      if (signal?.aborted) throw clientError(op, 'ABORTED', ABORTED_MESSAGE);
      const spec = createSpec(this.#defaults, op, args, options, target, resolve);
      if (spec.origin !== 'internal') this.#context.wake();
      this.#intake.admit(spec, args, follows);
    });
  }

  get isBusy(): boolean {
    return this.#intake.isBusy;
  }

  /** Returns whether a pending write of this operation may have taken effect. */
  awaitsOutcome(op: string): boolean {
    return this.#pending.all.some(
      (it) => it.spec.op === op && (it.sentOn !== null || isInDoubt(it)),
    );
  }

  get isWaitingForLeader(): boolean {
    return this.lifecycle.isWaitingForLeader;
  }

  /** Returns the connections that have requests in flight. */
  connectionsInUse(): Connection[] {
    return this.#pending.all.flatMap(({ sentOn }) => (sentOn?.up ? sentOn : []));
  }

  /** Returns the pending requests whose last attempt used this connection, without the internal ones. */
  lastSentOn(connection: Connection): ClientRequest[] {
    return this.#pending.all.filter(
      ({ lastAttempt, spec }) =>
        lastAttempt?.connection === connection &&
        lastAttempt.epoch === connection.epoch &&
        spec.origin !== 'internal',
    );
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    if (typeof decoded === 'string') {
      this.#decodeErrorHint = `; a reply from ${connection.endpoint} could not be decoded: ${decoded}`;
      return;
    }
    const { id, reply } = decoded;
    if (id === null && !reply.ok) {
      this.#decodeErrorHint = `; ${connection.endpoint} reported: ${reply.message}`;
      this.#failUnreadable(connection);
    }
    const pending = id === null ? null : this.#pending.find(id);
    // This is a late reply, or a duplicate reply to a request that was resent.
    if (pending === null) return;
    // A later write has been sent since, so only its logged read can answer this get.
    if (findLoggedRead(pending) !== null) return;
    if (pending.spec.origin === 'application' && pending.spec.waitMs === 0)
      this.lifecycle.queue.window.onReply(pending.sentAtMs, connection.lastContactAtMs);
    if (reply.ok && pending.position?.line && isSkippedBehind(reply)) {
      if (pending.sentOn === connection) this.lifecycle.onSkipped(pending);
    } else if (
      reply.ok &&
      reply['skipped'] &&
      pending.sessionFields?.follows &&
      !pending.isChained
    ) {
      if (pending.sentOn === connection) this.lifecycle.onSkippedPermanently(pending);
    } else if (reply.ok) {
      if (pending.quorum !== null && 'term' in reply)
        this.#confirmQuorumRead(pending, reply).catch(this.#platform.onError);
      else {
        if (needsLeader(pending)) this.#context.onServed(connection);
        this.lifecycle.succeed(pending, reply);
      }
    } else if (pending.sentOn === connection) {
      const error = excuseLaggingNode(reply, this.#nodes);
      this.#context.onErrorReply(connection, error);
      this.lifecycle.onErrorReply(pending, connection, error);
    }
  }

  /** Fails the requests whose ID a node could not read. It cannot name them, so this parses them as it does. */
  #failUnreadable(connection: Connection): void {
    for (const [pending] of this.#inFlightOn(connection)) {
      const request = decodeRequest(pending.frame);
      if (isInvalid(request) && request.id === null) this.lifecycle.fail(pending, request.refusal);
    }
  }

  /**
   * Completes a quorum read. The leader of `term` has replied, but the result is only valid if a
   * quorum confirms that no later leader was elected.
   */
  async #confirmQuorumRead(pending: ClientRequest, { term, ...result }: Result): Promise<void> {
    const isConfirmed = await pending.quorum?.confirmsTerm(term);
    if (pending.isSettled) return;
    if (isConfirmed) this.lifecycle.succeed(pending, result);
    else if (pending.attempts === 1 && pending.sentOn !== null) this.lifecycle.resend(pending);
  }

  /** Resends or fails the requests sent in `epoch`, whose replies can no longer arrive. */
  onLost(connection: Connection, epoch: number): void {
    for (const [pending, attempt] of this.#inFlightOn(connection))
      if (attempt.epoch === epoch) this.lifecycle.onConnectionLost(pending, attempt);
  }

  /** Moves queued requests, and in-flight requests that are safe to resend, to another node. */
  onUnresponsive(connection: Connection): void {
    for (const [pending, attempt] of this.#inFlightOn(connection))
      this.lifecycle.onNodeSilent(pending, attempt);
    this.lifecycle.queue.scheduleFlush();
  }

  /** Call it for each status of a node of the client's cluster. */
  onStatus({ keyOrder }: Status): void {
    if (this.lifecycle.order.support === 'unknown' && isVersionSupported(this.#nodes))
      this.lifecycle.setOrderSupport(keyOrder ? 'full' : 'none');
  }

  /** Resends the requests that `connection` may be holding for a former leader, where it is safe. */
  resendStalled(connection: Connection): void {
    for (const [pending] of this.#inFlightOn(connection)) {
      // A snapshot or a defragmentation needs no leader, and can take long.
      const isStalled = findOperation(pending.spec.op, true)?.kind !== 'snapshot';
      if (isStalled && isSafeToResend(pending)) this.lifecycle.resend(pending);
    }
  }

  /** Yields the requests that wait for a reply on this connection, oldest first. */
  *#inFlightOn(connection: Connection): Generator<readonly [ClientRequest, Attempt]> {
    for (const pending of this.#pending.all) {
      const { state } = pending;
      if (state.name === 'sent' && state.connection === connection) yield [pending, state];
    }
  }

  /**
   * Fails requests early when the cluster has lost its quorum. Requests with an explicit timeout
   * keep waiting, as do those that may have taken effect.
   */
  onOutage(errorReply: ClientErrorReply): void {
    for (const pending of this.#pending.all) {
      const isOutcomeUnknown = pending.sentOn !== null || isInDoubt(pending);
      if (!pending.spec.hasExplicitTimeout && !isOutcomeUnknown)
        this.lifecycle.fail(pending, errorReply);
    }
  }

  /** Rejects all pending and future requests, and then closes the session. */
  close(): Promise<void> {
    const message = describeClosed(
      this.#context.closure,
      'the client was closed before the reply arrived',
    );
    for (const pending of this.#pending.all) this.lifecycle.cancel(pending, 'CLOSED', message);
    const sessionClosed = this.lifecycle.session.close(this.#nodes.choose() !== null);
    this.#isClosed = true;
    if (this.#settings.closesQuickly) this.lifecycle.queue.flushNow();
    const { clock } = this.#platform;
    const closed = this.#settings.closesQuickly
      ? waitAtMost(clock, QUICK_CLOSE_MS, sessionClosed)
      : sessionClosed;
    return closed.finally(() => this.#pending.close());
  }

  #onSettled(pending: ClientRequest, succeeded: boolean): void {
    const { origin, target } = pending.spec;
    this.#intake.onSettled(pending);
    // A request for a specific node needs no leader, so its success says nothing about one.
    if (succeeded && origin !== 'internal' && target === null) this.successCount += 1;
  }

  #explainTimeout(pending: ClientRequest): ClientErrorReply {
    const hint = this.#decodeErrorHint;
    if (pending.sentOn !== null) return createNoReplyError(pending, pending.sentOn, hint);
    const versionError = explainVersionWait(pending, this.#nodes);
    if (versionError !== null) return this.#context.outage() ?? versionError;
    const explain = (): ClientErrorReply =>
      explainUnsent(pending, this.#nodes, this.lifecycle.session.isOpening);
    return createDeadlineError(pending, explain, this.#context.outage(), hint);
  }
}

/**
 * Returns the arguments as they are sent. They share one map with the fields of the request, so a
 * name such as `op` or `id` would change the request instead of reaching the operation.
 * @throws {RaftmqError} With code `BAD_REQUEST` if an argument has a reserved name.
 */
function toWireArguments(op: string, args: Arguments, isBuiltIn: boolean): Arguments {
  if (typeof op !== 'string')
    throw clientError('request', 'BAD_REQUEST', `the operation must be a string, not ${typeof op}`);
  if (typeof args !== 'object' || args === null || args instanceof Map || Array.isArray(args))
    throw clientError(op, 'BAD_REQUEST', 'the arguments must be an object with named fields');
  const mayCollide = 'op' in args || 'id' in args || 'timeout' in args || 'session' in args;
  return mayCollide ? resolveCollisions(op, args, isBuiltIn) : args;
}

function resolveCollisions(name: string, args: Arguments, isBuiltIn: boolean): Arguments {
  const { op, id, timeout, ...rest } = args;
  const kind = findOperation(name, isBuiltIn)?.kind;
  const reject = (field: string, meaning: string, advice = ''): never => {
    const message = `the argument name ${field} is reserved for ${meaning}; rename the argument${advice}`;
    throw clientError(name, 'BAD_REQUEST', message);
  };
  if (op !== undefined && (op !== name || kind === undefined)) reject('op', 'the operation');
  if (id !== undefined) reject('id', 'the request ID');
  // No built-in operation has such an argument, so there the caller means the request field.
  if (kind === undefined && timeout !== undefined)
    reject('timeout', 'the request timeout', ', or pass { timeoutMs } as an option');
  if (kind === undefined && rest['session'] != null && rest['seq'] == null)
    reject('session', 'the client session', ', or pass seq with it');
  return { ...(timeout != null && { timeout }), ...rest };
}
