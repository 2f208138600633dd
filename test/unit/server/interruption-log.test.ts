import test from 'ava';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { logInterruptions } from '../../../lib/server/queues/interruption-log.ts';
import { type Logger, SILENT } from '../../../lib/util/logger.ts';

test('only the leader that wrote an entry logs its crashes, in one line for all that are alike', (t) => {
  const lines: unknown[] = [];
  const logger: Logger = { ...SILENT, warn: (_, fields) => void lines.push(fields) };
  const reports = [1, 2, 3].map((id) => ({
    term: 4,
    queue: 'q',
    id,
    crashes: 2,
    isDead: id === 3,
  }));
  logInterruptions(logger, { role: 'follower', term: 4 } as RaftStatus, reports);
  logInterruptions(logger, { role: 'leader', term: 5 } as RaftStatus, reports);
  t.deepEqual(lines, []);
  logInterruptions(logger, { role: 'leader', term: 4 } as RaftStatus, [
    ...reports,
    { term: 4, queue: 'q', id: 4, shutdowns: 2 },
  ]);
  t.deepEqual(lines, [
    { queue: 'q', jobs: '1, 2', count: 2, crashes: 2, outcome: 'suspect' },
    { queue: 'q', jobs: '3', count: 1, crashes: 2, outcome: 'dead' },
    { queue: 'q', jobs: '4', count: 1, shutdowns: 2 },
  ]);
});
