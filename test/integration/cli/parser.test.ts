import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { parseCommandLine } from '../../../bench/parse-command-line.ts';
import { integer } from '../../../config/values.ts';
import { inlinePipedConfig, resolveConfig, toArgv } from '../../../lib/cli/settings.ts';
import { LOCK } from '../../../lib/cli/syntax/lock.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const SYNTAX = {
  summary: 'test the parser',
  arguments: '[KEY] [VALUE]',
  options: {
    id: ['N', 'which node', integer(1, 9)],
    json: [null, 'a boolean flag'],
    'no-atomic': [null, 'a flag that only looks like a negation'],
    allow: ['GRANT...', 'a list'],
    wait: [null, 'a flag that qualifies another'],
    record: ['BYTES', 'a setting with an optional value', '64'],
  },
  exclusive: [['no-atomic', ['allow', 'json']]],
  requires: { wait: ['id', 'json'] },
} as const;

const parse = (argv: readonly string[]) => parseCommandLine(argv, SYNTAX);

const parsesOptions = test.macro({
  exec(t, argv: string, expected: object) {
    const emptyArgs = { options: {}, settings: {}, configFile: null, positionals: [] };
    t.deepEqual(parse(argv.split(' ').filter(Boolean)), { ...emptyArgs, ...expected });
  },
  title: (_, argv) => `the parser accepts "${argv}"`,
});

test(parsesOptions, '', {});
test(parsesOptions, '--id 3', { options: { id: 3 } });
test(parsesOptions, '--id=3 --json', { options: { id: 3, json: true } });
test(parsesOptions, '--config a.json', { configFile: 'a.json' });
test(parsesOptions, '--data /x --cluster y', { settings: { data: '/x', cluster: 'y' } });
test(parsesOptions, '--raft.heartbeat 40 --wal.segmentBytes=9', {
  settings: { 'raft.heartbeat': '40', 'wal.segmentBytes': '9' },
});
test(parsesOptions, '--record --id 3', {
  options: { id: 3 },
  settings: { 'record.bytes': '64' },
});
test(parsesOptions, '--record=9', { settings: { 'record.bytes': '9' } });
test(parsesOptions, '--record.bytes 9', { settings: { 'record.bytes': '9' } });
test(parsesOptions, '--log debug', { settings: { 'log.level': 'debug' } });
test(parsesOptions, '--nodes 3', { settings: { nodes: '3' } });
test(parsesOptions, '--raft.diskStall -5', { settings: { 'raft.diskStall': '-5' } });
test(parsesOptions, '--data=--odd', { settings: { data: '--odd' } });
test(parsesOptions, '--data -x', { settings: { data: '-x' } });
test(parsesOptions, '--no-atomic', { options: { 'no-atomic': true } });
test(parsesOptions, '--allow a b --json --allow c', {
  options: { allow: ['a', 'b', 'c'], json: true },
});
test(parsesOptions, '--wait --json', { options: { wait: true, json: true } });

test('arguments stay text, also if they look like numbers or start with a dash', (t) => {
  for (const text of ['007', '1e3', '', '-', '-5', '-.5', '-5 degrees', '-1,2', '— hello']) {
    t.like(parse([text, '--json', text]), { positionals: [text, text], options: { json: true } });
  }
  t.deepEqual(parse(['-5x', '--', '--help']).positionals, ['-5x', '--help']);
});

test('the options of a wrapper end where the other program starts', (t) => {
  for (const line of ['--try a ls', 'a --try ls', 'a --try -- ls', '--try a -- ls']) {
    const args = parseCommandLine([...line.split(' '), '--ttl', '--', '-h'], LOCK);
    t.deepEqual(
      [args.options, args.positionals],
      [{ try: true }, ['a', 'ls', '--ttl', '--', '-h']],
      line,
    );
  }
  t.deepEqual(parseCommandLine(['--', '-a', 'ls', '--try'], LOCK).positionals, [
    '-a',
    'ls',
    '--try',
  ]);
});

