import test, { type ExecutionContext } from 'ava';
import { LineSender } from '../../../lib/cli/commands/send.ts';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { unusedEndpoint } from '../client/fake-node.ts';
import { command } from './command.ts';

const END = 'the end';
const file = fileContext();
let client: Client;
let endpoint: string;

test.before(async () => {
  const cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
  endpoint = `${cluster.config.nodes[0]?.client}`;
  await client.put('ready', true);
});

function start(commandLine: string) {
  const timeout = commandLine.startsWith('send') ? ['--timeout', '30000'] : [];
  return command(...commandLine.split(' '), '--endpoints', endpoint, ...timeout);
}

/** Subscribes to a channel. The returned function yields all that was sent before its call. */
async function listen(t: ExecutionContext, name: string): Promise<() => Promise<unknown[]>> {
  const channel = client.channel(name);
  const subscription = channel.subscribe({ onGap: () => t.fail(`${name} has a gap`) });
  await subscription.ready;
  return async () => {
    await channel.send(END);
    const values: unknown[] = [];
    for await (const value of subscription) {
      if (value === END) break;
      values.push(value);
    }
    return values;
  };
}

/** Returns the result of `raftmq subscribe` for these messages. */
async function printAll(commandLine: string, name: string, values: readonly unknown[]) {
  const subscribe = start(commandLine);
  await subscribe.waitForStderr('subscribed');
  await client.channel(`${name}b`).send('of another channel');
  await Promise.all([...values, END].map((value) => client.channel(name).send(value)));
  await subscribe.waitForStdout(END);
  subscribe.signal('SIGINT');
  const { code, lines, stderr } = await subscribe.finish();
  return { code, lines: lines.slice(0, -1), stderr };
}

test.serial('send parses a value as publish does, and prints nothing', async (t) => {
  const [collect, bytes] = [await listen(t, 'one'), Buffer.of(255, 0, 10)];
  for (const [commandLine, input] of [
    ['send one {"a":1}', ''],
    ['send one -5', ''],
    ['send one 1.10', ''],
    ['send one -', 'two\nlines\n'],
    ['send one - --bytes', bytes],
  ] as const) {
    t.like(await start(commandLine).finish(input), { code: 0, stdout: '', stderr: '' });
  }
  t.deepEqual(await collect(), [{ a: 1 }, -5, '1.10', 'two\nlines', bytes]);
});

test.serial('send sends the lines of its input in order, over several batches', async (t) => {
  const collect = await listen(t, 'many');
  const numbers = Array.from({ length: 2500 }, (_, i) => i);
  t.is((await start('send many').finish(`a b\r\n\r\n${numbers.join('\n')}`)).code, 0);
  t.deepEqual(await collect(), ['a b', ...numbers]);
});

test.serial('send sends a line at once, and reports its progress on a signal', async (t) => {
  await using subscription = client.channel('slow').subscribe();
  await subscription.ready;
  const send = start('send slow');
  send.stdin.write('first\n');
  t.is((await subscription.next()).value, 'first');
  send.signal('SIGINT');
  await send.waitForStderr('sent line 1, but not line 2 or any later one');
  t.is((await send.finish('second\n')).code, 130);
});

test.serial('send stops at an invalid line', async (t) => {
  const collect = await listen(t, 'invalid');
  const { code, stderr } = await start('send invalid').finish('1\n2\n{"a":\n4\n');
  t.is(code, 1);
  t.regex(stderr, /^raftmq: line 3\b.*\nraftmq: sent lines 1 to 2, but not line 3 /);
  t.deepEqual(await collect(), [1, 2]);
});

test.serial('send stops at a line that is too large', async (t) => {
  const collect = await listen(t, 'large');
  const { code, stderr } = await start('send large').finish(`1\n${'x'.repeat(3 << 20)}\n3\n`);
  t.is(code, 1);
  t.regex(stderr, /^error TOO_LARGE .*\nraftmq: sent line 1, but not line 2 /);
  t.deepEqual(await collect(), [1]);
});

