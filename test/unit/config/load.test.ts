import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { valueAt } from '../../../config/schema.ts';
import { SEGMENT_BYTES_MAX } from '../../../lib/storage/wal/segment.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { directory, type Input, load, loadErrors, NODE } from './fixture.ts';

test('the defaults are five nodes on loopback, ids 1 to 5', (t) => {
  const config = load();
  t.is(config.cluster, 'local');
  t.is(config.data, 'data');
  t.like(config.raft, { heartbeat: 50, election: [300, 600] });
  t.deepEqual(
    config.nodes,
    [1, 2, 3, 4, 5].map((id) => ({
      id,
      peer: `tcp://127.0.0.1:710${id}`,
      client: `tcp://127.0.0.1:720${id}`,
      events: `tcp://127.0.0.1:730${id}`,
      http: `http://127.0.0.1:740${id}`,
    })),
  );
});

test('flags override the environment, which overrides the file, which overrides the defaults', (t) => {
  const file = { cluster: 'file', data: 'file', raft: { heartbeat: 60, diskStall: 900 } };
  const environment = { RAFTMQ_cluster: 'environment', RAFTMQ_raft__heartbeat: '70' };
  const config = load({ flags: { cluster: 'flags' }, environment, file });
  t.is(config.cluster, 'flags');
  t.is(config.raft.heartbeat, 70);
  t.is(config.data, 'file');
  t.is(config.raft.diskStall, 900);
  t.deepEqual(config.raft.election, [300, 600]);
});

test('a load does not change the defaults of the next load', (t) => {
  load({ file: { raft: { heartbeat: 60 } } });
  t.is(load().raft.heartbeat, 50);
});

test('a list of nodes replaces the default list instead of merging with it', (t) => {
  t.deepEqual(load({ file: { nodes: [NODE] } }).nodes, [NODE]);
  t.deepEqual(load({ environment: { RAFTMQ_nodes: JSON.stringify([NODE]) } }).nodes, [NODE]);
});

test('variables without the RAFTMQ_ prefix are ignored', (t) => {
  const config = load({
    environment: { PATH: '/x', cluster: 'x', raft__heartbeat: '1', HOME: '' },
  });
  t.deepEqual(config, load());
});

test('variables that Kubernetes and Docker inject for a service named raftmq are ignored', (t) => {
  const environment = {
    RAFTMQ_SERVICE_HOST: '10.96.0.12',
    RAFTMQ_SERVICE_PORT: '7201',
    RAFTMQ_SERVICE_PORT_CLIENT: '7201',
    RAFTMQ_PORT: 'tcp://10.96.0.12:7201',
    RAFTMQ_PORT_7201_TCP: 'tcp://10.96.0.12:7201',
    RAFTMQ_PORT_7201_TCP_PROTO: 'tcp',
    RAFTMQ_PORT_7201_TCP_PORT: '7201',
    RAFTMQ_PORT_7201_TCP_ADDR: '10.96.0.12',
    RAFTMQ_HEADLESS_SERVICE_HOST: 'fd00::12',
    RAFTMQ_1_PORT: 'udp://10.96.0.12:7201',
    RAFTMQ_NAME: '/web/raftmq',
    RAFTMQ_ENV_NODE_VERSION: '24.0.0',
  };
  t.deepEqual(load({ environment }), load());
  t.throws(() => load({ environment: { RAFTMQ_PORT: '7201' } }), { message: /unknown setting/ });
});

test('variable names are case-insensitive', (t) => {
  const environment = { RAFTMQ_RAFT__INFLIGHTMESSAGES: '9', raftmq_raft__election: '200, 400' };
  const { raft } = load({ environment });
  t.is(raft.inflightMessages, 9);
  t.deepEqual(raft.election, [200, 400]);
});

const parses = test.macro({
  exec(t, path: string, text: string, value: unknown) {
    t.deepEqual(valueAt(load({ flags: { [path]: text } }), path), value);
  },
  title: (_, path, text, value) => `--${path} ${text} parses to ${JSON.stringify(value)}`,
});

test(parses, 'cluster', '12', '12');
test(parses, 'cluster', 'true', 'true');
test(parses, 'cluster', '007', '007');
test(parses, 'cluster', '1e3', '1e3');
test(parses, 'cluster', 'null', 'null');
test(parses, 'data', 'a:b.c__d', 'a:b.c__d');
test(parses, 'access.keys', '', '');
test(parses, 'data', '/var/lib/x', '/var/lib/x');
test(parses, 'raft.heartbeat', '40', 40);
test(parses, 'raft.election', '[400,800]', [400, 800]);
test(parses, 'raft.election', '400, 800', [400, 800]);
test(parses, 'db.historyRevs', '0', 0);
test(parses, 'log.level', 'debug', 'debug');

test('wal.segmentBytes is rejected above the largest segment that the log supports', (t) => {
  const flags = { 'wal.segmentBytes': `${SEGMENT_BYTES_MAX + 1}` };
  t.throws(() => load({ flags }), {
    instanceOf: ConfigError,
    message: /expected an integer/,
  });
});

