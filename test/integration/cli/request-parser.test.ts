import test from 'ava';
import { LINE_COMMANDS, parseLine, usage } from '../../../lib/cli/request-parser.ts';
import { toJson } from '../../../lib/protocol/msgpack/to-text.ts';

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
test(parses, 'put a #1 --', 'put', { key: 'a', value: '#1 --' });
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
test(rejects, 'put a [123456789012345678901]', /does not fit in 64 bits; quote it/);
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