test('send names the lines that may have been sent after one has failed', async (t) => {
  const send = async (outcome: unknown): Promise<void> => {
    if (outcome !== 'rejected' && outcome !== 'unknown') return;
    throw new RaftmqError('channel.send', { ok: false, code: 'TIMEOUT', outcome, message: '' });
  };
  for (const [outcomes, progress] of [
    ['rejected rejected', 'no line was sent'],
    ['ok unknown rejected', 'sent line 1; line 2 may have been sent; no later line was sent'],
    ['ok rejected ok', 'sent line 1; lines 2 to 3 may have been sent; no later line was sent'],
  ] as const) {
    const sender = new LineSender({ send });
    const lines = outcomes.split(' ').map((value, i) => ({ number: i + 1, value }));
    await t.throwsAsync(sender.publish(lines), { code: 'TIMEOUT' });
    t.is(sender.describeProgress(), progress);
  }
});

test.serial('send fails if no node is reachable', async (t) => {
  const options = ['--endpoints', await unusedEndpoint(), '--timeout', '200'];
  const { code, stderr } = await command('send', 'a', '1', ...options).finish();
  t.is(code, 1);
  t.regex(stderr, /^error UNREACHABLE \(rejected\)/);
});

const PRINTED = new Map<unknown, string>([
  ['plain text', 'plain text'],
  ['1.10', '1.10'],
  [5, '5'],
  ['5', '"5"'],
  ['', '""'],
  ['[unclosed', '"[unclosed"'],
  ['two\nlines', '"two\\nlines"'],
  ['\u001b[31m\u009b', '"\\u001b[31m\\u009b"'],
  [{ '\u001b[2J': [null] }, '{"\\u001b[2J":[null]}'],
]);

test.serial('subscribe prints one escaped line per message, which send reads back', async (t) => {
  const { code, lines, stderr } = await printAll('subscribe a', 'a', [...PRINTED.keys()]);
  t.deepEqual([code, stderr], [0, 'raftmq: subscribed to "a"\n']);
  t.deepEqual(lines, [...PRINTED.values()]);
  const collect = await listen(t, 'copy');
  // One input cannot have both plain text and an object.
  for (const part of [lines.slice(0, -1), lines.slice(-1)])
    await start('send copy').finish(part.join('\n'));
  t.deepEqual(await collect(), [...PRINTED.keys()]);
});

test.serial('subscribe --json prints every value as JSON', async (t) => {
  const { lines } = await printAll('subscribe j --json', 'j', ['text', Buffer.of(1, 2)]);
  t.deepEqual(lines, ['"text"', '{"$bytes":"AQI="}']);
});

test.serial('subscribe reports a gap on standard error when its node stops', async (t) => {
  const stops: (() => unknown)[] = [];
  const stop = async (): Promise<void> => {
    for (const cleanup of stops.splice(0)) await cleanup();
  };
  t.teardown(stop);
  const { config } = await startInProcessCluster({ teardown: (it) => stops.unshift(it) }, 1);
  const subscribe = command('subscribe', 'a', '--endpoints', `${config.nodes[0]?.client}`);
  await subscribe.waitForStderr('subscribed');
  await stop();
  await subscribe.waitForStderr('gap: messages may have been missed');
  subscribe.signal('SIGTERM');
  t.like(await subscribe.finish(), { code: 0, stdout: '' });
});

test.serial('the channel commands reject invalid usage', async (t) => {
  for (const [commandLine, problem] of [
    ['send', /missing required argument 'NAME'/],
    ['send a\u001b 1', /invalid channel name "a\\u001b"/],
    ['send a b c', /too many arguments .*, c\./],
    ['send a --bytes', /--bytes requires -/],
    ['subscribe', /missing required argument 'NAME'/],
    ['subscribe a b', /too many arguments .*, b\./],
  ] as const) {
    const { code, stderr } = await start(commandLine).finish();
    t.is(code, 2, commandLine);
    t.regex(stderr, problem);
  }
});
