import { parseMembershipChanges } from '../../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { Millis } from '../../raft/types.ts';
import type { OutputSummary } from '../output-summary.ts';
import { buildMembersReply } from './local-queries.ts';
import type { PendingRequest } from './pending.ts';
import type { RequestContext } from './responder.ts';

/** The token of a transfer that nobody waits for, because the node itself wants it: it leaves. */
const SHUTDOWN_TRANSFER_ID = 0;

/**
 * What operators ask for: another leader, other members, a snapshot. Members are changed one change at a time: a
 * second one that a client asks for meanwhile is refused. What the cluster changes by itself (it promotes who has
 * caught up, writes down who has moved, opens a term) takes a moment, and is waited for.
 */
export class AdminRequests {
  readonly #context: RequestContext;
  /** Changes of members that the core has. */
  readonly #submittedChanges = new Set<number>();
  /** Those that it was too early for. */
  readonly #deferredChanges: PendingRequest[] = [];
  /** Whether the office is being handed over because this node leaves. */
  isTransferring = false;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Has the core do it: this node leads. */
  submit({ internalId: requestId, request, kind }: PendingRequest): void {
    if (kind === 'transfer') {
      const to = (request as Request).args.get('to');
      this.#context.submit({
        kind: 'TransferRequested',
        requestId,
        to: (to && readUint(to)) ?? null,
      });
      return;
    }
    const changes = parseMembershipChanges(request as Request);
    if (changes === null || 'ok' in changes) return;
    this.#submittedChanges.add(requestId);
    this.#context.submit({ kind: 'ReconfigureRequested', requestId, changes });
  }

  /** A client wants a snapshot of this very node, whether it leads or not. */
  takeSnapshot(pending: PendingRequest): void {
    const { responder, replies, snapshotter } = this.#context;
    const done = (snapshot: Snapshot | null): void => {
      const reply = snapshot && { ok: true as const, index: snapshot.index, bytes: snapshot.bytes };
      responder.reply(pending, reply ?? NO_SNAPSHOT);
      replies.flush();
    };
    // an error ends the node, and is told by that
    if (snapshotter) snapshotter.take().then(done, () => undefined);
    else responder.reply(pending, SNAPSHOTS_UNSUPPORTED);
  }

  transferForShutdown(): void {
    this.isTransferring = true;
    this.#context.submit({ kind: 'TransferRequested', requestId: SHUTDOWN_TRANSFER_ID, to: null });
  }

  onOutput({ reconfigured, transferred, status }: OutputSummary): void {
    for (const { requestId } of reconfigured) {
      if (this.#submittedChanges.delete(requestId))
        this.#settle(requestId, { ok: true, ...buildMembersReply(status) });
    }
    for (const { requestIds, leader, term } of transferred) {
      for (const token of requestIds) {
        if (token === SHUTDOWN_TRANSFER_ID) this.isTransferring = false;
        else this.#settle(token, { ok: true, leader, term });
      }
    }
  }

  /** The core has refused what goes by `token`. @returns true if it is asked once more before that is told. */
  deferIfBlocked(token: number, { reason }: RejectedRequests): boolean {
    if (token === SHUTDOWN_TRANSFER_ID) this.isTransferring = false;
    const isBlocked = this.#submittedChanges.delete(token) && reason === 'ConfigInProgress';
    const pending = this.#context.pending.find(token);
    if (!isBlocked || !pending || this.#submittedChanges.size > 0) return false;
    this.#deferredChanges.push(pending);
    return true;
  }

  /** Asks once more for what was held up; refuses those whose time is up. */
  onTick(now: Millis): void {
    for (const pending of this.#deferredChanges.splice(0)) {
      if (pending.remaining > 0 && pending.deadline > now) this.submit(pending);
      else this.#context.responder.reply(pending, CHANGE_TIMED_OUT);
    }
  }

  /** This node leads no more: whoever does may go on with a change that was under way. */
  failSubmitted(error: ErrorReply): void {
    for (const token of this.#submittedChanges) this.#settle(token, error);
    this.#submittedChanges.clear();
  }

  #settle(token: number, reply: Reply | ErrorReply): void {
    const pending = this.#context.pending.find(token);
    if (pending) this.#context.responder.reply(pending, reply);
  }
}

const CHANGE_TIMED_OUT = errorReply('CONFIG_IN_PROGRESS', 'other changes took all the time');
const SNAPSHOTS_UNSUPPORTED = errorReply(
  'BAD_REQUEST',
  'the state machine of this node cannot be copied, so there are no snapshots of it',
);
const NO_SNAPSHOT = errorReply(
  'NOT_READY',
  'no snapshot was taken: nothing is applied yet, or the disk is full (the log of the node says so)',
);
