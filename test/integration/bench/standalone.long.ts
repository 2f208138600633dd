import { spawnSync } from 'node:child_process';
import { basename, join } from 'node:path';
import test from 'ava';
import { FIGURES } from '../../../bench/capacity/steps.ts';
import { FEATURES } from '../../../bench/features/loads.ts';
import { testWithNamespaces } from '../../e2e/conditions/packet-test.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Runs the script behind `npm run benchmark -- NAME`. */
function runBenchScript(name: string, ...argv: readonly string[]) {
  const script = join(import.meta.dirname, `../../../bench/${name}.js`);
  return spawnSync(process.execPath, [script, ...argv], { encoding: 'utf8' });
}

for (const comparison of ['--keys=10,20', '--curve', '--runtime=async,threaded']) {
  test(`the cost benchmark rejects ${comparison} and points to raftmq bench`, (t) => {
    const { status, stderr } = runBenchScript('cost', comparison);
    const [option] = comparison.split('=');
    t.is(stderr, `${option}: this comparison is only available in raftmq bench\n`);
    t.is(status, 2);
  });
}

/** The last option of each command is invalid, so it exits after the header without starting a cluster. */
const CLIENT_MODES: readonly (readonly [string, string])[] = [
  ['cost --other nowhere', 'raw protocol'],
  ['cost --library --other nowhere', 'client library'],
];

for (const [line, mode] of CLIENT_MODES) {
  test(`the ${line} benchmark reports the client mode "${mode}"`, (t) => {
    const [name = '', ...argv] = line.split(' ');
    const { status, stdout } = runBenchScript(name, '--data', temporaryDirectory(t), ...argv);
    t.regex(stdout, new RegExp(`^Measures .*; raftmq load: ${mode}$`, 'm'));
    t.is(status, 2);
  });
}

test('the queues benchmark measures a load of jobs', (t) => {
  const argv = ['--loads', 'jobs:4', '--rounds', '1', '--seconds', '1', '--json'];
  const { status, stdout, stderr } = runBenchScript(
    'queues',
    ...argv,
    '--data',
    temporaryDirectory(t),
  );
  t.is(status, 0, stderr);
  t.like(JSON.parse(stdout.split('\n')[0] ?? ''), { load: 'jobs:4', system: 'raftmq' });
});

test('the bullmq benchmark measures single jobs and a backlog on an embedded node', (t) => {
  const argv = [
    '--loads',
    'jobs:1,prefetch:100,keyed:4,groups:4',
    '--rounds',
    '1',
    '--seconds',
    '0.2',
    '--json',
  ];
  const data = temporaryDirectory(t);
  const { status, stdout, stderr } = runBenchScript('bullmq', ...argv, '--data', data);
  t.is(status, 0, stderr);
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const measured = rows.filter(({ system, ops_per_s }) => system === 'raftmq' && ops_per_s > 0);
  t.deepEqual(
    measured.map(({ load }) => load),
    ['jobs:1', 'prefetch:100', 'keyed:4', 'groups:4'],
  );
});

test('the queue-features benchmark reports a figure for each of its loads', (t) => {
  const argv = ['--jobs', '1000', '--rounds', '1', '--seconds', '0.2', '--json'];
  const { status, stdout, stderr } = runBenchScript(
    'queue-features/main',
    ...argv,
    '--data',
    temporaryDirectory(t),
  );
  t.is(status, 0, stderr);
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const loads = rows.filter((row) => 'share' in row || 'ratio' in row).map(({ load }) => load);
  t.deepEqual(
    [...new Set(loads)],
    [
      'rate',
      'kept',
      'results',
      'pages',
      'memory',
      'tenants',
      'many-groups',
      'group-calls',
      'paused',
      'limited',
      'delay',
      'plain',
      'keyed',
      'grouped',
    ],
  );
});

