import { parseOperation } from '../../protocol/client/command.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import { Groups } from '../../util/groups.ts';
import type { ServiceContext } from '../context.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { ParkedRead, ParkedReads } from './reads.ts';

/** Holds each `queue.lost` with `wait` that has nothing to report, until its lease loses a job. */
export class RemovalWaits {
  readonly #context: ServiceContext;
  readonly #parked: ParkedReads;
  readonly #byLease = new Groups<number, ParkedRead>();

  constructor(context: ServiceContext, parked: ParkedReads) {
    this.#context = context;
    this.#parked = parked;
  }

  /** Returns the reply to send for a `queue.lost`, or null if it waits. */
  intercept(pending: PendingRequest, reply: AnyReply): AnyReply | null {
    const lease = this.#context.stateMachine.queues && findLease(pending.request as Request, reply);
    if (!lease) return reply;
    return this.#parked.park(pending, reply, (read) => {
      this.#byLease.add(lease, read);
      read.onEnd = () => this.#byLease.delete(lease, read);
    });
  }

  onApplied(): void {
    const { stateMachine } = this.#context;
    for (const lease of stateMachine.queues?.leasesWithRemovals ?? []) {
      for (const read of this.#byLease.get(lease)) {
        read.reply = stateMachine.read(read.request);
        if (findLease(read.request, read.reply) === null) this.#parked.finish(read);
      }
      this.#parked.sendLater();
    }
  }
}

/** Returns the lease for which a read must wait, or null if its reply has news. */
function findLease(request: Request, reply: AnyReply): number | null {
  if (!reply.ok || (reply['lost'] as readonly number[]).length > 0) return null;
  const { lease, removals } = parseOperation(request) as ParsedOperation<'queue.lost'>;
  return removals !== null && Number(reply['removals']) > removals ? null : lease;
}
