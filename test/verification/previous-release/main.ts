/**
 * Applies random logs to the previous release and to this build, and prints the first difference.
 * Without `--from`, it compiles that release from the git history.
 *
 *     npm run check:release -- [--from PATH] [--seeds 20] [--record]
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { parseFlags, parsePositive } from '../../e2e/soak/harness.ts';
import { removeDirectory } from '../../support/temporary.ts';
import { type Build, compilePreviousRelease, loadBuild } from './build.ts';
import { LOG_VERSIONS, nameLog, runLog } from './random-log.ts';
import { createRecord, formatObservation, readRecord, writeRecord } from './record.ts';

const flags = parseFlags({
  from: { type: 'string' },
  seeds: { type: 'string', default: '20' },
  record: { type: 'boolean', default: false },
});
const seeds = parsePositive('--seeds', flags.seeds);

function loadPrevious(): Promise<Build> {
  if (flags.from !== undefined) return loadBuild(flags.from);
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
  process.on('exit', () => removeDirectory(directory));
  compilePreviousRelease(directory);
  return loadBuild(directory);
}

function findDifference(previous: Build, current: Build): string | null {
  for (let seed = 1; seed <= seeds; seed += 1) {
    for (const versions of LOG_VERSIONS) {
      const expected = runLog(previous, versions, seed).map(formatObservation);
      const found = runLog(current, versions, seed).map(formatObservation);
      const i = expected.findIndex((line, at) => line !== found[at]);
      if (i === -1) continue;
      const heading = `${nameLog(versions, seed)} differs at result ${i}`;
      return `${heading}:\nrelease ${previous.release}: ${expected[i]}\nthis build: ${found[i]}`;
    }
  }
  return null;
}

function checkRecord(previous: Build): string | null {
  if (isDeepStrictEqual(createRecord(previous), readRecord())) return null;
  return `the record does not have the results of release ${previous.release}; if the logs have changed, run this command with --record`;
}

const previous = await loadPrevious();
if (flags.record) writeRecord(createRecord(previous));
const problem = findDifference(previous, await loadBuild('.')) ?? checkRecord(previous);
const logs = seeds * LOG_VERSIONS.length;
console.log(problem ?? `${logs} logs have the same results as in release ${previous.release}`);
process.exitCode = problem === null ? 0 : 1;
