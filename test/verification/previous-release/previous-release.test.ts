import test from 'ava';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { loadBuild } from './build.ts';
import { LOG_VERSIONS, runLog } from './random-log.ts';
import { compareWithRecord, readRecord } from './record.ts';

test('the record and the logs cover the cluster version before the newest', (t) => {
  t.is(readRecord().clusterVersion, NEWEST_VERSION - 1);
  t.is(Math.max(...LOG_VERSIONS.flat()), NEWEST_VERSION - 1);
});

test('one log of each cluster version has the same results as in the previous release', async (t) => {
  const build = await loadBuild('.');
  for (const versions of LOG_VERSIONS)
    t.is(compareWithRecord(runLog(build, versions, 1), versions, 1), null);
});
