import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import {
  inlinePipedConfig,
  parseCommandLine,
  resolveConfig,
  toArgv,
} from '../../../lib/cli/arguments.ts';
import { LINE_COMMANDS, parseLine, usage } from '../../../lib/cli/request-parser.ts';
import { toJson } from '../../../lib/protocol/msgpack/to-text.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const parses = test.macro({
  exec(t, line: string, op: string, args: object) {
    t.deepEqual(parseLine(line), { kind: 'Request', op, args });
  },
  title: (_, line, op, args) => `parseLine parses ${line} as ${op} ${toJson(args)}`,
});

test(parses, 'put a 1', 'put', { key: 'a', value: 1 });
test(parses, '  PUT\ta   1  ', 'put', { key: 'a', value: 1 });
test(parses, 'put a hello', 'put', { key: 'a', value: 'hello' });
test(parses, 'put a hello big  world', 'put', { key: 'a', value: 'hello big  world' });
test(parses, 'put a "1"', 'put', { key: 'a', value: '1' });
test(parses, 'put a ""', 'put', { key: 'a', value: '' });
test(parses, 'put a null', 'put', { key: 'a', value: null });
test(parses, 'put a {"b": [1, 2]}', 'put', { key: 'a', value: { b: [1, 2] } });
test(parses, "put a '5'", 'put', { key: 'a', value: 5 });
test(parses, 'put a 9007199254740993', 'put', { key: 'a', value: 9007199254740993n });
test(parses, 'put a {"b": 1234567890123456789}', 'put', {
  key: 'a',
  value: { b: 1234567890123456789n },
});
test(parses, 'put a 007', 'put', { key: 'a', value: '007' });
test(parses, 'put a 5"', 'put', { key: 'a', value: '5"' });
test(parses, 'put a "b","c"', 'put', { key: 'a', value: '"b","c"' });
test(parses, 'put a “b” and “c”', 'put', { key: 'a', value: '“b” and “c”' });
test(parses, "put a it's", 'put', { key: 'a', value: "it's" });
test(parses, 'put a \'{"b": 1}\'', 'put', { key: 'a', value: { b: 1 } });
test(parses, 'put 1 2', 'put', { key: '1', value: 2 });
test(parses, 'put "a b" 1', 'put', { key: 'a b', value: 1 });
test(parses, "put 'a \"b' 1", 'put', { key: 'a "b', value: 1 });
test(parses, 'put "\\u00e4\\n" 1', 'put', { key: 'ä\n', value: 1 });
test(parses, 'put "a" "b c"', 'put', { key: 'a', value: 'b c' });
test(parses, 'get put', 'get', { key: 'put' });
test(parses, 'get orders/17#x', 'get', { key: 'orders/17#x' });
test(parses, 'grant 5000', 'lease.grant', { ttl: 5000 });
test(parses, 'lease 7 a 1', 'put', { key: 'a', value: 1, lease: 7 });
test(parses, 'keep 7', 'lease.keep', { lease: 7 });
test(parses, 'revoke 7', 'lease.revoke', { lease: 7 });
test(parses, 'cas a 1 2', 'cas', { key: 'a', expect: { value: 1 }, value: 2 });
test(parses, 'cas a one two', 'cas', { key: 'a', expect: { value: 'one' }, value: 'two' });
test(parses, "cas a '5' 2", 'cas', { key: 'a', expect: { value: 5 }, value: 2 });
test(parses, "cas a 'absent' 2", 'cas', { key: 'a', expect: { value: 'absent' }, value: 2 });
test(parses, 'cas a "5" 2', 'cas', { key: 'a', expect: { value: '5' }, value: 2 });
test(parses, 'cas a absent 2', 'cas', { key: 'a', expect: { absent: true }, value: 2 });
test(parses, 'cas a "absent" 2', 'cas', { key: 'a', expect: { value: 'absent' }, value: 2 });
test(parses, 'cas a rev:7 2', 'cas', { key: 'a', expect: { rev: 7 }, value: 2 });
test(parses, 'cas a {"rev": 7} 2', 'cas', { key: 'a', expect: { rev: 7 }, value: 2 });
test(parses, 'cas a {"value": {"x": 1}} {"x": 2}', 'cas', {
  key: 'a',
  expect: { value: { x: 1 } },
  value: { x: 2 },
});
test(parses, 'cas a {"absent": true} 2', 'cas', { key: 'a', expect: { absent: true }, value: 2 });
test(parses, 'cas a {"x": 1} 2', 'cas', { key: 'a', expect: { value: { x: 1 } }, value: 2 });
test(parses, 'cas a ["]"] 2', 'cas', { key: 'a', expect: { value: [']'] }, value: 2 });
test(parses, 'range a b', 'range', { from: 'a', to: 'b' });
test(parses, 'prefix orders/', 'range', { prefix: 'orders/' });
test(parses, 'prefix ""', 'range', { prefix: '' });
test(parses, 'add 6 tcp://h:1 tcp://h:2 tcp://h:3', 'member.add', {
  node: { id: 6, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' },
});
test(parses, 'promote 6', 'member.promote', { node: 6 });
test(parses, 'remove 6', 'member.remove', { node: 6 });
test(parses, 'transfer', 'transfer', {});
test(parses, 'transfer 2', 'transfer', { to: 2 });
test(parses, '{"op":"txn","if":[]}', 'txn', { if: [] });
test(parses, '{"op":"get","key":"a","read":"stale"}', 'get', { key: 'a', read: 'stale' });

test('parseLine treats Unicode spaces and byte-order marks as whitespace', (t) => {
  t.deepEqual(parseLine('\ufeff put\u00a0a\u3000 1\u00a0'), parseLine('put a 1'));
  t.deepEqual(parseLine('\ufeff{"op":"get"}\u00a0'), parseLine('{"op":"get"}'));
});

test('a raw membership request can name the member by its id', (t) => {
  const line = '{"id":6,"op":"member.remove"}';
  t.deepEqual(parseLine(line), { kind: 'Request', op: 'member.remove', args: { node: 6 }, id: 6 });
});

test('the id of a raw request is not passed as an argument', (t) => {
  const line = '{"id":7,"op":"get","key":"a"}';
  t.deepEqual(parseLine(line), { kind: 'Request', op: 'get', args: { key: 'a' }, id: 7 });
});

const blank = test.macro({
  exec(t, line: string) {
    t.deepEqual(parseLine(line), { kind: 'Blank' });
  },
  title: (_, line) => `parseLine treats ${JSON.stringify(line)} as blank`,
});

test(blank, '');
test(blank, ' \t ');
test(blank, '# put a 1');

const rejects = test.macro({
  exec(t, line: string, message: RegExp) {
    const parsed = parseLine(line);
    t.is(parsed.kind, 'Invalid');
    t.regex(parsed.kind === 'Invalid' ? parsed.message : '', message);
  },
  title: (_, line, message: RegExp) => `parseLine rejects ${line} with ${message.source}`,
});

test(rejects, 'put', /^put: KEY is missing; usage: put KEY VALUE$/);
test(rejects, 'put a', /^put: VALUE is missing; usage: put KEY VALUE$/);
test(rejects, 'get a b', /^get: unexpected argument "b" .* usage: get KEY$/);
test(rejects, 'status now', /unexpected argument "now"/);
test(rejects, 'transfer 1 2', /usage: transfer \[ID\]$/);
test(rejects, 'get "a', /unterminated double quote; usage: get KEY/);
test(rejects, "get 'a", /unterminated single quote/);
test(rejects, 'get "a"b', /missing whitespace before "b"/);
test(rejects, 'get "\\x"', /^get: column 5: Bad escaped character/);
test(rejects, ' put "a\tb" 1', /^put: column 6: Bad control character/);
test(rejects, 'put “a b” 1', /^put: column 5: “ is not a valid quote; use "/);
test(rejects, 'put a “b”', /Unexpected token '“'/);
test(rejects, 'put a {b: 1}', /Expected property name .*; to store it as text, use "\{b: 1\}"/);
test(rejects, "put a '{b: 1}'", /Expected property name/);
test(rejects, 'put a {"b": 1,}', /Expected double-quoted property name .* column 9/);
test(rejects, 'put a {', /Expected property name/);
test(rejects, 'put a {"b": 1, "b": 2}', /duplicate field "b"/);
test(rejects, 'put a "C:\\data"', /Bad escaped character/);
test(rejects, 'put a "b', /Unterminated string/);
test(rejects, 'put a 123456789012345678901', /does not fit in 64 bits; quote it/);
test(rejects, 'cas a {b: 1} 2', /Expected property name/);
test(rejects, 'cas a rev:9007199254740993 2', /9007199254740993 is out of range/);
test(rejects, 'cas a {"rev": 9007199254740993} 2', /is out of range/);
test(rejects, '  {"op":"get","key":"a"},', /after JSON .* column 25/);
test(rejects, '{“op”:"get"}', /Expected property name .* column 2/);
test(rejects, 'cas a {"x": 1 2', /unclosed bracket/);
test(rejects, 'changes now', /SINCE must be a non-negative integer, found "now"/);
test(rejects, 'changes -1', /SINCE must be a non-negative integer/);
test(rejects, 'remove 99999999999999999999', /ID must be a non-negative integer/);
test(rejects, 'ptu a 1', /^unknown command "ptu"; did you mean put KEY VALUE\?$/);
test(
  rejects,
  'frobnicate',
  /unknown command "frobnicate"; the commands are put, get, delete, cas, /,
);
test(rejects, '{"op":', /must be a JSON request/);
test(rejects, '{"key":"a"}', /requires an "op"/);
test(rejects, '{"op":"get","id":-1}', /"id" of a request must be a non-negative integer/);

test('every documented command exists exactly once', (t) => {
  const usages = LINE_COMMANDS.map(usage);
  const documented = [
    'put KEY VALUE|get KEY|delete KEY|cas KEY EXPECT VALUE|range FROM TO|prefix P|changes SINCE',
    'watch [PREFIX] [SINCE]|grant TTL|lease LEASE KEY VALUE|keep LEASE|revoke LEASE|demote ID',
    'status|page|members|add ID PEER CLIENT EVENTS|promote ID|remove ID|transfer [ID]|snapshot',
  ];
  for (const synopsis of documented.join('|').split('|'))
    t.true(usages.includes(synopsis), synopsis);
  t.is(new Set(LINE_COMMANDS.map(({ name }) => name)).size, usages.length);
});

const OPTIONS = {
  id: ['N', 'which node'],
  json: [null, 'a boolean flag'],
  record: ['BYTES', 'a setting with an optional value', '64'],
} as const;

const parsesOptions = test.macro({
  exec(t, argv: string, expected: object) {
    const emptyArgs = { options: {}, settings: {}, configFile: null, positionals: [] };
    const words = argv.split(' ').filter(Boolean);
    t.deepEqual(parseCommandLine(words, OPTIONS), { ...emptyArgs, ...expected });
  },
  title: (_, argv) => `parseCommandLine accepts "${argv}"`,
});

test(parsesOptions, '', {});
test(parsesOptions, '--id 3', { options: { id: '3' } });
test(parsesOptions, '--id=3 --json', { options: { id: '3', json: '' } });
test(parsesOptions, '--config a.json', { configFile: 'a.json' });
test(parsesOptions, '--data /x --cluster y', { settings: { data: '/x', cluster: 'y' } });
test(parsesOptions, '--raft.heartbeat 40 --wal.segmentBytes=9', {
  settings: { 'raft.heartbeat': '40', 'wal.segmentBytes': '9' },
});
test(parsesOptions, '--record --id 3', {
  options: { id: '3' },
  settings: { 'record.bytes': '64' },
});
test(parsesOptions, '--record=9', { settings: { 'record.bytes': '9' } });
test(parsesOptions, '--record.bytes 9', { settings: { 'record.bytes': '9' } });
test(parsesOptions, '--log debug', { settings: { 'log.level': 'debug' } });
test(parsesOptions, '--nodes 3', { settings: { nodes: '3' } });
test(parsesOptions, '--raft.diskStall -5', { settings: { 'raft.diskStall': '-5' } });
test(parsesOptions, '--data=--odd', { settings: { data: '--odd' } });

test('parseCommandLine keeps positional arguments in order', (t) => {
  const { positionals, options } = parseCommandLine(['raft.', '--json', 'kv.a'], OPTIONS, true);
  t.deepEqual(positionals, ['raft.', 'kv.a']);
  t.deepEqual(options, { json: '' });
});

const rejectsOptions = test.macro({
  exec(t, argv: string, ...problems: string[]) {
    const error = t.throws(() => parseCommandLine(argv.split(' '), OPTIONS), {
      instanceOf: ConfigError,
    });
    t.deepEqual(error?.problems, problems);
  },
  title: (_, argv, ...problems) => `parseCommandLine rejects "${argv}": ${problems.join('; ')}`,
});

test(rejectsOptions, '--hartbeat 4', 'unknown option --hartbeat; use --help to list the options');
test(
  rejectsOptions,
  '--raft.hartbeat 4',
  'unknown option --raft.hartbeat; did you mean --raft.heartbeat?',
);
test(rejectsOptions, '--jsn', 'unknown option --jsn; did you mean --json?');
test(rejectsOptions, 'fast', 'unexpected argument "fast"');
test(rejectsOptions, '--json fast', 'unexpected argument "fast"');
test(rejectsOptions, '--json=yes', '--json does not take a value; found "yes"');
test(rejectsOptions, '--record=', '--record requires a value: --record BYTES');
test(rejectsOptions, '--record --record.bytes 5', '--record.bytes is specified more than once');
test(rejectsOptions, '--id', '--id requires a value: --id N');
test(rejectsOptions, '--id --json', '--id requires a value: --id N');
test(rejectsOptions, '--data=', '--data requires a value: --data DIR');
test(rejectsOptions, '--id 1 --id 2', '--id is specified more than once');
test(rejectsOptions, '--log info --log.level warn', '--log.level is specified more than once');
test(
  rejectsOptions,
  '--idd 3 x -j',
  'unknown option --idd; did you mean --id?',
  'unexpected argument "x"',
  'unknown option -j; use --help to list the options',
);
test(
  rejectsOptions,
  '—json',
  '"—json" starts with — (U+2014); options start with two hyphens (--)',
);
test(
  rejectsOptions,
  '--id donn\ufffdes',
  '"donn\ufffdes" contains invalid UTF-8 (shown as \ufffd)',
);
test(
  rejectsOptions,
  '--constructor 1',
  'unknown option --constructor; use --help to list the options',
);

test('--nodes K selects the first K configured nodes', (t) => {
  const config = resolveConfig(parseCommandLine(['--nodes', '3'], {}));
  t.deepEqual(
    config.nodes.map(({ id }) => id),
    [1, 2, 3],
  );
});

test('--nodes also accepts a node list as JSON', (t) => {
  const node = { id: 9, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
  t.deepEqual(resolveConfig(parseCommandLine(['--nodes', JSON.stringify([node])], {})).nodes, [
    node,
  ]);
});

for (const count of ['0', '6']) {
  test(`--nodes ${count} is rejected with the valid range when five nodes are configured`, (t) => {
    const error = t.throws(() => resolveConfig(parseCommandLine(['--nodes', count], {})), {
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

  const args = parseCommandLine(['--config', pipe, '--nodes', '1', '--raft.heartbeat', '30'], {});
  const config = resolveConfig(args);
  t.like(config, { cluster: 'piped', nodes: nodes.slice(0, 1), raft: { heartbeat: 30 } });
  const childArgs = parseCommandLine(toArgv(inlinePipedConfig(args, config)), {});
  t.is(childArgs.configFile, null);
  t.deepEqual(resolveConfig(childArgs), config);
});
