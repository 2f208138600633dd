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
import type { Decided } from '../output-summary.ts';
import { membersOf } from './local-queries.ts';
import type { Pending } from './pending.ts';
import type { DeskWorld } from './responder.ts';

/** The token of a transfer that nobody waits for, because the node itself wants it: it leaves. */
const OWN_TOKEN = 0;

/**
 * What operators ask for: another leader, other members, a snapshot. Members are changed one change at a time: a
 * second one that a client asks for meanwhile is refused. What the cluster changes by itself (it promotes who has
 * caught up, writes down who has moved, opens a term) takes a moment, and is waited for.
 */
export class Administration {
  readonly #world: DeskWorld;
  /** Changes of members that the core has. */
  readonly #asked = new Set<number>();
  /** Those that it was too early for. */
  readonly #held: Pending[] = [];
  /** Whether the office is being handed over because this node leaves. */
  isHandingOver = false;

  constructor(world: DeskWorld) {
    this.#world = world;
  }

  /** Has the core do it: this node leads. */
  ask({ token: requestId, asked, kind }: Pending): void {
    if (kind === 'transfer') {
      const to = (asked as Request).args.get('to');
      this.#world.submit({
        kind: 'TransferRequested',
        requestId,
        to: (to && readUint(to)) ?? null,
      });
      return;
    }
    const changes = parseMembershipChanges(asked as Request);
    if (changes === null || 'ok' in changes) return;
    this.#asked.add(requestId);
    this.#world.submit({ kind: 'ReconfigureRequested', requestId, changes });
  }

  /** A client wants a snapshot of this very node, whether it leads or not. */
  takeSnapshot(pending: Pending): void {
    const { answers, replies, snapshotter } = this.#world;
    const done = (taken: Snapshot | null): void => {
      const reply = taken && { ok: true as const, index: taken.index, bytes: taken.bytes };
      answers.give(pending, reply ?? NOTHING_TAKEN);
      replies.flush();
    };
    // an error ends the node, and is told by that
    if (snapshotter) snapshotter.take().then(done, () => undefined);
    else answers.give(pending, NEVER_TAKEN);
  }

  handOver(): void {
    this.isHandingOver = true;
    this.#world.submit({ kind: 'TransferRequested', requestId: OWN_TOKEN, to: null });
  }

  onDecided({ reconfigured, transferred, status }: Decided): void {
    for (const { requestId } of reconfigured) {
      if (this.#asked.delete(requestId))
        this.#settle(requestId, { ok: true, ...membersOf(status) });
    }
    for (const { requestIds, leader, term } of transferred) {
      for (const token of requestIds) {
        if (token === OWN_TOKEN) this.isHandingOver = false;
        else this.#settle(token, { ok: true, leader, term });
      }
    }
  }

  /** The core has refused what goes by `token`. @returns true if it is asked once more before that is told. */
  holds(token: number, { reason }: RejectedRequests): boolean {
    if (token === OWN_TOKEN) this.isHandingOver = false;
    const isTooEarly = this.#asked.delete(token) && reason === 'ConfigInProgress';
    const pending = this.#world.pending.find(token);
    if (!isTooEarly || !pending || this.#asked.size > 0) return false;
    this.#held.push(pending);
    return true;
  }

  /** Asks once more for what was held up; refuses those whose time is up. */
  onTime(now: Millis): void {
    for (const pending of this.#held.splice(0)) {
      if (pending.left > 0 && pending.deadline > now) this.ask(pending);
      else this.#world.answers.give(pending, TOO_LONG);
    }
  }

  /** This node leads no more: whoever does may go on with a change that was under way. */
  lose(lost: ErrorReply): void {
    for (const token of this.#asked) this.#settle(token, lost);
    this.#asked.clear();
  }

  #settle(token: number, reply: Reply | ErrorReply): void {
    const pending = this.#world.pending.find(token);
    if (pending) this.#world.answers.give(pending, reply);
  }
}

const TOO_LONG = errorReply('CONFIG_IN_PROGRESS', 'other changes took all the time');
const NEVER_TAKEN = errorReply(
  'BAD_REQUEST',
  'the state machine of this node cannot be copied, so there are no snapshots of it',
);
const NOTHING_TAKEN = errorReply(
  'NOT_READY',
  'no snapshot was taken: nothing is applied yet, or the disk is full (the log of the node says so)',
);
