import { execFileSync, spawnSync } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { styleText } from 'node:util';
import test from 'ava';
import { EventDeduplicator, formatEvent } from '../../../lib/cli/commands/events.ts';
import { formatCommand } from '../../../lib/cli/commands/log.ts';
import { type DroppedLines, LineOutput } from '../../../lib/cli/format/line-output.ts';
import { formatLogRecord, openLogger, parseLogRecord } from '../../../lib/cli/format/log.ts';
import {
  formatFailure,
  formatKey,
  formatReply,
  toSingleLine,
} from '../../../lib/cli/format/reply.ts';
import { resolveConfig } from '../../../lib/cli/settings.ts';
import { formatBanner } from '../../../lib/cli/start/banner.ts';
import { openLogFile } from '../../../lib/cli/start/console.ts';
import { type Paint, plain, sanitize } from '../../../lib/cli/terminal.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { toJson } from '../../../lib/protocol/msgpack/to-text.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { formatLogMessage, LOG_EVENTS } from '../../../lib/util/log-messages.ts';
import type { LogFields } from '../../../lib/util/logger.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const colored: Paint = (style, text) => styleText(style, text, { validateStream: false });

const printsJson = test.macro({
  exec(t, value: unknown, expected: string) {
    t.is(toJson(value), expected);
  },
  title: (_, __, expected) => `toJson prints ${expected}`,
});

test(printsJson, { a: [1, 'two', null, true] }, '{"a":[1,"two",null,true]}');
test(printsJson, undefined, 'null');
test(printsJson, 2n ** 60n, '"1152921504606846976"');
test(printsJson, { a: Number.NaN, b: -Infinity }, '{"a":"NaN","b":"-Infinity"}');
test(printsJson, { b: Buffer.from([1, 2, 3]) }, '{"b":{"$bytes":"AQID"}}');
test(printsJson, new Uint8Array([1, 2, 3]).subarray(1), '{"$bytes":"AgM="}');
test(printsJson, new Map([[1, 'a']]), '{"$map":[[1,"a"]]}');
test(printsJson, new Date(0), '"1970-01-01T00:00:00.000Z"');
test(printsJson, [new Raw(Buffer.from([0xc1]))], '[{"$msgpack":"wQ=="}]');

const formatsReply = test.macro({
  exec(t, op: string, reply: object, expected: string) {
    t.is(toSingleLine(formatReply(op, { ok: true, ...reply }, plain)), expected);
  },
  title: (_, op, __, expected) => `${op}: ${expected}`,
});

test(formatsReply, 'put', { rev: 3, index: 9 }, 'ok  rev 3');
test(formatsReply, 'get', { found: true, value: 'x', rev: 3, version: 1 }, '"x"  rev 3, version 1');
test(formatsReply, 'get', { found: false, at: 3 }, 'absent');
test(
  formatsReply,
  'cas',
  { swapped: false, current: [2n ** 60n, Number.NaN, -0, Infinity, 'Infinity'] },
  'not swapped, it is [1152921504606846976,NaN,-0,Infinity,"Infinity"]',
);
test(formatsReply, 'transfer', { leader: 2, term: 5 }, 'node 2 leads  term 5');
test(
  formatsReply,
  'lease.grant',
  { lease: 7, ttl: 5000 },
  'lease 7  lives for 5.0 s unless it is kept',
);
test(
  formatsReply,
  'lease.keep',
  { lease: 7, ttl: 500 },
  'lease 7  lives for 0.5 s unless it is kept',
);
test(formatsReply, 'lease.revoke', { lease: 7, ttl: 5000, rev: 4 }, 'revoked lease 7  rev 4');
test(formatsReply, 'delete', { deleted: true, rev: 4 }, 'deleted  rev 4');
test(formatsReply, 'delete', { deleted: false, rev: 4 }, 'absent');
test(formatsReply, 'cas', { swapped: true, rev: 5 }, 'swapped  rev 5');
test(formatsReply, 'cas', { swapped: false, current: [1], rev: 5 }, 'not swapped, it is [1]');
test(formatsReply, 'cas', { swapped: false, rev: 5 }, 'not swapped, it is absent');
test(formatsReply, 'range', { entries: [], more: false }, '0 keys');
test(
  formatsReply,
  'range',
  {
    entries: [
      { key: 'a', value: 1, rev: 1 },
      { key: 'b c', value: 2, rev: 2 },
    ],
    more: true,
  },
  '2 keys, and more: a = 1  rev 1, "b c" = 2  rev 2',
);
test(
  formatsReply,
  'changes',
  { changes: [{ rev: 7, key: 'a', deleted: true }], more: false },
  '1 change: a deleted  rev 7',
);
test(
  formatsReply,
  'members',
  { members: [{ id: 1, role: 'voter', client: 'tcp://h:1' }], joint: true },
  '1 member (changing): 1 voter  tcp://h:1, supports cluster version 1',
);
test(
  formatsReply,
  'status',
  {
    node: 2,
    cluster: 'local',
    role: 'follower',
    term: 4,
    leader: 1,
    commit: 9,
    applied: 8,
    uptime: 1234,
    version: '0.1.0',
  },
  'node 2 of "local" follows node 1 in term 4  commit 9, applied 8, up 1.2 s, version 0.1.0, cluster version 1',
);
test(formatsReply, 'snapshot', { index: 7, bytes: 4096 }, 'snapshot up to entry 7  4096 bytes');
test(
  formatsReply,
  'txn',
  { succeeded: true, results: [], rev: 1 },
  'succeeded true  results []  rev 1',
);
test(formatsReply, 'something.new', {}, 'ok');
test(formatsReply, 'changes', { changes: 'not a list' }, '0 changes');