test('the channels benchmark measures an embedded node and the subscribers of three nodes', (t) => {
  const argv = [
    '--loads',
    'send:2,spread:20,leave:9,fanout:3',
    '--rounds',
    '1',
    '--seconds',
    '0.2',
    '--json',
  ];
  const data = temporaryDirectory(t);
  const { status, stdout, stderr } = runBenchScript('channels', ...argv, '--data', data);
  t.is(status, 0, stderr);
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.deepEqual(
    rows.filter(({ system }) => system === 'raftmq').map(({ load }) => load),
    ['send:2', 'spread:20', 'leave:9', 'fanout:3'],
  );
});

/** The features that each way of using raftmq lacks. */
const MISSING_FEATURES: Readonly<Record<string, readonly string[]>> = {
  embedded: [],
  cluster: [],
  gateway: ['lock'],
  pipe: ['lock', 'result'],
  command: ['delete', 'ttl', 'txn', 'watch', 'job', 'result', 'message'],
};

for (const [stage, missing] of Object.entries(MISSING_FEATURES)) {
  test(`the features benchmark times every feature of the stage ${stage}, and prints a table`, (t) => {
    const argv = `--through ${stage} --sizes 100 --outstanding 2 --rounds 1 --no-peers --json`;
    const flags = [...argv.split(' '), '--data', temporaryDirectory(t)];
    const { status, stdout, stderr } = runBenchScript('features/main', ...flags);
    t.is(status, 0, stderr);
    const cells = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    t.deepEqual(
      cells.filter(({ ops_per_s }) => ops_per_s > 0).map(({ feature }) => feature),
      Object.keys(FEATURES).filter((name) => !missing.includes(name)),
    );
    t.regex(stderr, /^\| Put \| {2}\| \([\d,.]+\) \|$/m);
  });
}

test('the cost benchmark rejects an unknown operation in --ops', (t) => {
  const { status, stderr } = runBenchScript('cost', '--ops', 'put,scan');
  t.regex(stderr, /'--ops <LIST>' argument 'put,scan' is invalid/);
  t.is(status, 2);
});

test('the startup benchmark measures the starts and the idle processes of two builds and a control', (t) => {
  const argv = ['--other', '.', '--rounds', '1', '--seconds', '0.5', '--json'];
  const data = temporaryDirectory(t);
  const { status, stdout, stderr } = runBenchScript('startup', ...argv, '--data', data);
  t.is(status, 0, stderr);
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const compared = rows
    .filter(({ own, other, control }) => own > 0 && other > 0 && control > 0)
    .map((row) => row.figure);
  t.true(compared.includes('readme_cpu_ms') && compared.includes('put_cpu_ms'));
  t.is(compared.includes('idle_node_us_per_s'), process.platform === 'linux');
});

test('the bullmq benchmark adds a control to another build, and leaves Redis out with --no-peers', (t) => {
  const argv = '--other . --no-peers --loads jobs:1 --rounds 1 --seconds 0.1 --json'.split(' ');
  const { status, stdout, stderr } = runBenchScript(
    'bullmq',
    ...argv,
    '--data',
    temporaryDirectory(t),
  );
  t.is(status, 0, stderr);
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.deepEqual(
    rows.map(({ system }) => system),
    ['raftmq', basename(process.cwd()), 'control'],
  );
  t.true(rows[2].ratio > 0);
});

testOnLinux(
  'the everyday benchmark measures puts, growth and a steady load, and prints their tables',
  (t) => {
    const argv =
      '--rows put:1,backlog:500:4,keys:1:1,steady:0.1 --rounds 1 --no-peers --json'.split(' ');
    const { status, stdout, stderr } = runBenchScript(
      'everyday/main',
      ...argv,
      '--data',
      temporaryDirectory(t),
    );
    t.is(status, 0, stderr);
    const rows = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    const measured = rows.filter(
      (it) => (it.serverMs ?? it.serverMsPerMb) > 0 && it.serverAnonMib > 0,
    );
    t.deepEqual(
      measured.map(({ row }) => row),
      ['put:1', 'backlog:500:4', 'keys:1:1', ...Array(3 * 6).fill('steady:0.1')],
    );
    t.regex(stderr, /^\| `put:1`, per put \|/m);
  },
);