const rejectsOptions = test.macro({
  exec(t, argv: string, message: RegExp) {
    t.throws(() => parse(argv.split(' ')), { instanceOf: ConfigError, message });
  },
  title: (_, argv) => `the parser rejects "${argv}"`,
});

test(rejectsOptions, '--raft.hartbeat 4', /'--raft.hartbeat' \(Did you mean --raft.heartbeat\?/);
test(rejectsOptions, '--jsn', /'--jsn' \(Did you mean --json\?/);
test(rejectsOptions, 'a -x', /unknown option '-x'\nusage: PROGRAM \[options\] \[KEY\] \[VALUE\]/);
test(rejectsOptions, '-5x --jsn', /unknown option '--jsn'/);
test(rejectsOptions, '--constructor 1', /unknown option '--constructor'/);
test(rejectsOptions, 'a b c', /too many arguments.*: a, b, c/);
test(rejectsOptions, '--json=yes', /unknown option '--json=yes'/);
test(rejectsOptions, '--record=', /--record requires a value: --record BYTES/);
test(rejectsOptions, '--record --record.bytes 5', /--record.bytes is specified more than once/);
test(rejectsOptions, '--id', /'--id <N>' argument missing/);
test(
  rejectsOptions,
  '--id 0',
  /'--id <N>' argument '0' is invalid. Expected an integer from 1 to 9/,
);
test(rejectsOptions, '--data --json', /--data requires a value: --data DIR/);
test(rejectsOptions, '--data=', /--data requires a value: --data DIR/);
test(rejectsOptions, '--id 1 --id 2', /--id is specified more than once/);
test(rejectsOptions, '--log info --log.level warn', /--log.level is specified more than once/);
test(rejectsOptions, '--json --no-atomic', /'--json' cannot be used with option '--no-atomic'/);
test(rejectsOptions, '--wait', /--wait requires --id or --json/);
test(rejectsOptions, '--secret=0123', /^unknown option --secret; \D*RAFTMQ_SECRET$/);
test(rejectsOptions, 'donn\ufffdes', /"donn\ufffdes" contains invalid UTF-8/);

test('--nodes K selects the first K configured nodes', (t) => {
  const config = resolveConfig(parse(['--nodes', '3']));
  t.deepEqual(
    config.nodes.map(({ id }) => id),
    [1, 2, 3],
  );
});

test('--nodes also accepts a node list as JSON', (t) => {
  const node = { id: 9, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
  t.deepEqual(resolveConfig(parse(['--nodes', JSON.stringify([node])])).nodes, [node]);
});

for (const count of ['0', '6']) {
  test(`--nodes ${count} is rejected with the valid range when five nodes are configured`, (t) => {
    const error = t.throws(() => resolveConfig(parse(['--nodes', count])), {
      instanceOf: ConfigError,
    });
    t.regex(error?.message ?? '', /^--nodes \d: the configuration has 5 nodes; expected .* 1 to 5/);
  });
}

test('a config file that is a pipe is read once and passed on as settings', (t) => {
  const folder = temporaryDirectory(t);
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const nodes = [1, 2].map((id) => {
    return { id, peer: `tcp://h:1${id}`, client: `tcp://h:2${id}`, events: `tcp://h:3${id}` };
  });
  const file = { cluster: 'piped', nodes, raft: { heartbeat: 40, election: [300, 500] } };
  spawn('sh', ['-c', 'printf %s "$1" > "$2"', 'sh', JSON.stringify(file), pipe]);

  const args = parse(['--config', pipe, '--nodes', '1', '--raft.heartbeat', '30']);
  const config = resolveConfig(args);
  t.like(config, { cluster: 'piped', nodes: nodes.slice(0, 1), raft: { heartbeat: 30 } });
  const childArgs = parse(toArgv(inlinePipedConfig(args, config)));
  t.is(childArgs.configFile, null);
  t.deepEqual(resolveConfig(childArgs), config);
});
