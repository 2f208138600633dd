import type { RaftStatus } from '../../raft/state/status.ts';
import type { InterruptionReport } from '../../storage/queue-hooks.ts';
import type { Logger } from '../../util/logger.ts';

const IDS_MAX = 10;

/**
 * Logs the jobs that crashes or shutdowns have delayed or ended, in one line for all that are alike. Only
 * the leader that wrote the entry does so, or every replay of the log would report them again.
 */
export function logInterruptions(
  logger: Logger,
  { role, term }: RaftStatus,
  reports: readonly InterruptionReport[],
): void {
  const own = reports.filter((report) => role === 'leader' && report.term === term);
  const groups = Map.groupBy(own, (report) => JSON.stringify({ ...report, id: undefined }));
  for (const group of groups.values()) {
    const first = group[0] as InterruptionReport;
    const ids = group.slice(0, IDS_MAX).map(({ id }) => id);
    const jobs = `${ids.join(', ')}${group.length > IDS_MAX ? ', …' : ''}`;
    const [{ queue }, count] = [first, group.length];
    if ('shutdowns' in first) {
      logger.warn('queue.shutdown', { queue, jobs, count, shutdowns: first.shutdowns });
    } else {
      const outcome = first.isDead ? 'dead' : 'suspect';
      logger.warn('queue.crash', { queue, jobs, count, crashes: first.crashes, outcome });
    }
  }
}
