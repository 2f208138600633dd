import type { RaftStatus } from '../../../raft/state/status.ts';
import type { CrashReport } from '../../../storage/queue-hooks.ts';
import type { Logger } from '../../../util/logger.ts';

const IDS_MAX = 10;

/**
 * Logs the jobs that crashes have made suspects or dead letters, in one line for all that are alike. Only
 * the leader that wrote the entry does so, or every replay of the log would report old crashes again.
 */
export function logCrashes(
  logger: Logger,
  { role, term }: RaftStatus,
  reports: readonly CrashReport[],
): void {
  const groups = new Map<string, CrashReport[]>();
  for (const report of reports) {
    if (role !== 'leader' || report.term !== term) continue;
    const name = JSON.stringify([report.queue, report.crashes, report.isDead]);
    const group = groups.get(name);
    if (group) group.push(report);
    else groups.set(name, [report]);
  }
  for (const group of groups.values()) {
    const { queue, crashes, isDead } = group[0] as CrashReport;
    const ids = group.slice(0, IDS_MAX).map(({ id }) => id);
    const jobs = `${ids.join(', ')}${group.length > IDS_MAX ? ', …' : ''}`;
    const outcome = isDead ? 'dead' : 'suspect';
    logger.warn('queue.crash', { queue, jobs, count: group.length, crashes, outcome });
  }
}
