import type { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { FastGetResult, FastReplyWriter } from '../../protocol/client/fast-reply.ts';
import { MULTI_FRAME_BYTES_MAX } from '../../protocol/client/multi-request.ts';
import {
  type ErrorReply,
  encodeReply,
  errorReply,
  peekReply,
  type Reply,
} from '../../protocol/client/request.ts';
import type { ForwardReply } from '../../protocol/peer/envelope.ts';
import type { Input } from '../../raft/input.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { FastPath } from '../../storage/state-machine-hooks.ts';
import { describeException } from '../../util/describe-exception.ts';
import { StorageError } from '../../util/errors.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ChannelSend } from '../channels/messages.ts';
import type { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';
import type { SnapshotService } from '../snapshots/manager.ts';
import type { SpaceManager } from '../space/manager.ts';
import { metricName } from './built-in.ts';
import { InvalidReplyError } from './check-reply.ts';
import { RESULT_DISCARDED, UNREAD_REPLIES } from './errors.ts';
import type { PendingRequest, PendingTable } from './pending.ts';
import type { ReplyBuffer, Requester } from './reply-buffer.ts';

/** The dependencies that the components of the request handler share. */
export type RequestContext = ServiceContext & {
  readonly pending: PendingTable;
  readonly responder: RequestResponder;
  readonly replies: ReplyBuffer;
  readonly exceptions: RequestExceptions;
  readonly connectedPeers: ReadonlySet<NodeId>;
  /** Passes an input to the Raft core. */
  readonly submit: (input: Input) => void;
  /** Passes the messages of a channel to the event port. */
  readonly publish: (send: ChannelSend) => void;
  /** Stops the node, for a failure in work that was deferred. */
  readonly fail: (reason: unknown) => void;
  /** Returns a timer that runs `task` through `runOrFail`, and that stops with the node. */
  readonly createTimer: (task: () => void) => Timer;
  /** Null if the state machine does not support snapshots. */
  readonly snapshotter: SnapshotService | null;
  /** Omitted if the node does not watch its disk space. */
  readonly spaceManager?: SpaceManager | undefined;
  /** Returns the latest Raft status, or null before the first turn. */
  readonly getStatus: () => RaftStatus | null;
};

type ResponderContext = ServiceContext & Pick<RequestContext, 'pending' | 'replies' | 'exceptions'>;

const OK: Reply = { ok: true };
/** Fast-path replies are flushed at about this size, to stay within the frame size limit. */
const FLUSH_THRESHOLD_BYTES = MULTI_FRAME_BYTES_MAX / 2;

/** A slow consumer still gets results of up to this size, since an error is not much smaller. */
const SMALL_REPLY_BYTES = 1024;

/** Replies to pending requests, each at most once. The first reply to a request wins. */
export class RequestResponder {
  readonly #context: ResponderContext;
  // `#pending` and `#replies` are used for every request, and reading them through the context is
  // measurably slower.
  readonly #pending: PendingTable;
  readonly #replies: ReplyBuffer;
  readonly #fastReplies = new FastReplyWriter();
  readonly #getResult = new FastGetResult();
  /** The number of replies in `#fastReplies`. */
  #fastReplyCount = 0;

  constructor(context: ResponderContext) {
    this.#context = context;
    this.#pending = context.pending;
    this.#replies = context.replies;
  }

  /**
   * Sends the same reply to each unanswered request at positions `from` (inclusive) to `to`
   * (exclusive). Returns the number of bytes encoded.
   */
  reply(pending: PendingRequest, reply: Reply | ErrorReply, from = 0, to = pending.count): number {
    let { remaining } = pending;
    let bytes = 0;
    for (let position = from; position < to; position += 1) {
      const id = pending.idAt(position);
      if (id === null) continue;
      // Encoding comes first: if it throws, the request is still open for an error reply.
      const frame = encodeReply(id, reply);
      if (reply.ok && this.#rejectIfSlow(pending, position, frame.length)) {
        remaining -= 1;
        continue;
      }
      bytes += frame.length;
      this.#replies.addEncoded(pending.requester, frame, 1, position);
      this.#pending.markReplied(pending, position);
    }
    this.#recordMetrics(pending, reply, remaining - pending.remaining);
    return bytes;
  }

  /** Replies to `count` applied puts of a fast-path batch, starting at `position` and `rev`. */
  replyToPuts(pending: PendingRequest, position: number, count: number, rev: number): void {
    const { remaining } = pending;
    for (let i = 0; i < count; i += 1) {
      const id = pending.idAt(position + i);
      if (id === null) continue;
      this.#fastReplies.writePut(id as number, rev + i, pending.index + position + i);
      this.#finishFastReply(pending, position + i);
    }
    this.#flushFastReplies(pending.requester);
    this.#recordMetrics(pending, OK, remaining - pending.remaining);
  }

  /**
   * Serves the gets of a fast-path batch until the replies reach `bytesMax`. Returns their size.
   */
  replyToGets(
    pending: PendingRequest,
    batch: FastPathBatch,
    fastPath: FastPath,
    bytesMax: number,
  ): number {
    const { count } = pending;
    let served = 0;
    let bytes = 0;
    for (let position = 0; position < count && bytes < bytesMax; position += 1) {
      const id = pending.idAt(position);
      if (id === null) continue;
      const sizeBefore = this.#fastReplies.size;
      try {
        if (fastPath.find(batch.key(position), this.#getResult)) {
          const valueBytes = this.#getResult.bytes.length - this.#getResult.valueStart;
          // The caller may then reject the other gets without reading their values.
          if (this.#rejectIfSlow(pending, position, valueBytes)) break;
          this.#fastReplies.writeFound(id as number, this.#getResult, fastPath.rev);
        } else this.#fastReplies.writeNotFound(id as number, fastPath.rev);
      } catch (error) {
        bytes += this.reply(
          pending,
          this.#context.exceptions.report(error, 'get'),
          position,
          position + 1,
        );
        continue;
      }
      bytes += this.#fastReplies.size - sizeBefore;
      served += 1;
      this.#finishFastReply(pending, position);
    }
    this.#flushFastReplies(pending.requester);
    this.#recordMetrics(pending, OK, served);
    return bytes;
  }

  /** Relays the leader's replies to forwarded requests. */
  onForwardReply(from: NodeId, { items: replies }: ForwardReply): void {
    for (const { internalId, frame } of replies) {
      const pending = this.#pending.find(internalId);
      // The request may already have timed out.
      if (pending?.forwardedTo !== from) continue;
      const position = internalId - pending.internalId;
      if (pending.idAt(position) === null || this.#rejectIfSlow(pending, position, frame.length))
        continue;
      this.#pending.markReplied(pending, position);
      if (this.#context.serviceMetrics) this.#recordMetrics(pending, peekReply(frame), 1);
      this.#replies.addEncoded(pending.requester, frame);
    }
  }

  /**
   * Sends an error instead of a large result, and returns true, if the requester has too much unread.
   * Admission cannot prevent that, because a small request such as a `txn` can have a large result.
   */
  #rejectIfSlow(pending: PendingRequest, position: number, bytes: number): boolean {
    if (bytes <= SMALL_REPLY_BYTES || !this.#replies.isSlowConsumer(pending.requester, bytes))
      return false;
    const error = pending.kind === 'read' ? UNREAD_REPLIES : RESULT_DISCARDED;
    this.reply(pending, error, position, position + 1);
    return true;
  }

  /**
   * Completes a request whose reply is in `#fastReplies`. Replies share a frame only if the client
   * has sent a multi-request frame. A `ForwardReply` carries each reply as a separate item.
   */
  #finishFastReply(pending: PendingRequest, position: number): void {
    const { requester } = pending;
    this.#pending.markReplied(pending, position);
    this.#fastReplyCount += 1;
    const sharesFrame = requester.kind === 'client' && requester.isMultiRequest;
    if (!sharesFrame || this.#fastReplies.size >= FLUSH_THRESHOLD_BYTES) {
      this.#flushFastReplies(requester, position);
    }
  }

  /** Moves the contents of `#fastReplies` to the reply buffer. */
  #flushFastReplies(requester: Requester, position = 0): void {
    if (this.#fastReplyCount === 0) return;
    this.#replies.addEncoded(requester, this.#fastReplies.flush(), this.#fastReplyCount, position);
    this.#fastReplyCount = 0;
  }

  /** Counts each request once, on the node that received it from the client. */
  #recordMetrics(
    { requester, request, receivedAt }: PendingRequest,
    reply: Reply | ErrorReply,
    count: number,
  ): void {
    if (requester.kind !== 'client' || count === 0) return;
    const { serviceMetrics, clock, stateMachine } = this.#context;
    const op = metricName(stateMachine, request.op);
    serviceMetrics?.requests.recordReply(op, reply, clock.now() - receivedAt, count);
  }
}

/**
 * Turns an exception in the handling of one request into an error reply, so that a bug in a parser
 * or in a custom state machine does not let a client stop the node.
 *
 * An exception while an entry is applied is not handled here, because skipping the entry would make
 * replicas diverge.
 */
export class RequestExceptions {
  readonly #logger: Logger;
  readonly #metrics: ServiceContext['serviceMetrics'];
  readonly #reply: ErrorReply;

  constructor(context: Pick<ServiceContext, 'logger' | 'clock' | 'serviceMetrics' | 'identity'>) {
    // Clients control the operation name and parts of the error message, so all log lines share one
    // rate limit.
    this.#logger = rateLimited(context.logger, { by: [], burst: 5, now: context.clock.now });
    this.#metrics = context.serviceMetrics;
    this.#reply = errorReply(
      'INTERNAL_ERROR',
      `the request caused an internal error on node ${context.identity.node} and had no effect; ` +
        "look for request.failed in that node's log",
    );
  }

  /**
   * Logs and counts `error`, and returns the reply for a request that has had no effect: a read, or
   * a write that has not been proposed.
   *
   * @param op the operation, or null if the request could not be parsed.
   * @throws {StorageError} if `error` is one. A node with a failed disk or database must stop.
   */
  report(error: unknown, op: string | null): ErrorReply {
    if (error instanceof StorageError) throw error;
    this.#logger.error('request.failed', { op, ...describeException(error) });
    this.#metrics?.requests.countException();
    return error instanceof InvalidReplyError
      ? errorReply('INTERNAL_ERROR', `the reply to ${op} cannot be sent: ${error.message}`)
      : this.#reply;
  }

  /** Like `report`, for a write that was applied but whose reply cannot be sent. */
  reportUnsendable(error: unknown, op: string): ErrorReply {
    const { reason } = describeException(error);
    this.#logger.error('reply.invalid', { op, reason });
    this.#metrics?.requests.countException();
    return errorReply('FAILED', `${op} was applied, but its reply cannot be sent: ${reason}`);
  }
}

/** Runs the work of a timer and sends its replies. No stage of the pipeline surrounds it, so it stops the node itself if that fails. */
export function runOrFail({ replies, fail }: RequestContext, task: () => void): void {
  try {
    task();
    replies.flush();
  } catch (error) {
    fail(error);
  }
}
