import test from 'ava';
import type { SpaceReport } from '../../../lib/protocol/peer/node-report.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { checkMembershipChanges } from '../../../lib/server/service/space/membership-check.ts';

const REPORTS = {
  healthy: { applied: 100, largestWrite: 1000 },
  behind: { applied: 50, largestWrite: 1000 },
  full: { applied: 100, largestWrite: 0 },
  stuck: { applied: 50, largestWrite: 0 },
  down: { applied: 100, largestWrite: 1000 },
  older: null,
};

// Each row has the voters, of which the first leads, the one that leaves, and the one in its way.
const CASES: [(keyof typeof REPORTS)[], number, number | null][] = [
  [['healthy', 'healthy', 'stuck'], 1, 3],
  [['healthy', 'healthy', 'stuck'], 2, 3],
  [['healthy', 'healthy', 'stuck'], 3, null],
  [['healthy', 'healthy', 'behind'], 2, null],
  [['healthy', 'healthy', 'older'], 2, null],
  [['full', 'full', 'full'], 2, null],
  [['full', 'full', 'stuck'], 2, 3],
  // These two only seem stuck, because their reports are older than the others.
  [['healthy', 'stuck', 'down'], 3, null],
  [['stuck', 'full', 'full'], 3, null],
  [['healthy', 'healthy', 'healthy', 'stuck'], 2, null],
  [['healthy', 'healthy', 'healthy', 'down', 'stuck'], 2, 5],
  [['healthy', 'healthy', 'healthy', 'down', 'stuck'], 4, null],
];

for (const [states, id, obstacle] of CASES) {
  test(`voter ${id} ${obstacle ? 'cannot' : 'can'} leave ${states.join(', ')}`, (t) => {
    const ids = states.map((_, i) => i + 1);
    const reports = new Map<number, SpaceReport>();
    for (const [i, state] of states.entries())
      if (REPORTS[state]) reports.set(i + 1, { ...REPORTS[state] } as SpaceReport);
    const running = new Set(ids.filter((_, i) => states[i] !== 'down'));
    const cluster = { self: 1, configuration: votersOnly(ids), running, reports };
    for (const kind of ['remove', 'demote'] as const) {
      const error = checkMembershipChanges(cluster, [{ kind, id }]);
      if (obstacle === null) t.is(error, null);
      else t.regex(`${error?.code} ${error?.message}`, RegExp(`^NOT_READY .* node ${obstacle} `));
    }
  });
}
