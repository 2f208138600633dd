import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Index, Millis } from '../../raft/types.ts';
import type { QueueHooks } from '../../storage/queue-hooks.ts';
import type { PendingRequest } from '../requests/pending.ts';
import { canWaitOnLeader, countWakeable, findWakeDelay } from './limited-takes.ts';
import type { ParkedRequest } from './table.ts';

/** A `queue.take` that may wait for a job. */
export type WaitingTake = ParkedRequest & {
  readonly command: ParsedOperation<'queue.take'>;
  /** The number of jobs that the take is expected to get, once it is woken. */
  share: number;
  /** Orders the takes of a queue with a limit (tickets.ts). It is 0 for other queues. */
  ticket: number;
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
  /** The time from the last `select` until a rate limit may allow more takes, or 0. */
  wakeDelayMs: Millis = 0;

  constructor(queue: string) {
    this.queue = queue;
  }

  /** Adds a new take to `woken` if it overtakes no other, and an ordinary job is left for it without a limit. */
  admit(queues: QueueHooks, take: WaitingTake, pending: PendingRequest): boolean {
    if (this.parked.size > 0 || queues.findAllowance(this.queue) !== null) return false;
    let { ready, isolated } = queues.countReady(this.queue);
    for (const { share } of this.woken.values()) ready -= share;
    if (ready <= 0 || isolated > 0) return false;
    take.share = Math.min(take.command.limit, ready);
    this.woken.set(pending, take);
    return true;
  }

  /**
   * Returns only as many takes as there are jobs for, within the limits of the queue.
   *
   * @param incoming The number of jobs that the requests which are proposed ahead of the takes will make ready.
   * @param leases The leases whose takes may have become repeats, which need no ready job.
   */
  select(
    queues: QueueHooks,
    isLeader: boolean,
    incoming = 0,
    leases = NO_LEASES,
  ): readonly WaitingTake[] {
    const selected: WaitingTake[] = [];
    let { ready, isolated } = queues.countReady(this.queue);
    const allowance = queues.findAllowance(this.queue);
    let allowed = countWakeable(allowance, isLeader);
    this.wakeDelayMs = ready > 0 ? findWakeDelay(allowance) : 0;
    for (const { share } of this.woken.values()) {
      ready -= share;
      allowed -= share;
    }
    allowed = Math.max(0, allowed);
    isolated = Math.max(0, Math.min(isolated, ready));
    let ordinary = Math.max(0, ready - isolated);
    let expected = incoming;
    let hasSkipped = false;
    const usesTickets = allowance !== null && allowed > 0 && ready + expected > 0;
    for (const take of usesTickets ? [...this.parked].sort(byTicket) : this.parked) {
      const hasJobs = allowed > 0 && ordinary + isolated + expected > 0;
      if (!hasJobs && leases.size === 0) break;
      if (!hasJobs && !leases.has(take.command.lease)) continue;
      const preview = queues.previewTake(take.command);
      const mustStay = allowance?.jobs === 0 && !canWaitOnLeader(take.request);
      const limit = mustStay ? 0 : Math.min(take.command.limit, allowed);
      const ownIsolated =
        preview === 'any' || preview === 'isolated' ? Math.min(1, isolated, limit) : 0;
      const isOpen = preview === 'any' || preview === 'ordinary';
      const room = isOpen ? limit - ownIsolated : 0;
      const ownOrdinary = Math.min(room, ordinary);
      const ownExpected = Math.min(room - ownOrdinary, expected);
      // A publish may be applied a turn before the take that it woke, and must not wake another then.
      take.share = ownIsolated + ownOrdinary + ownExpected;
      if (take.share === 0 && preview !== 'decided') {
        hasSkipped ||= limit > 0;
        continue;
      }
      isolated -= ownIsolated;
      ordinary -= ownOrdinary;
      expected -= ownExpected;
      allowed -= take.share;
      selected.push(take);
    }
    this.isBlocked = hasSkipped && ordinary + isolated > 0;
    return selected;
  }
}

function byTicket(a: WaitingTake, b: WaitingTake): number {
  return a.ticket - b.ticket;
}
