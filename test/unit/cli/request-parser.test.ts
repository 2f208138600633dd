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

const reads = test.macro({
  exec(t, line: string, op: string, args: object) {
    t.deepEqual(parseLine(line), { kind: 'Request', op, args });
  },
  title: (_, line, op, args) => `parseLine parses ${line} as ${op} ${toJson(args)}`,
});

test(reads, 'put a 1', 'put', { key: 'a', value: 1 });
test(reads, '  PUT\ta   1  ', 'put', { key: 'a', value: 1 });
test(reads, 'put a hello', 'put', { key: 'a', value: 'hello' });
test(reads, 'put a hello big  world', 'put', { key: 'a', value: 'hello big  world' });
test(reads, 'put a "1"', 'put', { key: 'a', value: '1' });
test(reads, 'put a ""', 'put', { key: 'a', value: '' });
test(reads, 'put a null', 'put', { key: 'a', value: null });
test(reads, 'put a {"b": [1, 2]}', 'put', { key: 'a', value: { b: [1, 2] } });
test(reads, "put a '5'", 'put', { key: 'a', value: 5 });
test(reads, 'put a 9007199254740993', 'put', { key: 'a', value: 9007199254740993n });
test(reads, 'put a {"b": 1234567890123456789}', 'put', {
  key: 'a',
  value: { b: 1234567890123456789n },
});
test(reads, 'put a 007', 'put', { key: 'a', value: '007' });
test(reads, 'put a 5"', 'put', { key: 'a', value: '5"' });
test(reads, 'put a "b","c"', 'put', { key: 'a', value: '"b","c"' });
test(reads, 'put a “b” and “c”', 'put', { key: 'a', value: '“b” and “c”' });
test(reads, "put a it's", 'put', { key: 'a', value: "it's" });
test(reads, 'put a \'{"b": 1}\'', 'put', { key: 'a', value: { b: 1 } });
test(reads, 'put 1 2', 'put', { key: '1', value: 2 });
test(reads, 'put "a b" 1', 'put', { key: 'a b', value: 1 });
test(reads, "put 'a \"b' 1", 'put', { key: 'a "b', value: 1 });
test(reads, 'put "\\u00e4\\n" 1', 'put', { key: 'ä\n', value: 1 });
test(reads, 'put "a" "b c"', 'put', { key: 'a', value: 'b c' });
test(reads, 'get put', 'get', { key: 'put' });
test(reads, 'get orders/17#x', 'get', { key: 'orders/17#x' });
test(reads, 'grant 5000', 'lease.grant', { ttl: 5000 });
test(reads, 'lease 7 a 1', 'put', { key: 'a', value: 1, lease: 7 });
test(reads, 'keep 7', 'lease.keep', { lease: 7 });
test(reads, 'revoke 7', 'lease.revoke', { lease: 7 });
test(reads, 'cas a 1 2', 'cas', { key: 'a', expect: { value: 1 }, value: 2 });
test(reads, 'cas a one two', 'cas', { key: 'a', expect: { value: 'one' }, value: 'two' });
test(reads, "cas a '5' 2", 'cas', { key: 'a', expect: { value: 5 }, value: 2 });
test(reads, "cas a 'absent' 2", 'cas', { key: 'a', expect: { value: 'absent' }, value: 2 });
test(reads, 'cas a "5" 2', 'cas', { key: 'a', expect: { value: '5' }, value: 2 });
test(reads, 'cas a absent 2', 'cas', { key: 'a', expect: { absent: true }, value: 2 });
test(reads, 'cas a "absent" 2', 'cas', { key: 'a', expect: { value: 'absent' }, value: 2 });
test(reads, 'cas a rev:7 2', 'cas', { key: 'a', expect: { rev: 7 }, value: 2 });
test(reads, 'cas a {"rev": 7} 2', 'cas', { key: 'a', expect: { rev: 7 }, value: 2 });
test(reads, 'cas a {"value": {"x": 1}} {"x": 2}', 'cas', {
  key: 'a',
  expect: { value: { x: 1 } },
  value: { x: 2 },
});
test(reads, 'cas a {"absent": true} 2', 'cas', { key: 'a', expect: { absent: true }, value: 2 });
test(reads, 'cas a {"x": 1} 2', 'cas', { key: 'a', expect: { value: { x: 1 } }, value: 2 });
test(reads, 'cas a ["]"] 2', 'cas', { key: 'a', expect: { value: [']'] }, value: 2 });
test(reads, 'range a b', 'range', { from: 'a', to: 'b' });
test(reads, 'prefix orders/', 'range', { prefix: 'orders/' });
test(reads, 'prefix ""', 'range', { prefix: '' });
test(reads, 'add 6 tcp://h:1 tcp://h:2 tcp://h:3', 'member.add', {
  node: { id: 6, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' },
});
test(reads, 'promote 6', 'member.promote', { node: 6 });
test(reads, 'remove 6', 'member.remove', { node: 6 });
test(reads, 'transfer', 'transfer', {});
test(reads, 'transfer 2', 'transfer', { to: 2 });
test(reads, '{"op":"txn","if":[]}', 'txn', { if: [] });
test(reads, '{"op":"get","key":"a","read":"stale"}', 'get', { key: 'a', read: 'stale' });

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

const refuses = test.macro({
  exec(t, line: string, message: RegExp) {
    const parsed = parseLine(line);
    t.is(parsed.kind, 'Invalid');
    t.regex(parsed.kind === 'Invalid' ? parsed.message : '', message);
  },
  title: (_, line, message: RegExp) => `parseLine rejects ${line} with ${message.source}`,
});

test(refuses, 'put', /^put: KEY is missing; usage: put KEY VALUE$/);
test(refuses, 'put a', /^put: VALUE is missing; usage: put KEY VALUE$/);
test(refuses, 'get a b', /^get: "b" is too much .* usage: get KEY$/);
test(refuses, 'status now', /"now" is too much/);
test(refuses, 'transfer 1 2', /usage: transfer \[ID\]$/);
test(refuses, 'get "a', /a double quote is not closed; usage: get KEY/);
test(refuses, "get 'a", /a single quote is not closed/);
test(refuses, 'get "a"b', /white space is missing before "b"/);
test(refuses, 'get "\\x"', /^get: column 6: the backslash before x .*: write \\\\/);
test(refuses, ' put "a\tb" 1', /^put: column 8: found a tab \(U\+0009\) .*: write \\t/);
test(refuses, 'put “a b” 1', /^put: column 5: “ \(U\+201C\) is no quote here: write "/);
test(refuses, 'put a “b”', /column 7: found “ \(U\+201C\)/);
test(
  refuses,
  'put a {b: 1}',
  /column 8: found b .*: write "b"; to keep it as text, write "\{b: 1\}"/,
);
test(refuses, "put a '{b: 1}'", /column 9: found b/);
test(refuses, 'put a {"b": 1,}', /column 15: found } .*: leave out the comma before it/);
test(refuses, 'put a {', /column 8: found the end/);
test(refuses, 'put a {"b": 1, "b": 2}', /"b" is there twice \(columns 8 and 16\)/);
test(refuses, 'put a "C:\\data"', /column 10: the backslash before d/);
test(refuses, 'put a "b', /column 7: a double quote is not closed/);
test(refuses, 'put a 123456789012345678901', /more than 64 bits: write it in double quotes/);
test(refuses, 'cas a {b: 1} 2', /column 8: found b/);
test(refuses, 'cas a rev:9007199254740993 2', /9007199254740993 is beyond all revs/);
test(refuses, 'cas a {"rev": 9007199254740993} 2', /is beyond all revs/);
test(refuses, '  {"op":"get","key":"a"},', /column 25: found , .*: leave it out/);
test(refuses, '{“op”:"get"}', /column 2: found “ \(U\+201C\) .*: write "/);
test(refuses, 'cas a {"x": 1 2', /a bracket is not closed/);
test(refuses, 'changes now', /SINCE must be a whole number, found "now"/);
test(refuses, 'changes -1', /SINCE must be a whole number/);
test(refuses, 'remove 99999999999999999999', /ID must be a whole number/);
test(refuses, 'ptu a 1', /^"ptu" is no command; did you mean put KEY VALUE\?$/);
test(refuses, 'frobnicate', /is no command; there are put, get, delete, cas, /);
test(refuses, '{"op":', /must be a request as JSON/);
test(refuses, '{"key":"a"}', /needs an "op"/);
test(refuses, '{"op":"get","id":-1}', /"id" of a request must be a whole number/);

test('every documented command exists exactly once', (t) => {
  const usages = LINE_COMMANDS.map(usage);
  const known = [
    'put KEY VALUE|get KEY|delete KEY|cas KEY EXPECT VALUE|range FROM TO|prefix P|changes SINCE',
    'watch [PREFIX] [SINCE]|grant TTL|lease LEASE KEY VALUE|keep LEASE|revoke LEASE|demote ID',
    'status|page|members|add ID PEER CLIENT EVENTS|promote ID|remove ID|transfer [ID]|snapshot',
  ];
  for (const one of known.join('|').split('|')) t.true(usages.includes(one), one);
  t.is(new Set(LINE_COMMANDS.map(({ name }) => name)).size, usages.length);
});

const OWN = {
  id: ['N', 'which node'],
  json: [null, 'a boolean flag'],
  record: ['BYTES', 'a setting with an optional value', '64'],
} as const;

const readsOptions = test.macro({
  exec(t, argv: string, expected: object) {
    const none = { options: {}, settings: {}, configFile: null, positionals: [] };
    const typed = argv.split(' ').filter(Boolean);
    t.deepEqual(parseCommandLine(typed, OWN), { ...none, ...expected });
  },
  title: (_, argv) => `readsOptions "${argv}"`,
});

test(readsOptions, '', {});
test(readsOptions, '--id 3', { options: { id: '3' } });
test(readsOptions, '--id=3 --json', { options: { id: '3', json: '' } });
test(readsOptions, '--config a.json', { configFile: 'a.json' });
test(readsOptions, '--data /x --cluster y', { settings: { data: '/x', cluster: 'y' } });
test(readsOptions, '--raft.heartbeat 40 --wal.segmentBytes=9', {
  settings: { 'raft.heartbeat': '40', 'wal.segmentBytes': '9' },
});
test(readsOptions, '--record --id 3', { options: { id: '3' }, settings: { 'record.bytes': '64' } });
test(readsOptions, '--record=9', { settings: { 'record.bytes': '9' } });
test(readsOptions, '--record.bytes 9', { settings: { 'record.bytes': '9' } });
test(readsOptions, '--log debug', { settings: { 'log.level': 'debug' } });
test(readsOptions, '--nodes 3', { settings: { nodes: '3' } });
test(readsOptions, '--raft.diskStall -5', { settings: { 'raft.diskStall': '-5' } });
test(readsOptions, '--data=--odd', { settings: { data: '--odd' } });

test('parseCommandLine keeps positional arguments in order', (t) => {
  const { positionals, options } = parseCommandLine(['raft.', '--json', 'kv.a'], OWN, true);
  t.deepEqual(positionals, ['raft.', 'kv.a']);
  t.deepEqual(options, { json: '' });
});

const refusesOptions = test.macro({
  exec(t, argv: string, ...problems: string[]) {
    const error = t.throws(() => parseCommandLine(argv.split(' '), OWN), {
      instanceOf: ConfigError,
    });
    t.deepEqual(error?.problems, problems);
  },
  title: (_, argv, ...problems) => `parseCommandLine rejects "${argv}": ${problems.join('; ')}`,
});

test(refusesOptions, '--hartbeat 4', '--hartbeat is no option; --help lists them');
test(
  refusesOptions,
  '--raft.hartbeat 4',
  '--raft.hartbeat is no option; did you mean --raft.heartbeat?',
);
test(refusesOptions, '--jsn', '--jsn is no option; did you mean --json?');
test(refusesOptions, 'fast', '"fast": nothing is expected here');
test(refusesOptions, '--json fast', '"fast": nothing is expected here');
test(refusesOptions, '--json=yes', '--json takes no value; found "yes"');
test(refusesOptions, '--record=', '--record needs a value: --record BYTES');
test(refusesOptions, '--record --record.bytes 5', '--record.bytes is given twice');
test(refusesOptions, '--id', '--id needs a value: --id N');
test(refusesOptions, '--id --json', '--id needs a value: --id N');
test(refusesOptions, '--data=', '--data needs a value: --data DIR');
test(refusesOptions, '--id 1 --id 2', '--id is given twice');
test(refusesOptions, '--log info --log.level warn', '--log.level is given twice');
test(
  refusesOptions,
  '--idd 3 x -j',
  '--idd is no option; did you mean --id?',
  '"x": nothing is expected here',
  '-j is no option; --help lists them',
);
test(refusesOptions, '—json', '"—json" begins with — (U+2014): write --');
test(
  refusesOptions,
  '--id donn\ufffdes',
  '"donn\ufffdes" holds bytes that are not UTF-8, shown as \ufffd',
);
test(refusesOptions, '--constructor 1', '--constructor is no option; --help lists them');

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
    t.regex(
      error?.message ?? '',
      /^--nodes \d: the configuration has 5 nodes; allowed is .* 1 to 5/,
    );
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

  const given = parseCommandLine(['--config', pipe, '--nodes', '1', '--raft.heartbeat', '30'], {});
  const config = resolveConfig(given);
  t.like(config, { cluster: 'piped', nodes: nodes.slice(0, 1), raft: { heartbeat: 30 } });
  const again = parseCommandLine(toArgv(inlinePipedConfig(given, config)), {});
  t.is(again.configFile, null);
  t.deepEqual(resolveConfig(again), config);
});
