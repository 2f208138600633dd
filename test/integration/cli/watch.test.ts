import test, { type ExecutionContext } from 'ava';
import { Packr } from 'msgpackr';
import { XPublisher } from 'zeromq';
import { fileContext } from '../../support/file-context.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { fakeCluster, fakeErrorReply, unusedEndpoint } from '../client/fake-node.ts';
import { command } from './command.ts';
import { raftmq } from './process.ts';

const packr = new Packr({ useRecords: false });

/** Binds a fake event port and runs `raftmq events` against it. */
async function startSubscriber(t: ExecutionContext, run: typeof command, ...argv: string[]) {
  const socket = new XPublisher();
  socket.linger = 0;
  await socket.bind('tcp://127.0.0.1:*');
  t.teardown(() => socket.close());
  const cli = run('events', '--endpoints', socket.lastEndpoint ?? '', ...argv);
  const subscriptions = [];
  do {
    const [message] = await socket.receive();
    subscriptions.push(message?.subarray(1).toString());
  } while (subscriptions.length < Math.max(1, argv.filter((word) => !word.startsWith('-')).length));
  const publish = (topic: string, event: object) => socket.send([topic, packr.pack(event)]);
  return { script: cli, publish, socket, subscriptions };
}

test('events --json prints one object per event with its topic, and warns about invalid events', async (t) => {
  const {
    script: cli,
    publish,
    socket,
    subscriptions,
  } = await startSubscriber(t, command, '--json');
  await publish('raft.role', { node: 1, at: 5, seq: 1, role: 'leader', term: 2 });
  await socket.send(['kv.a', Buffer.from([0xc1])]);
  await socket.send('alone');
  await publish('kv.a', { node: 1, at: 6, seq: 2, rev: 1, key: 'a', value: { b: [1] } });
  await cli.waitForStdout('kv.a');
  cli.signal('SIGINT');
  const { code, lines, stderr } = await cli.finish();
  t.deepEqual(subscriptions, ['']);
  t.deepEqual(
    lines.map((line) => JSON.parse(line)),
    [
      { topic: 'raft.role', node: 1, at: 5, seq: 1, role: 'leader', term: 2 },
      { topic: 'kv.a', node: 1, at: 6, seq: 2, rev: 1, key: 'a', value: { b: [1] } },
    ],
  );
  t.is(stderr.match(/^received an invalid event/gm)?.length, 2);
  t.is(code, 0);
});

test('events subscribes to topic prefixes and does not report gaps when filtering', async (t) => {
  const {
    script: cli,
    publish,
    subscriptions,
  } = await startSubscriber(t, command, 'raft.', 'kv.a');
  await publish('peer.up', { node: 1, at: 0, seq: 1, peer: 2 });
  await publish('kv.a1', { node: 1, at: 0, seq: 5, rev: 1, key: 'a1', deleted: true });
  await publish('raft.leader', { node: 1, at: 0, seq: 9, leader: 1, term: 1 });
  await cli.waitForStdout('raft.leader');
  cli.signal('SIGTERM');
  const { lines, stderr, code } = await cli.finish();
  t.deepEqual(subscriptions.sort(), ['kv.a', 'raft.']);
  t.deepEqual(
    lines.map((line) => line.split('  ')[1]),
    ['kv.a1', 'raft.leader'],
  );
  t.deepEqual([code, stderr], [0, '']);
});

test('events reports missed events, but not the sequence reset of a restarted node', async (t) => {
  const { script: cli, publish } = await startSubscriber(t, command);
  for (const [node, seq] of [
    [1, 7],
    [2, 1],
    [1, 8],
    [1, 12],
    [2, 2],
    [1, 1],
    [1, 2],
  ]) {
    await publish('peer.up', { node, at: 0, seq, peer: 3 });
  }
  await publish('node.stop', { node: 1, at: 0, seq: 3, version: '1' });
  await cli.waitForStdout('node.stop');
  cli.signal('SIGINT');
  const { stderr, lines } = await cli.finish();
  t.is(stderr, 'node 1: missed 3 events (9 to 11)\n');
  t.is(lines.length, 2, 'duplicate events are printed once');
});