test(
  formatsReply,
  'get',
  { found: true, value: 2n ** 60n, rev: 1, version: 1 },
  `${2n ** 60n}  rev 1, version 1`,
);
test(
  formatsReply,
  'get',
  { found: true, value: { id: -(2n ** 60n), as: `${2n ** 60n}` }, rev: 1, version: 1 },
  `{"id":-${2n ** 60n},"as":"${2n ** 60n}"}  rev 1, version 1`,
);

test('formatted output contains no control characters, and JSON output keeps its value', (t) => {
  const hostile = 'x\u009b31m\u202egpj\u001b[31m\u2028\u200b\n';
  const reply = {
    value: hostile,
    current: hostile,
    cluster: hostile,
    leader: 1,
    joint: true,
    found: true,
    entries: [{ key: hostile, value: { [hostile]: 1 } }],
    changes: [{ key: hostile, value: hostile }],
    members: [{ id: 1, role: 'voter', client: hostile }],
  };
  const ops = ['put', 'get', 'cas', 'range', 'changes', 'status', 'members', 'txn'];
  const failure = { ok: false, code: 'BUSY', outcome: 'rejected', message: hostile } as const;
  const event = { node: 1, at: 0, seq: 1, value: hostile, alarm: hostile };
  const printed = [
    ...ops.map((op) => sanitize(toSingleLine(formatReply(op, reply, plain)))),
    formatFailure(failure, plain).head,
    formatEvent(`kv.${hostile}`, event, plain),
    formatEvent('raft.alarm', event, plain),
    formatLogMessage('alarm', { alarm: hostile }).text,
    sanitize(hostile.replace('\u001b[31m', '\u001b')).trimEnd(),
    toJson(reply),
  ];
  for (const text of printed) t.notRegex(text, /[\p{Cc}\p{Cf}\u2028]/u);
  t.deepEqual(JSON.parse(toJson(reply)), reply);
});

test('the start banner names the data directory and the nodes that start empty', (t) => {
  const data = temporaryDirectory(t);
  const args = { settings: { nodes: '3', data: relative('', data) }, configFile: null };
  const plan = { starting: [1, 2, 3], joining: [], running: new Map(), removed: [] };
  const firstLine = () => formatBanner(resolveConfig(args), plan, plain).split('\n')[0];
  const createNodeData = (id: number): void => {
    mkdirSync(join(data, `${id}`));
    writeFileSync(join(data, `${id}`, 'identity.json'), '');
  };
  t.is(firstLine(), `cluster local: 3 nodes, data in ${data} (all nodes start empty)`);
  createNodeData(1);
  t.is(firstLine(), `cluster local: 3 nodes, data in ${data} (nodes 2, 3 start empty)`);
  createNodeData(2);
  t.is(firstLine(), `cluster local: 3 nodes, data in ${data} (node 3 starts empty)`);
  createNodeData(3);
  t.is(firstLine(), `cluster local: 3 nodes, data in ${data}`);
  const message = formatLogMessage('node.start', {
    version: '1',
    isNew: true,
    data,
    term: 0,
    last: 0,
  });
  t.is(message.text, `starting raftmq 1 as a new node: no data found in ${data}`);
});

