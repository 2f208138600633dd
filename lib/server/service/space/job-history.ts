import {
  acknowledges,
  parseAcknowledgements,
  withoutRecords,
} from '../../../protocol/client/acknowledgements.ts';
import type { ErrorReply, Request } from '../../../protocol/client/request.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import type { Millis } from '../../../raft/types.ts';
import type { HistoryHooks } from '../../../storage/queue-hooks.ts';
import type { RequestContext } from '../requests/responder.ts';
import { TRIMMING } from './errors.ts';
import type { SpaceGuard } from './guard.ts';

/** The writes that are rejected together share one `queue.trim`. */
const TRIM_INTERVAL_MS = 100;

/**
 * Keeps completed jobs from taking the space that other work needs. Only the leader knows that space is
 * short, so it puts both of its decisions into the log:
 *
 * - An acknowledgement whose records do not fit is logged without them, and so frees the space of its jobs.
 * - Instead of rejecting a write at the quota or the data limit, it removes the older half of the largest history.
 */
export class HistorySpace {
  readonly #context: RequestContext;
  #trimmedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Passes a valid write to the space guard. Returns the request to log, or the reply that rejects it. */
  admit(request: Request): Request | ErrorReply {
    const guard = this.#context.spaceManager?.guard;
    const history = this.#context.stateMachine.queues?.history;
    if (!guard || !history) return guard?.admit(request) ?? request;
    const lacksRoom =
      guard.isNearLimit && acknowledges(request) && !recordsFit(guard, history, request);
    const logged = lacksRoom ? withoutRecords(request) : request;
    const error = guard.admit(logged);
    if (error === TRIMMING) this.#trim(history);
    return error ?? logged;
  }

  #trim(history: HistoryHooks): void {
    const { clock, pending, submit, logger } = this.#context;
    if (clock.now() - this.#trimmedAt < TRIM_INTERVAL_MS) return;
    this.#trimmedAt = clock.now();
    const largest = history.findLargest();
    if (largest === null) return;
    const [queue, keep] = [largest.name, Math.floor(largest.completed / 2)];
    logger.warn('queue.trimmed', { queue, count: largest.completed - keep });
    const payload = pack({ id: 0, op: 'queue.trim', queue, keep });
    submit({ kind: 'Proposed', proposals: [{ requestId: pending.allocateIds(1), payload }] });
  }
}

function recordsFit(guard: SpaceGuard, history: HistoryHooks, request: Request): boolean {
  if (!history.isUsed && !request.args.has('results')) return true;
  const acks = parseAcknowledgements(request).filter(
    ({ queue, results }) => results !== null || history.isKeptBy(queue),
  );
  const bytes = acks.reduce((sum, ack) => sum + history.measureRecords(ack), request.frame.length);
  return acks.length === 0 || guard.hasRoom(bytes);
}
