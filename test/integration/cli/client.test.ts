import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { KeyedSerialQueue } from '../../../lib/cli/request-runner.ts';
import { complete, HISTORY_MAX, openHistory } from '../../../lib/cli/shell/lines.ts';
import { connect } from '../../../lib/client/client.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { type FakeNode, fakeCluster, fakeErrorReply, unusedEndpoint } from '../client/fake-node.ts';
import { command } from './command.ts';
import { raftmq } from './process.ts';

async function startFakeNode(t: ExecutionContext) {
  const nodes = await fakeCluster(1);
  const [node] = nodes as [FakeNode];
  t.teardown(() => node.close());
  const connection = ['--endpoints', node.endpoint];
  return {
    node,
    connection,
    client: (...argv: string[]) => command('client', ...connection, ...argv),
    shell: (input: string | Buffer) => command('shell', ...connection).finish(input),
  };
}

const parseJsonLines = (lines: string[]) => lines.map((line) => JSON.parse(line));

test('client --json prints one numbered reply per command and exits with 0 if all succeed', async (t) => {
  const { client } = await startFakeNode(t);
  const { code, lines } = await client('--json').finish('put a 1\n\n# comment\nget a\nprefix b');
  t.deepEqual(parseJsonLines(lines), [
    { id: 1, ok: true, rev: 1, index: 1 },
    { id: 2, ok: true, found: true, value: 1, rev: 1, created: 1, version: 1, at: 1 },
    { id: 3, ok: true, entries: [], more: false, at: 1 },
  ]);
  t.is(code, 0);
  t.deepEqual(await client().finish(), { code: 0, stdout: '', stderr: '', lines: [] });
});

test('client prints short text replies without --json', async (t) => {
  const { client } = await startFakeNode(t);
  const { stdout } = await client().finish('put a {"b":1}\nget a\nnonsense\n');
  t.regex(stdout, /^ok {2}rev 1\n\{"b":1\} {2}rev 1, version 1\nerror BAD_REQUEST .*\n$/);
});

test('client shows the code points of a missing non-ASCII key', async (t) => {
  const { client } = await startFakeNode(t);
  const { lines } = await client().finish('put cafe\u0301 1\nget café\nget cafe\nprefix c\n');
  const expectedListing = '1 key: "cafe\\u0301" = 1  rev 1';
  t.deepEqual(lines.slice(1), ['absent', 'absent', expectedListing]);
});

test('client reports an invalid line in order, runs the other lines and exits with 1', async (t) => {
  const { client } = await startFakeNode(t);
  const { code, lines } = await client('--json').finish('put a 1\nput a\nwatch a\nget a\n');
  const [, usageError, watchError, getReply] = parseJsonLines(lines);
  t.like(usageError, { id: 2, ok: false, code: 'BAD_REQUEST', outcome: 'rejected' });
  t.regex(usageError.message, /usage: put KEY VALUE/);
  t.regex(watchError.message, /watch is not supported here because it never ends/);
  t.like(getReply, { id: 4, found: true });
  t.is(code, 1);
});

test('client prints an error reply unchanged and exits with 1', async (t) => {
  const { node, client } = await startFakeNode(t);
  node.behaviour = ({ op }) =>
    op === 'changes' ? { ...fakeErrorReply('COMPACTED', 'gone'), oldest: 5 } : undefined;
  const { code, lines } = await client('--json').finish('changes 1\nsnapshot\n');
  t.like(parseJsonLines(lines)[0], {
    ok: false,
    code: 'COMPACTED',
    outcome: 'rejected',
    oldest: 5,
  });
  t.like(parseJsonLines(lines)[1], { ok: false, code: 'UNKNOWN_OP' });
  t.is(code, 1);
});

test('client pipelines commands, and keeps replies and writes to the same key in order', async (t) => {
  const { node, client } = await startFakeNode(t);
  let delayed = 0;
  node.behaviour = ({ op, key }) =>
    op === 'put' && key === 'k3' && delayed++ < 3 ? fakeErrorReply('BUSY') : undefined;
  const puts = Array.from({ length: 1000 }, (_, i) => `put k${i % 100} ${i}\n`);
  const gets = Array.from({ length: 100 }, (_, i) => `get k${i}\n`);
  const { code, lines } = await client('--json').finish([...puts, ...gets].join(''));
  const replies = parseJsonLines(lines);
  t.deepEqual(
    replies.map(({ id }) => id),
    Array.from({ length: 1100 }, (_, i) => i + 1),
  );
  t.deepEqual(
    replies.slice(1000).map(({ value }) => value),
    Array.from({ length: 100 }, (_, i) => 900 + i),
  );
  t.true(Math.max(...node.batchSizes) > 10);
  t.is(code, 0);
});