/** Defines one test per row: the input fails with exactly one error, which contains all the input parts. */
function testRejections(rows: readonly (readonly [input: Input, ...parts: string[]])[]): void {
  for (const [input, ...parts] of rows) {
    test(`${JSON.stringify(input)} is rejected with: ${parts.join(' … ')}`, (t) => {
      const [message = '', ...others] = loadErrors(t, input);
      t.deepEqual(others, []);
      for (const part of parts) t.true(message.includes(part), message);
    });
  }
}

const flag = (path: string, value: string): Input => ({ flags: { [path]: value } });
const file = (content: unknown): Input => ({ file: content });
const variable = (name: string, value: string): Input => ({ environment: { [name]: value } });

const HEARTBEAT = 'raft.heartbeat';
const MS = 'expected an integer from 1 to 60000 (ms)';
testRejections([
  [flag(HEARTBEAT, 'fast'), 'raft.heartbeat (--raft.heartbeat): found "fast"', MS],
  [flag(HEARTBEAT, ''), 'found ""', MS],
  [flag(HEARTBEAT, '4.5'), 'found 4.5', MS],
  [flag(HEARTBEAT, '0x20'), 'found "0x20"', MS],
  [file({ raft: { heartbeat: '40' } }), 'raft.heartbeat (in FILE): found "40"', MS],
  [file({ raft: { heartbeat: null } }), 'found null', MS],
  [file('{"raft": {"heartbeat": 9007199254740993}}'), 'found 9007199254740993', MS],
  [
    variable('RAFTMQ_log__level', 'trace'),
    'log.level (RAFTMQ_log__level in the environment): found "trace"',
    'expected one of debug, info, warn, error',
  ],
  [file({ raft: { election: [300] } }), 'found [300]', 'two integers from 3 to 600000 (ms)'],
  [file({ cluster: 'a b' }), 'found "a b"', 'expected 1 to 64 letters, digits, ".", "_" or "-"'],
  [file({ raft: 5 }), 'raft in FILE: found 5, expected an object of settings'],
  [file([]), 'the configuration in FILE: found [], expected an object of settings'],
]);

// Unknown and repeated names.
testRejections([
  [
    file({ raft: { hartbeat: 4 } }),
    'unknown setting raft.hartbeat in FILE',
    'did you mean raft.heartbeat?',
  ],
  [file({ clint: {} }), 'unknown setting clint in FILE; did you mean client?'],
  [
    file({ wal: { xyzzy: 4 } }),
    'unknown setting wal.xyzzy in FILE; valid names are wal.segmentBytes',
  ],
  [variable('RAFTMQ_RAFT__HARTBEAT', '4'), 'did you mean RAFTMQ_raft__heartbeat?'],
  [
    { environment: { RAFTMQ_data: 'a', RAFTMQ_DATA: 'a' } },
    'data is set twice in the environment, as RAFTMQ_data and RAFTMQ_DATA; unset one',
  ],
  [file('{"__proto__": {"polluted": 1}}'), 'unknown setting __proto__ in FILE'],
  [
    file({ 'raft:heartbeat': 40 }),
    'unknown setting raft:heartbeat',
    'did you mean raft.heartbeat?',
  ],
  [variable('RAFTMQ_raft:heartbeat', '40'), 'did you mean RAFTMQ_raft__heartbeat?'],
  [variable('RAFTMQ_raft', '{"heartbeat":40}'), 'unknown setting RAFTMQ_raft in the environment'],
  [variable('RAFTMQ_nodes__0__id', '9'), 'unknown setting RAFTMQ_nodes__0__id'],
  [variable('RAFTMQ_cluster', ''), 'cluster (RAFTMQ_cluster in the environment): found ""'],
  [flag('raft.hartbeat', '40'), 'unknown setting raft.hartbeat', 'did you mean raft.heartbeat?'],
]);

test('no source can pollute Object.prototype', (t) => {
  loadErrors(t, file('{"__proto__": {"polluted": 1}, "raft": {"__proto__": {"polluted": 1}}}'));
  loadErrors(t, variable('RAFTMQ___proto____polluted', '1'));
  loadErrors(t, flag('constructor.prototype.polluted', '1'));
  t.false('polluted' in {});
});

// The node list.
const nodes = (...changes: object[]): Input =>
  file({ nodes: changes.map((change) => ({ ...NODE, ...change })) });
