import {
  acknowledges,
  parseAcknowledgements,
  withoutRecords,
} from '../../protocol/client/acknowledgements.ts';
import type { ErrorReply, Request } from '../../protocol/client/request.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import type { Millis } from '../../raft/types.ts';
import type { HistoryHooks } from '../../storage/queue-hooks.ts';
import type { RequestContext } from '../requests/responder.ts';
import { TRIMMING } from '../space/errors.ts';

/** The writes that are rejected together share one `queue.trim`. */
const TRIM_INTERVAL_MS = 100;

/**
 * Keeps completed jobs from taking the space that other work needs. Only the leader knows that space is
 * short, so it puts both of its decisions into the log:
 *
 * - If a write or a record exceeds the quota or the data limit, it removes the older half of the largest history.
 * - An acknowledgement whose records would not fit even then is logged without them, and so frees the space of its jobs.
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
    const bytes = guard.isNearLimit && acknowledges(request) ? measureRecords(history, request) : 0;
    const lacksRoom = bytes > 0 && !guard.hasRoom(bytes);
    const logged = lacksRoom ? withoutRecords(request) : request;
    const error = lacksRoom && guard.hasRoom(bytes, history.bytes) ? TRIMMING : guard.admit(logged);
    if (error === TRIMMING) this.trim(history);
    return error ?? logged;
  }

  /** Proposes to remove the older half of the largest history. */
  trim(history: HistoryHooks): void {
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

/** Returns 0 if the request adds no record. */
function measureRecords(history: HistoryHooks, request: Request): number {
  if (!history.isUsed && !request.args.has('results')) return 0;
  const acks = parseAcknowledgements(request).filter(
    ({ queue, results }) => results !== null || history.isKeptBy(queue),
  );
  const bytes = acks.reduce((sum, ack) => sum + history.measureRecords(ack), request.frame.length);
  return acks.length === 0 ? 0 : bytes;
}
