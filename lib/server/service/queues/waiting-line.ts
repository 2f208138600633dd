import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { Request } from '../../../protocol/client/request.ts';
import type { Index, Millis } from '../../../raft/types.ts';
import type { QueueHooks } from '../../../storage/queue-hooks.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { Requester } from '../requests/reply-buffer.ts';

/** A `queue.take` that may wait for a job. */
export type WaitingTake = {
  readonly requester: Requester;
  /** Identifies the connection of the requester. */
  readonly route: string;
  request: Request;
  readonly command: ParsedOperation<'queue.take'>;
  /** The end of the wait. */
  until: Millis;
  /** The number of jobs that the take is expected to get, once it is woken. */
  share: number;
  cancelTimer: (() => void) | null;
};

const NO_LEASES: ReadonlySet<number> = new Set();

/** The takes that wait for one queue on this node. It decides which of them to wake. */
export class WaitingLine {
  readonly queue: string;
  /** In the order of arrival. */
  readonly parked = new Set<WaitingTake>();
  /** The woken takes whose results are not known yet. */
  readonly woken = new Map<PendingRequest, WaitingTake>();
  /** The log index of the last take that was woken. The local counts are too high before it. */
  settledAt: Index = 0;
  /**
   * Whether a take cannot have a ready job because of the jobs that its lease holds. Those may belong to
   * another queue, so it can become eligible without any change to this one.
   */
  isBlocked = false;

  constructor(queue: string) {
    this.queue = queue;
  }

  /** Adds a new take to `woken` if it overtakes no other, and an ordinary job is left for it. */
  admit(queues: QueueHooks, take: WaitingTake, pending: PendingRequest): boolean {
    if (this.parked.size > 0) return false;
    let { ready, isolated } = queues.countReady(this.queue);
    for (const { share } of this.woken.values()) ready -= share;
    if (ready <= 0 || isolated > 0) return false;
    take.share = Math.min(take.command.limit, ready);
    this.woken.set(pending, take);
    return true;
  }

  /**
   * Returns only as many takes as there are jobs for.
   *
   * @param incoming The number of jobs in the publishes that are being proposed ahead of the takes.
   * @param leases The leases whose takes may have become repeats, which need no ready job.
   */
  select(queues: QueueHooks, incoming = 0, leases = NO_LEASES): readonly WaitingTake[] {
    const selected: WaitingTake[] = [];
    let { ready, isolated } = queues.countReady(this.queue);
    for (const { share } of this.woken.values()) ready -= share;
    isolated = Math.max(0, Math.min(isolated, ready));
    let ordinary = Math.max(0, ready - isolated);
    let expected = incoming;
    let hasSkipped = false;
    for (const take of this.parked) {
      const hasJobs = ordinary + isolated + expected > 0;
      if (!hasJobs && leases.size === 0) break;
      if (!hasJobs && !leases.has(take.command.lease)) continue;
      const preview = queues.previewTake(take.command);
      const ownIsolated = preview === 'any' || preview === 'isolated' ? Math.min(1, isolated) : 0;
      const isOpen = preview === 'any' || preview === 'ordinary';
      const room = isOpen ? take.command.limit - ownIsolated : 0;
      const ownOrdinary = Math.min(room, ordinary);
      const ownExpected = Math.min(room - ownOrdinary, expected);
      // A publish may be applied a turn before the take that it woke, and must not wake another then.
      take.share = ownIsolated + ownOrdinary + ownExpected;
      if (take.share === 0 && preview !== 'decided') {
        hasSkipped = true;
        continue;
      }
      isolated -= ownIsolated;
      ordinary -= ownOrdinary;
      expected -= ownExpected;
      selected.push(take);
    }
    this.isBlocked = hasSkipped && ordinary + isolated > 0;
    return selected;
  }
}
