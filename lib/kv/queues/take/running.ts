import type { Job } from '../job.ts';
import { countRunningBytes, type Queue } from '../queue.ts';
import { isSuspect } from '../settle/crashes.ts';
import type { QueueStore } from '../store.ts';
import { measureEntry } from '../tables/job-keys.ts';

/** Updates the counts of a queue for jobs that a lease has just taken (1) or no longer holds (-1). */
export function countRunning(
  queues: QueueStore,
  queue: Queue,
  lease: number,
  jobs: readonly Job[],
  sign: 1 | -1,
): void {
  const bytesBefore = countRunningBytes(queue);
  queue.running += sign * jobs.length;
  for (const job of jobs) {
    queue.runningBytes += sign * job.bytes;
    queue.runningReasonBytes += sign * queues.reasons.measure(job);
    // A job that was isolated at an earlier cluster version may have been taken without being counted.
    if (job.extras.crashes > 0 && isSuspect(job)) queue.runningSuspects += sign;
    if (!job.extras.hasKey) continue;
    const entry = queues.keys.read(job.id);
    if (entry.isListed) queue.runningRepeating += sign;
    queue.runningKeyBytes += sign * measureEntry(entry);
    queue.runningBytes += sign * (entry.successor?.bytes ?? 0);
  }
  queues.endedBytes += Math.max(0, bytesBefore - countRunningBytes(queue));
  queues.touch(queue, lease);
}
