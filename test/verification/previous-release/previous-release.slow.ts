import test from 'ava';
import { loadBuild } from './build.ts';
import { listReached, listRequired, UNFINISHED_UPGRADE } from './coverage.ts';
import { LOG_VERSIONS, runLog } from './random-log.ts';
import { compareWithRecord, RECORDED_SEEDS } from './record.ts';

const build = await loadBuild('.');

for (const versions of LOG_VERSIONS) {
  const [first, second] = versions;
  const condition = first === second ? `at version ${first}` : `from version ${first} to ${second}`;
  test.serial(`logs ${condition} reach every outcome and agree with the previous release`, (t) => {
    const reached = new Set<string>();
    for (const seed of RECORDED_SEEDS) {
      const log = runLog(build, versions, seed);
      t.is(compareWithRecord(log, versions, seed), null);
      for (const outcome of listReached(log)) reached.add(outcome);
    }
    const required = [
      ...listRequired(second),
      ...(first < 6 && second >= 6 ? [UNFINISHED_UPGRADE] : []),
    ];
    const missing = required.filter((outcome) => !reached.has(outcome));
    t.deepEqual(missing, []);
  });
}
