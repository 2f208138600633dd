import test from 'ava';
import { parseCommandLine } from '../../../bench/parse-command-line.ts';
import { type BenchOptions, parseBenchOptions } from '../../../lib/cli/bench/options.ts';
import { BENCH_COMMAND } from '../../../lib/cli/syntax/bench.ts';
import { ConfigError } from '../../../lib/util/errors.ts';

const parse = (argv: readonly string[]): BenchOptions =>
  parseBenchOptions(parseCommandLine(argv, BENCH_COMMAND));

test('the defaults measure puts at four concurrency levels on three nodes', (t) => {
  t.like(parse([]), {
    op: 'put',
    outstanding: [1, 64, 256, 1000],
    seconds: 5,
    size: 100,
    keys: 100_000,
    nodes: 3,
    data: '.',
    json: false,
    settings: {},
    configFile: null,
  });
});

test('explicit options override the defaults', (t) => {
  const argv =
    '--op mixed --outstanding 2,8 --seconds 0.5 --size 10 --keys 7 --nodes 5 --data /tmp --json --library';
  const options = parse(argv.split(' '));
  t.regex(options.library ?? '', /client\.js$/);
  t.like(options, {
    op: 'mixed',
    outstanding: [2, 8],
    seconds: 0.5,
    size: 10,
    keys: 7,
    nodes: 5,
    data: '/tmp',
    json: true,
  });
});

test('node settings on the command line are passed to the nodes', (t) => {
  const { settings, configFile } = parse(['--raft.heartbeat', '40', '--log', 'warn']);
  t.deepEqual(settings, { 'raft.heartbeat': '40', 'log.level': 'warn' });
  t.is(configFile, null);
});

test('--runtime sets a node setting with one value and requests a comparison with two', (t) => {
  const single = parse(['--runtime', 'threaded']);
  t.like(single, { settings: { runtime: 'threaded' }, comparison: null });
  const compared = parse(['--runtime', 'threaded,async', '--rounds', '3']);
  const variants = ['threaded', 'async'].map((name) => ({ name, runtime: name }));
  t.like(compared, { settings: {}, comparison: { option: '--runtime', variants }, rounds: 3 });
});

test('each run gets a new secret, unless it is open or has key files', (t) => {
  t.regex(parse([]).secret ?? '', /^[\da-f]{64}$/);
  t.not(parse([]).secret, parse([]).secret);
  t.is(parse(['--open']).secret, 'none');
  t.is(parse(['--access.keys', 'keys']).secret, undefined);
});

const rejects = test.macro({
  exec(t, line: string, problem: RegExp) {
    const error = t.throws(() => parse(line.split(' ')), { instanceOf: ConfigError });
    t.regex(error.message, problem);
  },
  title: (_, line) => `option parsing rejects ${line}`,
});

test(
  rejects,
  '--op write',
  /'--op <\w+>' argument 'write' is invalid. Expected one of put, get, mixed/,
);
test(
  rejects,
  '--outstanding 64,none',
  /'--outstanding <\w+>' argument '64,none' is invalid. Expected up to 20 integers from 1 to 10000/,
);
test(
  rejects,
  '--seconds 0',
  /'--seconds <\w+>' argument '0' is invalid. Expected a number from 0.1/,
);
test(rejects, '--seconds soon', /'--seconds <\w+>' argument 'soon' is invalid. Expected a number/);
test(
  rejects,
  '--size 100000000',
  /'--size <\w+>' argument '100000000' is invalid.* integer from 1 to/,
);
test(rejects, '--keys 0', /'--keys <\w+>' argument '0' is invalid/);
test(
  rejects,
  '--keys 10,20,30',
  /'--keys <\w+>' argument '10,20,30' is invalid. Expected .*, or two to compare/,
);
test(rejects, '--keys 10,10', /--keys 10,10: the two key counts must differ/);
test(rejects, '--keys 10,20 --curve', /--keys and --curve: only one comparison can run at a time/);
test(rejects, '--keys 10,20 --runtime async,threaded', /--runtime and --keys: only one comparison/);
test(rejects, '--curve --runtime async,threaded', /--runtime and --curve: only one comparison/);
test(rejects, '--curve --open', /(?=.*'--open\b)(?=.*'--curve\b).* cannot be used with/);
test(rejects, '--open --access.keys keys', /--open cannot be combined with access\.keys/);
test(
  rejects,
  '--runtime green',
  /'--runtime <\w+>' argument 'green' is invalid. Expected async, threaded, or both/,
);
test(
  rejects,
  '--runtime async,async',
  /'--runtime <\w+>' argument 'async,async' is invalid. Expected/,
);
test(rejects, '--rounds 0', /'--rounds <\w+>' argument '0' is invalid/);
test(rejects, '--nodes 99', /'--nodes <\w+>' argument '99' is invalid.* from 1 to 15/);
test(rejects, '--second 5', /unknown option '--second' \(Did you mean --seconds\?/);
test(rejects, '--raft.heartbeat 400', /raft\.election starts at 300 ms/);