test('watch does not call a node unreachable that replies but cannot serve yet', async (t) => {
  const [node] = await fakeCluster(1);
  if (!node) return t.fail();
  t.teardown(() => node.close());
  node.behaviour = () => fakeErrorReply('NOT_READY', 'this node is still starting');
  const cli = raftmq(t, 'watch', '--endpoints', node.endpoint);
  await cli.waitForStderr('still trying');
  cli.child.kill('SIGINT');
  const { stderr } = await cli.finish();
  t.regex(stderr, /replies, but is not ready to serve|answered, but did not serve/);
  t.notRegex(stderr, /cannot reach|does not reply/);
});

for (const name of ['events', 'watch'] as const) {
  test(`${name} warns if no node is reachable and keeps trying`, async (t) => {
    const endpoint = await unusedEndpoint();
    // Use a separate process, so that the wait does not block the in-process commands.
    const cli = raftmq(t, name, '--endpoints', endpoint);
    const causes = {
      events: `cannot reach any node at ${endpoint}`,
      watch: `nothing is listening at ${endpoint}`,
    };
    await cli.waitForStderr(`${causes[name]}; still trying`);
    cli.child.kill('SIGINT');
    t.is((await cli.finish()).code, 0);
  });
}

const file = fileContext();
const cluster = startInProcessCluster(file, 1, 20);

/** Returns a client of the shared node, and the options that connect a command to it. */
async function connectToNode() {
  const node = await cluster;
  return { client: node.client(), connection: ['--endpoints', node.config.nodes[0]?.client ?? ''] };
}

test.serial(
  'watch prints one line per change, and the revision to resume from on exit',
  async (t) => {
    const { client, connection } = await connectToNode();
    await client.put('orders/1', { apples: 3 });
    await client.put('other', 1);
    const cli = command('watch', 'orders/', '--since', '0', '--json', ...connection);
    await cli.waitForStdout('"rev":1');
    await client.delete('orders/1');
    await cli.waitForStdout('"rev":3');
    cli.signal('SIGINT');
    // npm forwards the signal that the terminal has already sent to the whole group.
    cli.signal('SIGINT');
    const { code, lines, stderr } = await cli.finish();
    t.deepEqual(
      lines.map((line) => JSON.parse(line)),
      [
        { rev: 1, key: 'orders/1', value: { apples: 3 } },
        { rev: 3, key: 'orders/1', deleted: true },
      ],
    );
    t.deepEqual([code, stderr], [0, 'to resume from here, use --since 3\n']);

    const textWatch = command('watch', 'orders/', '--since', '0', ...connection);
    await textWatch.waitForStdout('deleted');
    textWatch.signal('SIGTERM');
    const expected = ['orders/1 = {"apples":3}  rev 1', 'orders/1 deleted  rev 3'];
    t.deepEqual((await textWatch.finish()).lines, expected);
  },
);

test.serial('watch in the shell runs until the input ends', async (t) => {
  const { client, connection } = await connectToNode();
  const shell = command('shell', ...connection);
  shell.stdin.write(`watch ${'x'.repeat(1025)}\nwatch a b\nwatch ot 0\n`);
  await shell.waitForStdout('rev 2');
  await client.put('other', 2);
  await shell.waitForStdout('rev 4');
  const [tooLongError, sinceError, ...changes] = (await shell.finish()).lines;
  t.regex(tooLongError ?? '', /prefix must be a string of at most 1024 bytes/);
  t.is(
    sinceError,
    'line 2: watch: SINCE must be a non-negative integer, found "b"; usage: watch [PREFIX] [SINCE]',
  );
  t.deepEqual(changes, ['other = 1  rev 2', 'other = 2  rev 4']);
});

test.serial(
  'watch fails with a hint after compaction, or prints all keys with --reread',
  async (t) => {
    const { client, connection } = await connectToNode();
    for (let i = 0; i < 2; i += 1) {
      await Promise.all(Array.from({ length: 500 }, () => client.put('a', 1)));
    }
    const { code, stderr } = await command('watch', 'o', '--since', '0', ...connection).finish();
    t.is(code, 1);
    t.regex(
      stderr,
      /have been compacted.* use --since \d+ for the oldest retained changes, or --reread/,
    );

    const cli = command('watch', 'o', '--since', '0', '--reread', ...connection);
    await cli.waitForStdout('changes after rev 1004:');
    cli.signal('SIGINT');
    const [first, key] = (await cli.finish()).lines;
    t.regex(first ?? '', /changes up to rev \d+ were compacted; all keys as of rev 1004:/);
    t.is(key, 'other = 2  rev 4');
  },
);