test('formatKey distinguishes keys that look the same', (t) => {
  t.is(formatKey('café'), 'café');
  t.is(formatKey('cafe\u0301'), '"cafe\\u0301"');
  t.is(formatKey('a\u00a0b'), '"a\\u00a0b"');
  t.is(formatKey('“a'), '"“a"');
});

test('formatFailure prints the code, the outcome and the message', (t) => {
  const failure = { ok: false, code: 'BUSY', outcome: 'rejected', message: 'later' } as const;
  t.is(formatFailure(failure, plain).head, 'error BUSY (rejected) later');
});

test('formatFailure uses different colors for unknown and rejected outcomes', (t) => {
  const color = (outcome: 'rejected' | 'unknown') =>
    formatFailure({ ok: false, code: 'TIMEOUT', outcome, message: '' }, colored).head.slice(0, 5);
  t.not(color('rejected'), color('unknown'));
});

const event = test.macro({
  exec(t, topic: string, fields: object, expected: RegExp) {
    const at = Date.UTC(2024, 0, 1);
    t.regex(formatEvent(topic, { node: 2, at, seq: 1, ...fields }, plain), expected);
  },
  title: (_, topic, __, expected: RegExp) =>
    `formatEvent prints ${JSON.stringify(topic)} as ${expected.source}`,
});

const TIME = '^\\d\\d:\\d\\d:00\\.000 ';
test(
  event,
  'raft.role',
  { role: 'leader', term: 3 },
  RegExp(`${TIME}node 2  raft.role  role leader, term 3$`),
);
test(event, 'raft.heartbeat', { term: 3, check: 1 }, /raft\.heartbeat {2}term 3$/);
test(event, 'kv.a', { key: 'a', value: { x: 1 }, rev: 7 }, /kv\.a {2}= \{"x":1\} {2}rev 7$/);
test(event, 'kv.a', { key: 'a', deleted: true, rev: 8 }, /kv\.a {2}deleted {2}rev 8$/);
test(event, 'kv.a\nb', { key: 'a\nb', deleted: true, rev: 8 }, /"kv\.a\\nb" {2}deleted/);
test(event, 'raft.leader', { leader: null, term: 3, at: 1e300 }, /leader null, term 3$/);

test('formatCommand prints the session of a request and the duration of a clock entry', (t) => {
  const args = { key: 'a', value: 1, lease: 3, session: 9, seq: 2, acked: 1 };
  const put = makeEntry(10, 1, 'command', encodeRequest(1, 'put', args));
  t.is(formatCommand(put), 'put a 1 {"lease":3} (session 9, seq 2)');
  const keep = makeEntry(11, 1, 'command', encodeRequest(1, 'session.keep', { session: 9 }));
  t.is(formatCommand(keep), 'session.keep (session 9)');
  t.is(formatCommand(makeEntry(12, 1, 'clock', encodeClock(150))), 'log time +150 ms');
});

const formatsLogMessage = test.macro({
  exec(t, event: string, fields: LogFields, text: string, rest?: string) {
    const message = formatLogMessage(event, fields);
    t.is(message.text, text);
    t.is(message.rest.map(([name, value]) => `${name}=${String(value)}`).join(' '), rest ?? '');
  },
  title: (_, event, fields, text) =>
    `formatLogMessage prints ${event} ${JSON.stringify(fields)} as "${text}"`,
});

test(
  formatsLogMessage,
  'role',
  { role: 'leader', term: 3, last: 9 },
  'became leader of term 3',
  'last=9',
);
test(formatsLogMessage, 'role', { role: 'follower', term: 3 }, 'became follower in term 3');
test(formatsLogMessage, 'role', { role: 'candidate', term: 4 }, 'starting an election in term 4');
test(formatsLogMessage, 'role', { role: 'regent', term: 4 }, 'became regent in term 4');
test(formatsLogMessage, 'leader', { leader: 2, term: 3 }, 'following node 2, the leader of term 3');
test(formatsLogMessage, 'leader.lost', { former: 2, term: 3 }, 'lost leader node 2 in term 3');
test(formatsLogMessage, 'leader.lost', { former: null, term: 3 }, 'no known leader in term 3');
test(
  formatsLogMessage,
  'leader.left',
  { term: 3, why: 'paused', pausedMs: 700 },
  'stepped down as leader of term 3: process was paused for 700 ms',
);
test(
  formatsLogMessage,
  'peer.down',
  { peer: 3, suppressed: 120 },
  'link to node 3 is down (120 similar messages suppressed)',
);
test(
  formatsLogMessage,
  'peer.down',
  { peer: 3, suppressed: 1 },
  'link to node 3 is down (1 similar message suppressed)',
);
test(formatsLogMessage, 'log.lost', { lines: 1, reason: 'EPIPE' }, 'dropped 1 log line: EPIPE');
test(formatsLogMessage, 'log.lost', { lines: 2, reason: 'EPIPE' }, 'dropped 2 log lines: EPIPE');
test(
  formatsLogMessage,
  'something.new',
  { a: 1, b: 'x', c: undefined },
  'something.new',
  'a=1 b=x',
);
test(formatsLogMessage, 'alarm', { alarm: 'line\n\u001b[2J' }, 'line\\u000a\\u001b[2J');
test(
  formatsLogMessage,
  'alarm',
  { alarm: 'two leaders in term {term}' },
  'two leaders in term {term}',
);