testOnLinux('the capacity benchmark measures every operation of a small cluster', (t) => {
  const argv = '--gb 0.002 --systems raftmq --seconds 0.2 --json'.split(' ');
  const data = temporaryDirectory(t);
  const { status, stdout, stderr } = runBenchScript('capacity/main', ...argv, '--data', data);
  t.is(status, 0, stderr);
  t.regex(stderr, /"event":"peer.down"/);
  const figures = JSON.parse(stdout);
  t.deepEqual(
    Object.keys(FIGURES).filter((name) => !(figures[name] > 0)),
    ['elections'],
  );
});

testOnLinux('the capacity benchmark rejects a size that the disk cannot hold', (t) => {
  const argv = ['--gb', '0.002,1000000000', '--systems', 'raftmq', '--data', temporaryDirectory(t)];
  const { status, stderr } = runBenchScript('capacity/main', ...argv);
  t.regex(stderr, /^--gb 1000000000 needs 24000000000 GB of free space, but the disk has /);
  t.is(status, 2);
});

test('the everyday benchmark rejects a row without its size', (t) => {
  const { status, stderr } = runBenchScript('everyday/main', '--rows', 'jobs');
  t.regex(stderr, /'--rows <LIST>' argument 'jobs' is invalid/);
  t.is(status, 2);
});

test('the heavy benchmark measures the wait during a txn', (t) => {
  const argv = ['--loads', 'txn-cas', '--rounds', '1', '--json', '--data', temporaryDirectory(t)];
  const { status, stdout, stderr } = runBenchScript('heavy', ...argv);
  t.is(status, 0, stderr);
  t.true(JSON.parse(stdout).wait_ms > 0);
});

for (const load of ['freeze', 'restart']) {
  test(`the fleet benchmark measures the gap in writes during a ${load}`, (t) => {
    const argv = ['--systems', 'raftmq', '--loads', load, '--rounds', '1', '--seconds', '0.1'];
    const data = temporaryDirectory(t);
    const { status, stdout, stderr } = runBenchScript('fleet', ...argv, '--json', '--data', data);
    t.is(status, 0, stderr);
    t.true(JSON.parse(stdout).gap_ms > 0);
  });
}

test('the secret benchmark compares a cluster that has a secret with an open one', (t) => {
  const argv = '--loads get:4,jobs:4,large-put:1 --rounds 1 --seconds 0.5 --no-peers --json';
  const flags = [...argv.split(' '), '--data', temporaryDirectory(t)];
  const { status, stdout, stderr } = runBenchScript('secret', ...flags);
  t.is(status, 0, stderr);
  const rows = stdout.split('\n', 3).map((line) => JSON.parse(line));
  t.like(rows, [{ load: 'get:4' }, { load: 'jobs:4' }, { load: 'large-put:1' }]);
  for (const row of rows) t.like(row, { ratios: [{ of: ['secret', 'open'] }] });
});

test('the fleet benchmark measures a contended lock', (t) => {
  const argv = '--systems raftmq --loads contend:2 --rounds 1 --seconds 0.1 --json'.split(' ');
  const { status, stdout, stderr } = runBenchScript(
    'fleet',
    ...argv,
    '--data',
    temporaryDirectory(t),
  );
  t.is(status, 0, stderr);
  t.like(JSON.parse(stdout), { load: 'contend:2', system: 'raftmq' });
});

testWithNamespaces('the round-trips benchmark prints a table of the selected rows', (t) => {
  const argv = '--systems raftmq --rows keys --from remote --samples 1'.split(' ');
  const { status, stdout, stderr } = runBenchScript('round-trips/main', ...argv);
  t.is(status, 0, stderr);
  const [, put, get] = /\|\n\| Put \| (\S+) \|\n\| Get \| (\S+) \|\n$/.exec(stdout) ?? [];
  // The delay of the links is a lower bound on any host.
  t.true(Number(put) >= 2 && Number(get) >= 1, stdout);
});
