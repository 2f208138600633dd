/** The notices of dead letters in the reference model (queue-model.ts), after docs/queues.md#dead-letter-queues. */
import { packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { trimCompleted } from './queue-completed-retention.ts';
import { listDeadByAge, trimDeadLetters } from './queue-dead-letters.ts';
import type { QueueRequest } from './queue-request.ts';
import {
  countBytes,
  countEvent,
  createJob,
  createQueue,
  type ModelJob,
  type ModelQueue,
  type ModelState,
} from './queue-state.ts';
import { createTimestamp, estimateWallClock, nextJobId, schedule } from './queue-times.ts';

/** These repeat the figures of the manual, so that a wrong constant in lib/kv is detected. */
const JOB_BYTES = 22;
const QUEUE_BYTES = 90;
const SHORT_REASON_BYTES = 64;
const STACK_FRAMES = /(\n {2}at .*)+$/;

/** Publishes the notice of a job that has died, if it needs one. Returns false if there is no room for it. */
export function publishNotice(
  state: ModelState,
  queue: ModelQueue,
  letter: ModelJob,
  valueBytesMax: number = Number.POSITIVE_INFINITY,
  freedBytes = 0,
): boolean {
  const name = queue.options.deadLetterQueue;
  if (name === undefined || letter.isNotice) return true;
  const target = state.queues.get(name) ?? createQueue();
  const { maxBytes } = target.options;
  const value = createNotice(state, queue, letter, Math.min(maxBytes, valueBytesMax));
  const bytes = packPortable(value).length;
  const queueBytes = state.queues.has(name) ? 0 : QUEUE_BYTES + name.length;
  const cost = Math.max(0, bytes + JOB_BYTES + queueBytes - freedBytes);
  if (countBytes(target) + bytes > maxBytes || cost > state.noticeRoom) return false;

  state.noticeRoom -= cost;
  state.queues.set(name, target);
  const options = { priority: 0, maxAttempts: null, repeat: null };
  const content = { value, bytes, ...options, publishedAt: createTimestamp(state) };
  const notice = { ...createJob(nextJobId(state), content, null), isNotice: true };
  target.jobs.set(notice.id, notice);
  target.published += 1;
  schedule(state, notice, 0, true);
  trimCompleted(state, target);
  countEvent(state, 'noticePublished');
  return true;
}

/** A notice omits the value if it would otherwise exceed `bytesMax`. */
function createNotice(
  { queues }: ModelState,
  source: ModelQueue,
  { id, key, group, attempts, reason, value }: ModelJob,
  bytesMax: number,
): object {
  const short = {
    queue: [...queues.keys()].find((name) => queues.get(name) === source),
    id,
    ...(key !== null && { key }),
    ...(group !== null && { group }),
    attempts,
    reason: String(reason).replace(STACK_FRAMES, ''),
  };
  return packPortable({ ...short, value }).length <= bytesMax ? { ...short, value } : short;
}

/** Returns the size of the oldest of `waiting` letters if `keepDead` would have removed it, and otherwise 0. */
function measureFreed(
  state: ModelState,
  queue: ModelQueue,
  letter: ModelJob,
  waiting: number,
): number {
  const { count = Number.POSITIVE_INFINITY, age = Number.POSITIVE_INFINITY } =
    queue.options.keepDead ?? {};
  const isExpired =
    waiting > count || Number(letter.failedAt) + age <= Number(estimateWallClock(state));
  const reasonBytes = Math.max(0, Buffer.byteLength(String(letter.reason)) - SHORT_REASON_BYTES);
  const goes = letter.notices > 0 ? letter.notices === 1 : isExpired;
  return goes ? letter.bytes + JOB_BYTES + reasonBytes : 0;
}

/** Forwards the oldest waiting letters of each queue while they fit. Later deaths get half of the room that is left. */
export function forwardNotices(state: ModelState, request: QueueRequest): ReplyFields {
  let forwarded = 0;
  state.noticeRoom = Number(request.room);
  for (const name of request.queues ?? [...state.queues.keys()]) {
    const queue = state.queues.get(name ?? '') ?? createQueue();
    const waiting = listDeadByAge(queue).filter(({ isUnforwarded }) => isUnforwarded);
    const isSet = queue.options.deadLetterQueue !== undefined;
    let [i, hasChanged] = [0, false];
    for (let letter = waiting[0]; letter; letter = waiting[i]) {
      const freed = isSet ? measureFreed(state, queue, letter, waiting.length - i) : 0;
      if (!publishNotice(state, queue, letter, request.bytesMax ?? undefined, freed)) break;
      hasChanged = true;
      forwarded += Number(isSet);
      if (isSet) countEvent(state, 'queue.forward');
      if (isSet && letter.notices > 1) {
        letter.notices -= 1;
        continue;
      }
      letter.isUnforwarded = false;
      if (freed > 0 || letter.notices > 0) queue.jobs.delete(letter.id);
      i += 1;
    }
    if (hasChanged) trimDeadLetters(state, queue);
  }
  state.noticeRoom = Math.floor(state.noticeRoom / 2);
  return { forwarded };
}
