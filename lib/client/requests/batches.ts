import { isReadOnly } from '../../protocol/client/operations.ts';
import type { Connection } from '../connections/connection.ts';
import type { Attempt, ClientRequest } from './pending-request.ts';
import { countPlaces } from './send-window.ts';

/**
 * The maximum number of requests in one message. Writes are exempt, because
 * a batch of writes stays together through replication and fsync. Reads are always limited, so that
 * the node can answer the first ones while others are in transit.
 */
export const BATCH_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;

/**
 * Beyond this size, a write that follows another starts a new message. A node receives only whole
 * messages, and can then commit the earlier write while the later one is in transit.
 */
const CHAINED_BYTES_MAX = 8 * 1024;

/**
 * The maximum total size of unanswered requests per node. Further requests stay queued and can
 * still fail over.
 */
const INFLIGHT_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Removes the requests for one message from `queue`. While an in-flight limit is reached, it
 * returns only those that the library made itself. It discards those that are no longer queued.
 *
 * @param capacity The free places in the send window.
 */
export function dequeueBatch(
  queue: ClientRequest[],
  { inflightBytes }: Connection,
  capacity: number,
): ClientRequest[] {
  const batch: ClientRequest[] = [];
  let bytes = 0;
  let countedRequests = 0;
  let places = 0;
  let dequeued = 0;
  for (const request of queue) {
    if (request.state.name === 'queued') {
      const { length } = request.frame;
      const inflight = inflightBytes + bytes;
      if (places >= capacity) break;
      // A huge request cannot wait for an idle connection, because a worker always has a take in flight.
      if (inflight + Math.min(length, INFLIGHT_BYTES_MAX / 2) > INFLIGHT_BYTES_MAX) break;
      if (countedRequests === BATCH_MAX || (bytes > 0 && bytes + length > BATCH_BYTES_MAX)) break;
      if (bytes > CHAINED_BYTES_MAX && request.sessionFields?.follows) break;
      if (isReadOnly(request.spec.op)) countedRequests += 1;
      batch.push(request);
      bytes += length;
      places += countPlaces(request.spec.op, length);
    }
    dequeued += 1;
  }
  queue.splice(0, dequeued);
  return batch.length > 0 ? batch : dequeueUpkeep(queue);
}

function dequeueUpkeep(queue: ClientRequest[]): ClientRequest[] {
  const batch: ClientRequest[] = [];
  let bytes = 0;
  let kept = 0;
  for (const request of queue) {
    if (request.state.name !== 'queued') continue;
    const hasRoom = batch.length < BATCH_MAX && bytes < BATCH_BYTES_MAX;
    if (hasRoom && request.spec.origin !== 'application') {
      batch.push(request);
      bytes += request.frame.length;
    } else queue[kept++] = request;
  }
  queue.length = kept;
  return batch;
}

/** Adds an attempt to the load of its connection, or removes it. A new epoch starts without load. */
export function countInflight(
  { frame, spec }: ClientRequest,
  { connection, epoch }: Attempt,
  delta: 1 | -1,
): void {
  if (epoch !== connection.epoch) return;
  // Callers that wait for results or locks must not hold back the requests that they are waiting for.
  if (spec.waitMs > 0 && (spec.origin === 'application' || isReadOnly(spec.op, true))) return;
  connection.inflightBytes += delta * frame.length;
  if (spec.origin === 'application')
    connection.inflightPlaces += delta * countPlaces(spec.op, frame.length);
}