const otherPorts = { peer: 'tcp://h:4', client: 'tcp://h:5', events: 'tcp://h:6' };
testRejections([
  [file({ nodes: [] }), 'nodes (in FILE): found []', 'a list of nodes such as {"id": 1, "peer":'],
  [nodes({ id: 0 }), 'nodes[0].id (in FILE): found 0', 'an integer from 1 to 2147483647'],
  [nodes({ id: '1' }), 'nodes[0].id (in FILE): found "1"'],
  [nodes({ peer: 'udp://h:1' }), 'nodes[0].peer (in FILE): found "udp://h:1"', 'tcp://HOST:PORT'],
  [nodes({ events: undefined }), 'nodes[0].events (in FILE): found nothing', 'an endpoint such as'],
  [nodes({ http: 'http://h:1/x' }), 'found "http://h:1/x"', 'such as http://127.0.0.1:7401'],
  [nodes({ clients: 1 }), 'unknown field "clients"; did you mean client?'],
  [nodes({ client: 'tcp://h:2\u200b' }), 'found "tcp://h:2\\u200b"'],
  [nodes({}, otherPorts), 'nodes: duplicate ID 7; give each node a unique ID'],
  [
    nodes({}, { ...otherPorts, id: 8, peer: 'tcp://H:2' }),
    'nodes: duplicate address h:2',
    'its own port',
  ],
  [nodes({ http: 'http://h:3' }), 'nodes: duplicate address h:3'],
]);

// Conflicts between settings.
testRejections([
  [flag(HEARTBEAT, '101'), 'raft.election starts at 300 ms', 'less than 3 heartbeats of 101 ms'],
  [flag('raft.election', '300,300'), 'the second number must be greater than the first'],
  [flag('raft.inflightBytes', '1048576'), 'must be at least raft.messageBytes (2097152)'],
  [
    flag('raft.uncommittedBytes', '1052671'),
    'must be at least client.valueBytes (1048576 plus 4096',
  ],
  [flag('wal.segmentBytes', '1048576'), 'must be at least client.valueBytes (1048576 plus 4096'],
]);

test('settings exactly at the limit of a rule do not conflict', (t) => {
  t.notThrows(() => load({ flags: { 'raft.heartbeat': '100', 'raft.election': '300,301' } }));
  t.notThrows(() => load({ flags: { 'raft.uncommittedBytes': '1052672' } }));
});

test('the limits for a narrow link may be smaller than the largest value', (t) => {
  const flags = { 'raft.messageBytes': '65536', 'raft.inflightBytes': '65536' };
  t.like(load({ flags }).raft, { messageBytes: 65_536, inflightBytes: 65_536 });
});

test('the errors of all sources are reported together, in order of precedence', (t) => {
  const input = {
    flags: { 'client.valueBytes': '-1', 'raft.heartbeat': '400' },
    environment: { RAFTMQ_log__format: 'xml', RAFTMQ_nope: '1' },
    file: { clstr: 'x' },
  };
  const found = loadErrors(t, input);
  t.is(found.length, 5);
  const order = /valueBytes.*\n.*log\.format.*\n.*nope.*\n.*clstr.*\n.*than 3 heartbeats of 400 ms/;
  t.regex(found.join('\n'), order);
});

test('a conflict is not reported if one of its settings is invalid or misspelled', (t) => {
  const input = { flags: { 'raft.election': 'x' }, file: { raft: { heartbeat: 5000 } } };
  t.is(loadErrors(t, input).length, 1);
  t.is(loadErrors(t, file({ raft: { heartbeat: 500, electon: [2000, 3000] } })).length, 1);
});

// Invalid JSON.
testRejections([
  [file('{\n "data": \'b\'\n}'), 'cannot parse config file FILE', `"data": 'b'`],
  [file('{"data": "a", "data": "b"}'), 'cannot parse config file FILE: duplicate field "data"'],
  [file('// comment\n{}'), 'cannot parse config file FILE', '// comment'],
  [file('{"data": "a",\n}'), 'cannot parse config file FILE', 'line 2 column 1'],
  [file(''), 'cannot parse config file FILE: Unexpected end of JSON input'],
  [variable('RAFTMQ_nodes', "[{'id': 1}]"), 'invalid JSON: Expected property name', 'column 3'],
]);

// Unexpanded or badly quoted paths.
testRejections([
  [file({ data: 'kept ' }), 'data (in FILE): found "kept ", but it has a surrounding space'],
  [variable('RAFTMQ_DATA', 'kept\r'), 'found "kept\\r", but it has'],
  [variable('RAFTMQ_DATA', '"kept"'), 'space or quote'],
  [flag('data', '“kept”'), 'space or quote'],
  [flag('data', 'a\u202eb'), 'found "a\\u202eb"', 'invisible'],
  [variable('RAFTMQ_DATA', 'donn\ufffdes'), 'undecodable'],
  [file({ data: '~/raftmq' }), '~ is not expanded: use /'],
  [flag('data', '$HOME/x'), '$HOME is not expanded: replace it with its value'],
  [file('{"data": "C:\\new"}'), 'invisible'],
  [flag('data', 'file:///x'), 'it is a URL or a Windows path'],
]);

test('an oddly named data directory is accepted only if it already holds node data', (t) => {
  const data = join(directory, 'kept ');
  mkdirSync(join(data, '1'), { recursive: true });
  t.throws(() => load({ flags: { data } }));
  writeFileSync(join(data, '1', 'identity.json'), '');
  t.is(load({ flags: { data } }).data, data);
  writeFileSync(join(directory, '$FILE'), '');
  t.throws(() => load(flag('data', join(directory, '$FILE'))), {
    message: /\$FILE is not expanded/,
  });
});
