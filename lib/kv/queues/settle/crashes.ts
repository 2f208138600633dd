/**
 * Finds the job that kills its workers (docs/queues.md#crashes).
 *
 * An expired lease does not say which job killed the process, if any did. The jobs of one crash
 * therefore all return, and those that share a second one become suspects. Before a crash can end a
 * suspect, it is isolated: a process runs one such job at a time (take.ts). It can still be killed by a
 * job beside it, so each crash of a suspect that is not isolated yet clears the strikes of the others.
 */
import { SUSPECT_CRASHES } from '../../../protocol/suspects.ts';
import { type Job, setExtras } from '../job.ts';
import type { Counters } from '../tables/catalog.ts';

const STRIKES_MAX = 3;
/** The crash after which a job is isolated, because the next one can be its last strike. */
export const ISOLATION_CRASHES = SUSPECT_CRASHES + STRIKES_MAX - 1;
/** Ends a suspect even in a cluster that keeps finding new ones. */
const CRASHES_MAX = 20;

/** Counts a crash, and returns whether it ends the job. */
export function countCrash(counters: Counters, job: Job, isolationCrashes: number): boolean {
  const { extras, isIsolated } = job;
  const crashes = Math.max(extras.crashes, isIsolated ? SUSPECT_CRASHES : 0) + 1;
  const earlierStrikes = extras.suspectsSeen === counters.suspects % 0x1_0000 ? extras.strikes : 0;
  const strikes = crashes > SUSPECT_CRASHES ? earlierStrikes + 1 : 0;
  if (!isIsolated && crashes >= SUSPECT_CRASHES) counters.suspects += 1;
  job.hasExpired = true;
  job.isIsolated ||= crashes >= isolationCrashes;
  setExtras(job, { crashes, strikes, suspectsSeen: counters.suspects % 0x1_0000 });
  return strikes >= STRIKES_MAX || crashes >= CRASHES_MAX;
}
