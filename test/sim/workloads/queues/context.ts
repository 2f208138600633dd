import type { Millis } from '../../../../lib/raft/types.ts';
import type { JobChecker } from '../../checkers/jobs.ts';
import type { LibraryContext } from '../../library/context.ts';
import type { LibraryProcess } from '../../library/process.ts';

/** The queue that the workers take jobs from. */
export const QUEUE = 'jobs';
/** Some acknowledgements increment this key and publish to this queue, which has no workers. */
export const COUNTER_KEY = 'acknowledged';
export const RECEIPTS_QUEUE = 'receipts';

/** What the processes of the queue workload share. */
export type QueueContext = {
  readonly sim: LibraryContext;
  readonly checker: JobChecker;
  readonly ttlMs: Millis;
  readonly options: {
    readonly maxAttempts: number;
    readonly maxBytes: number;
    readonly backoffMs: number;
  };
  /** Once this is true, nothing is published and no worker is disturbed. */
  readonly isDraining: boolean;
  /** Starts a process that the workload kills at its end. */
  startProcess(): LibraryProcess;
};
