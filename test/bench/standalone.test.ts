import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { temporaryDirectory } from '../store/temporary.ts';

/** Runs a benchmark that is a program of its own. */
function run(name: string, ...argv: readonly string[]) {
  const program = join(import.meta.dirname, `../../bench/${name}.js`);
  return spawnSync(process.execPath, [program, ...argv], { encoding: 'utf8' });
}

for (const name of ['compare', 'cost', 'restart', 'watch']) {
  test(`bench:${name} takes one number of keys, and says who compares two`, (t) => {
    const { status, stderr } = run(name, '--keys', '10,20');
    t.is(stderr, '--keys: only npm run bench compares two\n');
    t.is(status, 2);
  });
}

for (const comparison of ['--curve', '--runtime=async,threaded']) {
  test(`${comparison} is refused where nothing would be compared`, (t) => {
    const { status, stderr } = run('restart', comparison);
    t.regex(stderr, /^--(?:curve|runtime): only npm run bench compares two$/m);
    t.is(status, 2);
  });
}

/** Each ends before it starts a cluster, because of what it is given last. */
const WAYS: readonly (readonly [string, string])[] = [
  ['compare --size 1048000', 'in the bare protocol'],
  ['compare --library --size 1048000', 'through the client library'],
  ['cost --other nowhere', 'in the bare protocol'],
  ['cost --library --other nowhere', 'through the client library'],
  ['failover --nodes 1', 'through the client library'],
];

for (const [line, way] of WAYS) {
  test(`bench:${line} says that the load goes ${way}`, (t) => {
    const [name = '', ...argv] = line.split(' ');
    const { status, stdout } = run(name, '--data', temporaryDirectory(t), ...argv);
    t.regex(stdout, new RegExp(`^measures .*; raftmq gets its load ${way}$`, 'm'));
    t.is(status, 2);
  });
}
