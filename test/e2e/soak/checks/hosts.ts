import type { KeyValue } from '../../../../lib/client/client.ts';
import { RESULT_PREFIX } from '../hosts/protocol.ts';
import { OUTAGE_CODES } from '../load.ts';
import type { LogEntry } from './logs.ts';

/** A host's client is closed when its node dies, and a job is lost with its lease. */
const HOST_OUTAGE_CODES: ReadonlySet<unknown> = new Set([...OUTAGE_CODES, 'CLOSED', 'JOB_LOST']);

/** The start of a calm phase: its time on the system clock, and the number of its first job. */
export type CalmStart = { readonly at: number; readonly job: number };

/**
 * Returns what is wrong with a host's report about its work, or null. A fault explains an outage or
 * a second delivery if the task or the job began before the calm phase, however late the report is.
 *
 * @param calm null if outages are expected.
 */
export function checkHostEntry(entry: LogEntry, calm: CalmStart | null): string | null {
  const { event, task, startedAt, code, reason, number, attempt } = entry;
  if (event === 'host.error') {
    const isExplained = calm === null || Number(startedAt) < calm.at;
    return isExplained && HOST_OUTAGE_CODES.has(code) ? null : `${task}: ${code}: ${reason}`;
  }
  if (event !== 'host.job' || calm === null || Number(number) < calm.job) return null;
  return attempt === 1 ? null : `job ${number} was delivered ${attempt} times in a calm phase`;
}

/** Returns the problems unless each job from `first` up to but not including `end` has one result. */
export function checkResults(
  results: readonly Pick<KeyValue, 'key' | 'value'>[],
  first: number,
  end: number,
): readonly string[] {
  const counts = new Map(results.map(({ key, value }) => [key, value]));
  const problems: string[] = [];
  for (let number = first; number < end; number++) {
    const key = `${RESULT_PREFIX}${number}`;
    const count = counts.get(key) ?? 0;
    if (count !== 1) problems.push(`the result of job ${number} was counted ${count} times`);
    counts.delete(key);
  }
  return [...problems, ...[...counts.keys()].map((key) => `${key} belongs to no pending job`)];
}