test('client prints replies while stdin is open, and reports the lines that a closed stdout cuts off', async (t) => {
  const { connection } = await startFakeNode(t);
  const { child, waitForStdout, finish } = raftmq(t, 'client', ...connection, '--json');
  child.stdin.write('put a 1\n');
  await waitForStdout('"id":1');
  child.stdin.write('get a\n');
  await waitForStdout('"id":2');

  child.stdout.destroy();
  child.stdin.on('error', () => {}); // The process may exit before it has read all input.
  const { code, stderr } = await finish('put b 1\n'.repeat(1000));
  t.is(code, 1);
  t.regex(stderr, /^raftmq: standard output was closed, so the commands from line \d+ on did not/);
});

test('client succeeds with a closed stdout if it has run every line, or has only read', async (t) => {
  const { connection } = await startFakeNode(t);
  const run = (input: string) => {
    const { child, finish } = raftmq(t, 'client', ...connection);
    child.stdout.destroy();
    child.stdin.on('error', () => {});
    return finish(input);
  };
  t.like(await run('put a 1\nput b 2\n'), { code: 0, stderr: '' });
  const { code, stderr } = await run('get a\n'.repeat(1000));
  t.is(code, 0);
  t.regex(stderr, /did not run/);
});

test('a closed stdout does not turn the failure of a command into a success', async (t) => {
  const flags = ['--endpoints', await unusedEndpoint(), '--timeout', '200', '--json'];
  for (const argv of [['health'], ['get', 'a']]) {
    const { child, finish } = raftmq(t, ...argv, ...flags);
    child.stdout.destroy();
    t.is((await finish()).code, 1, argv[0]);
  }
});

test('client fails every command at its timeout if the cluster is unreachable', async (t) => {
  const client = command(
    'client',
    '--endpoints',
    await unusedEndpoint(),
    '--json',
    '--timeout',
    '200',
  );
  const { code, lines } = await client.finish('put a 1\nget a\n');
  t.like(parseJsonLines(lines)[0], { code: 'UNREACHABLE', outcome: 'rejected' });
  t.deepEqual([lines.length, code], [2, 1]);
});

test('shell replies to each line in order, continues after errors and exits with 1', async (t) => {
  const { node, shell } = await startFakeNode(t);
  node.behaviour = ({ op }) =>
    op === 'snapshot' ? fakeErrorReply('UNKNOWN_OP', 'not yet') : undefined;
  const inputLines = ['put a 1', 'get a', 'put', 'snapshot', '', 'prefix a', 'exit', 'put b 1'];
  const { code, lines } = await shell(`${inputLines.join('\n')}\n`);
  t.deepEqual(lines, [
    'ok  rev 1',
    '1  rev 1, version 1',
    'line 3: put: KEY is missing; usage: put KEY VALUE',
    'error UNKNOWN_OP (rejected) not yet',
    '1 key',
    '  a = 1  rev 1',
  ]);
  t.is(code, 1);
  t.is(node.requests.length, 4);
});

test('shell reports a line with invalid UTF-8 and runs the remaining lines', async (t) => {
  const { node, shell } = await startFakeNode(t);
  const { code, lines } = await shell(Buffer.from('get a\nput Müller 1\nget a', 'latin1'));
  t.deepEqual(lines, ['absent', 'line 2 is not valid UTF-8; save it as UTF-8', 'absent']);
  t.is(code, 1);
  t.deepEqual(
    node.requests.map(({ op }) => op),
    ['get', 'get'],
  );
});

test('shell help lists all commands or describes one', async (t) => {
  const { shell } = await startFakeNode(t);
  const { stdout } = await shell('help\nhelp cas\n');
  t.regex(stdout, /^put KEY VALUE {2,}set KEY to VALUE/);
  t.regex(stdout, /\ncas KEY EXPECT VALUE: set KEY to VALUE if/);
});

