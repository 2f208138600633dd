import test from 'ava';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { loadBuild } from './build.ts';
import { LOG_VERSIONS, runLog } from './random-log.ts';
import { compareWithRecord, readRecords } from './record.ts';

test('the records and the logs reach the cluster version of the previous release', (t) => {
  const recorded = Math.max(...readRecords().map(({ clusterVersion }) => clusterVersion));
  t.true(recorded >= NEWEST_VERSION - 1, 'only the newest version can be unreleased');
  t.is(Math.max(...LOG_VERSIONS.flat()), recorded);
});

// previous-release.slow.ts runs every recorded log.
test('a log of its newest version has the same results as in the previous release', async (t) => {
  const build = await loadBuild('.');
  for (const versions of LOG_VERSIONS.slice(-1))
    t.is(compareWithRecord(runLog(build, versions, 1), versions, 1), null);
});
