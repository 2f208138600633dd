/**
 * Lets a job return to its place in the queue after a delay, which overwrites its `readyAt`. The field
 * `keptPlace` holds that time plus one, because 0 means that no place is kept.
 */
import { type Job, setExtras } from '../job.ts';

export function keepPlace(job: Job): void {
  setExtras(job, { keptPlace: job.readyAt + 1 });
}

/** Must be called when a delayed job becomes ready. Returns false if it has kept no place. */
export function restorePlace(job: Job): boolean {
  if (job.extras.keptPlace === 0) return false;
  job.readyAt = job.extras.keptPlace - 1;
  setExtras(job, { keptPlace: 0 });
  return true;
}
