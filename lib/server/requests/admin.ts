import { parseMembershipChanges } from '../../protocol/client/command.ts';
import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { Index, Member, Millis } from '../../raft/types.ts';
import { OWN_TRANSFER_ID } from '../context.ts';
import { isSameEndpoints } from '../peers/address-book.ts';
import type { OutputSummary } from '../turns/output-summary.ts';
import { buildMembersReply } from './local-queries.ts';
import type { AnyReply, PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** Longer than a healthy follower lags, and than a client pauses between its attempts. */
const CATCH_UP_WAIT_MS = 1000;

/**
 * Handles administrative requests: leadership transfers and membership changes.
 *
 * Only one membership change runs at a time, and a second one from a client is rejected. A request
 * that is blocked only by the cluster's own brief work (promoting a learner, updating an address,
 * or committing the first entry of a term) is deferred and retried. So is one whose new quorum has
 * yet to store the committed entries.
 */
export class AdminRequests {
  readonly #context: RequestContext;
  /** The IDs of the membership changes that have been submitted to the core. */
  readonly #submittedChanges = new Set<number>();
  /** Membership changes that are waiting for a change that the leader started, or for a follower. */
  readonly #deferredChanges: PendingRequest[] = [];
  readonly #catchUpWait = new CatchUpWait();
  /** True while this node is transferring leadership in order to shut down. */
  isTransferring = false;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Submits a transfer or a membership change to the core. This node must be the leader. */
  submit({ internalId: requestId, request, kind }: PendingRequest): void {
    if (kind === 'transfer') {
      const arg = (request as Request).args.get('to');
      const to = (arg && readUint(arg)) ?? null;
      return this.#context.submit({ kind: 'TransferRequested', requestId, to });
    }
    const changes = parseMembershipChanges(request as Request);
    if (changes === null || 'ok' in changes) return;
    const full = changes.find((change) => {
      return change.kind === 'promote' && this.#context.spaceManager?.isFullLearner(change.id);
    });
    if (full) return this.#settle(requestId, LEARNER_FULL);
    for (const change of changes) {
      const error = change.kind === 'update' && this.#checkUpdate(change.member);
      if (error) return this.#settle(requestId, error);
    }
    this.#submittedChanges.add(requestId);
    const { clock, getStatus } = this.#context;
    const minIndex = this.#catchUpWait.startAttempt(getStatus()?.commit ?? 0, clock.now());
    this.#context.submit({ kind: 'ReconfigureRequested', requestId, changes, minIndex });
  }

  /** A running member keeps listening where it is, so a new address would only cut its links. */
  #checkUpdate(wanted: Member): ErrorReply | null {
    const { identity, connectedPeers, peerStatus, getStatus } = this.#context;
    const member = getStatus()?.configuration.members.find(({ id }) => id === wanted.id);
    // A member without an incarnation has never been heard from, and its address may be mistyped.
    if (!member?.incarnation || isSameEndpoints(member, wanted)) return null;
    const { id, peer } = member;
    const isReachable = connectedPeers.has(id) && !peerStatus?.current.silent.includes(id);
    if (id !== identity.node && !isReachable) return null;
    return errorReply(
      'BAD_REQUEST',
      `cannot change the addresses of node ${id}, because it is running at ${peer}; restart it ` +
        'with the new addresses, which it then reports by itself',
    );
  }

  transferForShutdown(): void {
    this.isTransferring = true;
    this.#context.submit({ kind: 'TransferRequested', requestId: OWN_TRANSFER_ID, to: null });
  }

  onOutput({ reconfigured, transferred, status }: OutputSummary): void {
    for (const { requestId } of reconfigured) {
      if (this.#submittedChanges.delete(requestId)) {
        this.#catchUpWait.reset();
        this.#settle(requestId, { ok: true, ...buildMembersReply(status) });
      }
    }
    for (const { requestIds, leader, term } of transferred) {
      for (const requestId of requestIds) {
        if (requestId === OWN_TRANSFER_ID) this.isTransferring = false;
        else this.#settle(requestId, { ok: true, leader, term });
      }
    }
  }

  /** Handles a rejection from the core. Returns true if the request will be retried instead. */
  deferIfBlocked(requestId: number, { reason }: RejectedRequests): boolean {
    if (requestId === OWN_TRANSFER_ID) this.isTransferring = false;
    const isChange = this.#submittedChanges.delete(requestId);
    const pending = this.#context.pending.find(requestId);
    if (!isChange || !pending || this.#submittedChanges.size > 0) return false;
    const isBlocked =
      reason === 'QuorumBehind'
        ? this.#catchUpWait.onRejected(this.#context.clock.now())
        : reason === 'ConfigInProgress';
    if (!isBlocked) return false;
    this.#deferredChanges.push(pending);
    return true;
  }

  /** Resubmits deferred changes, and rejects those whose deadline has passed. */
  onTick(now: Millis): void {
    // The last node of a cluster to stop has no successor to wait for.
    if (this.#context.connectedPeers.size === 0) this.isTransferring = false;
    for (const pending of this.#deferredChanges.splice(0)) {
      if (pending.remaining > 0 && pending.deadline > now) this.submit(pending);
      else this.#context.responder.reply(pending, CHANGE_TIMED_OUT);
    }
  }

  /**
   * Fails the submitted changes after leadership is lost. The next leader may still finish them.
   */
  failSubmitted(error: ErrorReply): void {
    for (const requestId of this.#submittedChanges) this.#settle(requestId, error);
    this.#submittedChanges.clear();
  }

  #settle(requestId: number, reply: AnyReply): void {
    const pending = this.#context.pending.find(requestId);
    if (pending) this.#context.responder.reply(pending, reply);
  }
}

const CHANGE_TIMED_OUT = errorReply(
  'CONFIG_IN_PROGRESS',
  'the membership change timed out waiting for other changes to finish or for a follower; retry it',
);
const LEARNER_FULL = errorReply(
  'NOT_READY',
  'cannot promote a learner whose disk is full; free up space on that disk, and retry',
);

/**
 * Remembers the entry that a new quorum must store before a membership change starts. That entry stays
 * the same while the change is retried, because a distant follower never reaches a moving commit index.
 */
export class CatchUpWait {
  #index: Index = 0;
  #startedAt: Millis = 0;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;

  /** Returns the index that the next attempt requires. */
  startAttempt(commit: Index, now: Millis): Index {
    if (now - this.#rejectedAt > CATCH_UP_WAIT_MS) [this.#index, this.#startedAt] = [commit, now];
    return this.#index;
  }

  /**
   * Returns whether the request should wait. Later attempts fail at once, so that the client reports
   * the reason instead of a timeout.
   */
  onRejected(now: Millis): boolean {
    this.#rejectedAt = now;
    return now - this.#startedAt < CATCH_UP_WAIT_MS;
  }

  reset(): void {
    this.#rejectedAt = Number.NEGATIVE_INFINITY;
  }
}