test('every event that the source code logs has a message template', (t) => {
  const sources = ['lib', 'streams'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
  );
  const logged = sources
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) => [
      ...readFileSync(path, 'utf8').matchAll(/\.(?:debug|info|warn|error)\('([\w.]+)'/g),
    ])
    .map(([, event = '']) => event);
  t.true(logged.includes('raft.notice'), 'the scan finds the source files');
  t.deepEqual(
    logged.filter((event) => !LOG_EVENTS.includes(event)),
    [],
  );
});

function captureLogLines(level: 'debug' | 'warn', format: 'json' | 'pretty'): readonly string[] {
  const lines: string[] = [];
  const logger = openLogger({ level, format }, 2, { write: (line) => void lines.push(line) });
  logger.debug('peer.up', { peer: 1 });
  logger.error('alarm', { alarm: 'a "quoted"\nthing', at: { index: 1 } });
  return lines;
}

test('a JSON log line has the level, time, node, event, fields and message', (t) => {
  const [first = '', second = ''] = captureLogLines('debug', 'json');
  const { time, ...rest } = JSON.parse(first);
  t.regex(time, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
  const msg = 'link to node 1 is up';
  t.deepEqual(rest, { level: 'debug', node: 2, event: 'peer.up', peer: 1, msg });
  t.like(JSON.parse(second), { level: 'error', alarm: 'a "quoted"\nthing', at: { index: 1 } });
});

test('the logger omits events below the configured level', (t) => {
  t.is(captureLogLines('warn', 'json').length, 1);
  t.is(captureLogLines('debug', 'json').length, 2);
});

test('a pretty log line has the time, level, node and message', (t) => {
  const [first] = captureLogLines('debug', 'pretty');
  t.regex(first ?? '', /^\d\d:\d\d:\d\d\.\d{3} debug node 2 {2}link to node 1 is up\n$/);
});

const RECORD = {
  level: 'info',
  time: '2026-03-04T05:06:07.089Z',
  node: 2,
  event: 'role',
  fields: { role: 'leader', term: 3, last: 9 },
};

test('formatLogRecord colors the level and highlights important events', (t) => {
  const line = formatLogRecord(RECORD, colored, false);
  const parts = [colored('green', 'info '), colored('bold', 'became leader of term 3')];
  t.true(line.endsWith([...parts, colored('dim', 'last=9')].join(' ')));
});

test('formatLogRecord prints a stack trace below the message', (t) => {
  const fields = { reason: 'a bug', stack: 'Error: a bug\n    at x' };
  const line = formatLogRecord({ ...RECORD, level: 'error', event: 'fatal', fields }, plain, true);
  t.regex(line, /error node 2 {2}fatal error: a bug\nError: a bug\n {4}at x$/);
});

test('parseLogRecord parses a JSON log line and returns null for other lines', (t) => {
  const [line = ''] = captureLogLines('debug', 'json');
  t.like(parseLogRecord(line), { level: 'debug', node: 2, event: 'peer.up', fields: { peer: 1 } });
  for (const other of ['', 'Segmentation fault', '{', '{"level":"info"}', '[1]', 'null']) {
    t.is(parseLogRecord(other), null);
  }
});

const LINE_COUNT = 3000;

/** Reads all available data without blocking. */
function drain(fd: number): string {
  const parts: Buffer[] = [];
  for (;;) {
    const part = Buffer.alloc(1 << 16);
    try {
      parts.push(part.subarray(0, readSync(fd, part)));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EAGAIN')
        return Buffer.concat(parts).toString();
      throw error;
    }
  }
}

test('a process that is killed has written every line that it has logged', (t) => {
  const program = `
    import { openLogger } from '${new URL('../../../lib/cli/format/log.js', import.meta.url)}';
    const logger = openLogger({ level: 'info', format: 'json' }, 1);
    for (let index = 1; index <= 20; index++) logger.info('snapshot.taken', { index, bytes: 1 });
    process.kill(process.pid, 'SIGKILL');`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program]);
  t.is(String(stdout).match(/"snapshot.taken".*\n/g)?.length, 20);
});

