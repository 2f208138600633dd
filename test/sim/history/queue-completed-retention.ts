/** The retention of completed jobs in the reference model (queue-model.ts). */
import { packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { CLOCK_STEP_MS } from '../../../lib/raft/log-clock.ts';
import {
  type CompletedRecord,
  countBytes,
  countEvent,
  type ModelQueue,
  type ModelState,
} from './queue-state.ts';

export function measure(record: CompletedRecord): number {
  const { value, result, progress, key = '', group = '', resultError = '' } = record;
  const sizes = [value, result, progress].map((it) =>
    it === undefined ? 0 : packPortable(it).length,
  );
  return sizes.reduce((a, b) => a + b, Buffer.byteLength(`${key}${group}${resultError}`));
}

/** Removes the oldest completed jobs until the queue is within `keepCompleted` and `maxBytes`. */
export function trimCompleted(state: ModelState, queue: ModelQueue): void {
  if (queue.completed.length === 0) return;
  const { keepCompleted = { count: 0 }, maxBytes } = queue.options;
  const { count = Number.POSITIVE_INFINITY, age = Number.POSITIVE_INFINITY } = keepCompleted;
  let bytes = queue.completed.reduce((sum, record) => sum + measure(record), countBytes(queue));
  for (const oldest of queue.completed) {
    const isExpired = oldest.completedAt + age <= state.wallMs - (state.wallMs % CLOCK_STEP_MS);
    if (!isExpired && queue.completed.length <= count && bytes <= maxBytes) return;
    queue.completed = queue.completed.slice(1);
    bytes -= measure(oldest);
    countEvent(state, 'completedJobDropped');
  }
}
