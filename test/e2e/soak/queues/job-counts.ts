/** The figures of all queue workloads, for the end of the report. */
export class JobCounts {
  /** The publishes by their first outcome, and those that were repeated with their `once` key. */
  published = 0;
  rejected = 0;
  unknown = 0;
  repeated = 0;
  delivered = 0;
  redelivered = 0;
  /** The acknowledgements with `then` steps, and those that failed after their lease had ended. */
  results = 0;
  lateAcks = 0;
  deadLetters = 0;
  /** The completed rounds of job-control.ts. */
  controlRounds = 0;
  /** The runs of repeating jobs. */
  repetitions = 0;
  /** The completed rounds of each workload that uses `startRounds`. */
  readonly rounds: Record<string, number> = {};
  /** The workers that ended, by cause. */
  closedWorkers = 0;
  closedClients = 0;
  stalledWorkers = 0;
}