test('LineOutput queues and then drops lines for a stalled reader, and reports the drop in order', async (t) => {
  const path = join(temporaryDirectory(t), 'pipe');
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  const drops: DroppedLines[] = [];
  const output = new LineOutput((lost) => {
    drops.push(lost);
    output.write(`lost ${lost.lines}\n`);
  }, writer);
  for (let line = 0; line < LINE_COUNT; line += 1) output.write(`${line} ${'x'.repeat(1000)}\n`);
  t.deepEqual(drops, []);

  let text = '';
  for (let tries = 0; tries < 400 && drops.length === 0; tries += 1) {
    text += drain(reader);
    await wait(10);
  }
  output.write('after\n');
  text += drain(reader);
  const lines = text.trimEnd().split('\n');
  const lost = drops[0]?.lines ?? 0;
  t.true(lost > 0);
  t.regex(drops[0]?.reason ?? '', /did not keep up/);
  const kept = Array.from(
    { length: LINE_COUNT - lost },
    (_, line) => `${line} ${'x'.repeat(1000)}`,
  );
  t.deepEqual(lines, [...kept, `lost ${lost}`, 'after']);
  closeSync(reader);
  closeSync(writer);
});

(existsSync('/dev/full') ? test : test.skip)(
  'LineOutput does not throw when the disk is full',
  (t) => {
    const fullDeviceFd = openSync('/dev/full', 'w');
    const output = new LineOutput(() => t.fail(), fullDeviceFd);
    t.notThrows(() => {
      for (let line = 0; line < LINE_COUNT; line += 1) output.write(`${'x'.repeat(1000)}\n`);
    });
  },
);

test('EventDeduplicator passes each cluster change once', (t) => {
  const deduplicator = new EventDeduplicator();
  const cases = [
    ['raft.heartbeat', { term: 1 }],
    ['raft.leader', { leader: null, term: 1 }],
    ['raft.leader', { leader: 2, term: 2 }, 'new'],
    ['raft.leader', { leader: 2, term: 2 }],
    ['kv.a', { rev: 1 }, 'new'],
    ['kv.b', { rev: 2 }, 'new'],
    ['kv.a', { rev: 1 }],
    ['peer.up', { peer: 3 }, 'new'],
    ['peer.down', { peer: 3 }, 'new'],
    ['peer.down', { peer: 3 }],
    ['peer.up', { peer: 3 }, 'new'],
    ['raft.members', { index: 0 }, 'new'],
    ['raft.members', { index: 0 }],
    ['node.stop', {}, 'new'],
  ] as const;
  for (const [topic, fields, expected] of cases) {
    const event = { node: 1, at: 0, seq: 1, ...fields };
    t.is(
      deduplicator.isNew({ topic, event }),
      expected === 'new',
      `${topic} ${JSON.stringify(fields)}`,
    );
  }
});

test('openLogFile keeps the newest lines and rotates the file at its size limit', (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, 'start.log');
  for (const from of [0, 50]) {
    const file = openLogFile(path, t.fail, 200);
    for (let line = from; line < from + 50; line += 1) file.write(`line ${line}`);
  }
  const lines = [`${path}.old`, path].flatMap((file) =>
    readFileSync(file, 'utf8').trim().split('\n'),
  );
  t.is(lines.at(-1), 'line 99');
  t.is(statSync(path).mode & 0o077, 0, 'other users cannot read it');
  t.deepEqual(
    lines,
    Array.from(lines, (_, i) => `line ${100 - lines.length + i}`),
  );
  t.true(lines.length > 20 && lines.length < 60);
});

test('formatReply prints the fields of a custom operation that has the name of a command', (t) => {
  for (const op of ['increment', 'delete.range', 'lease.get', 'lease.list', 'defrag']) {
    const formatted = formatReply(op, { ok: true, total: 7 }, plain, { isBuiltIn: true });
    t.is(toSingleLine(formatted), 'total 7', op);
  }
});