test('shell completes command names, and completes keys if the cluster is reachable', async (t) => {
  const { node } = await startFakeNode(t);
  const client = connect({ endpoints: [node.endpoint] });
  const unreachable = connect({ endpoints: [await unusedEndpoint()] });
  t.teardown(() => Promise.all([client.close(), unreachable.close()]));
  await Promise.all(['orders/1', 'orders/2', 'or der', 'x'].map((key) => client.put(key, 1)));

  t.deepEqual(await complete('p', client), [
    ['put ', 'prefix ', 'page ', 'promote ', 'publish '],
    'p',
  ]);
  t.deepEqual(await complete('help ca', client), [['cas '], 'ca']);
  t.deepEqual(await complete('get or', client), [['orders/1', 'orders/2'], 'or']);
  t.deepEqual(await complete('status x', client), [[], 'x']);
  t.true((await complete('', client))[0].length > 20);
  t.deepEqual(await complete('get a', unreachable), [[], 'a']);
});

test('shell history persists across sessions, is bounded and is readable only by its owner', (t) => {
  const folder = temporaryDirectory(t);
  const file = join(folder, 'sub', 'history');
  const latestFirst = Array.from({ length: HISTORY_MAX + 5 }, (_, i) => `get k${i}`);
  t.is(openHistory(file).save(latestFirst), null);
  t.deepEqual(openHistory(file).lines, latestFirst.slice(0, HISTORY_MAX));
  t.is(readFileSync(file, 'utf8').split('\n').at(-2), 'get k0');
  t.is(statSync(file).mode & 0o777, 0o600);

  t.regex(
    openHistory('/dev/null/x').save(['get a']) ?? '',
    /cannot save the shell history to \/dev\/null\/x/,
  );
  t.deepEqual(openHistory('/dev/null/x').lines, []);
  t.is(openHistory('none').save(['get a']), null);
});

/** Returns the operations, each written as `op key`, that start before any has finished. */
async function startedOperations(...operations: string[]): Promise<string[]> {
  const queue = new KeyedSerialQueue();
  const started: string[] = [];
  for (const operation of operations) {
    const [op = '', key] = operation.split(' ');
    void queue.run(op, key === undefined ? {} : { key }, () => {
      started.push(operation);
      return new Promise(() => {});
    });
  }
  await new Promise(setImmediate);
  return started;
}

const runsConcurrently = test.macro({
  async exec(t, ...operations: string[]) {
    t.deepEqual(await startedOperations(...operations), operations);
  },
  title: (_, ...operations) => `KeyedSerialQueue runs ${operations.join(', ')} concurrently`,
});

test(runsConcurrently, 'put a', 'put b', 'get c', 'delete d', 'cas e');
test(runsConcurrently, 'get a', 'get a', 'range', 'changes', 'status', 'members');

const waits = test.macro({
  async exec(t, first: string, second: string) {
    t.deepEqual(await startedOperations(first, second), [first]);
  },
  title: (_, first, second) => `KeyedSerialQueue makes ${second} wait for ${first}`,
});

test(waits, 'put a', 'get a');
test(waits, 'put a', 'put a');
test(waits, 'get a', 'put a');
test(waits, 'delete a', 'cas a');
test(waits, 'put a', 'range');
test(waits, 'put a', 'status');
test(waits, 'range', 'put a');
test(waits, 'put a', 'txn');
test(waits, 'txn', 'get a');
test(waits, 'txn', 'txn');
test(waits, 'member.add', 'members');

test('KeyedSerialQueue starts writes in order even if only the first has to wait', async (t) => {
  t.deepEqual(await startedOperations('get a', 'put a', 'put b', 'get c'), ['get a', 'get c']);
});

test('KeyedSerialQueue runs a waiting task after the earlier task fails', async (t) => {
  const queue = new KeyedSerialQueue();
  let isDone = false;
  const failed = queue.run('put', { key: 'a' }, async () => {
    await new Promise(setImmediate);
    isDone = true;
    throw new Error('put');
  });
  const next = queue.run('get', { key: 'a' }, async () => isDone);
  await t.throwsAsync(failed, { message: 'put' });
  t.true(await next);
});
