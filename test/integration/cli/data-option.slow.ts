import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';
import { listUsages, withOptions } from './data-option-fixture.ts';
import { raftmq, startProcess } from './process.ts';

test.serial('every command mentions --data if no configured node is reachable', async (t) => {
  const nodes = JSON.stringify([await freeAddress(1)]);
  const usages = Object.values(listUsages(temporaryDirectory(t)));
  // `keys` contacts no node by default, and the JSON of a reply is not extended.
  for (const usage of usages.filter(({ argv }) => argv[0] !== 'keys')) {
    const argv = withOptions(usage, '--nodes', nodes).filter((word) => word !== '--json');
    if (argv[0] === 'lock') {
      // This command takes over the signals of its process.
      t.regex((await raftmq(t, ...argv).finish()).stderr, /with --data DIR/);
      continue;
    }
    if (argv[0] === 'gateway') {
      const gateway = raftmq(t, ...argv);
      t.regex(await gateway.waitForStdout('cannot reach a leader'), /with --data DIR/);
      gateway.signal('SIGTERM');
      continue;
    }
    const running = command(...argv);
    running.stdin.write(usage.input ?? '');
    await t.notThrowsAsync(running.waitForStderr('with --data DIR'), argv[0]);
    if (usage.isEndless) running.signal('SIGTERM');
    await running.finish();
  }
});

test.serial('events and doctor raise no false alarm about an embedded node', async (t) => {
  const data = temporaryDirectory(t);
  await using node = await startNode({ data });
  await node.ready;
  const events = raftmq(t, 'events', '--data', data);
  const timer = setInterval(() => node.client.put('word', 'early').catch(() => {}), 1);
  await events.waitForStdout('early').finally(() => clearInterval(timer));
  await node.client.put('word', 'late');
  await events.waitForStdout('late');
  events.signal('SIGTERM');
  t.is((await events.finish()).stderr, '');
  t.notRegex((await command('doctor', data).finish()).stdout, /not a raftmq file/);
});

test.serial('commands follow a node to other ports, past a cluster at the old ones', async (t) => {
  const data = temporaryDirectory(t);
  const first = await startNode({ data });
  t.teardown(() => first.stop());
  await first.ready;
  const watch = raftmq(t, 'watch', '--since', '0', '--data', data);
  const events = raftmq(t, 'events', 'kv.', '--data', data);
  const work = raftmq(t, 'work', 'jobs', '--data', data, '--', 'sh', '-c', 'cat; echo');
  const client = raftmq(t, 'client', '--timeout', '60000', '--data', data);
  const shell = raftmq(t, 'shell', '--timeout', '60000', '--data', data);
  const expectAll = async ({ client: writer }: typeof first, word: string): Promise<void> => {
    await writer.queue('jobs').publish(word);
    await writer.put('word', word);
    for (const { child } of [client, shell]) child.stdin.write('get word\n');
    // An event that is published before the subscription is missed.
    const timer = setInterval(() => writer.put('word', word).catch(() => {}), 100);
    const waits = [watch, events, work, client, shell].map((each) => each.waitForStdout(word));
    await Promise.all(waits).finally(() => clearInterval(timer));
  };
  await expectAll(first, 'before');
  const address = `${(await first.client.members()).members[0]?.peer}`.replace('tcp://', '');
  await first.stop();

  await using other = await startNode({ data: temporaryDirectory(t), members: { 1: address } });
  await other.client.queue('jobs').publish('foreign');
  const timer = setInterval(() => other.client.put('word', 'foreign').catch(() => {}), 50);
  t.teardown(() => clearInterval(timer));
  await using second = await startNode({ data });
  await expectAll(second, 'after');
  for (const each of [watch, events, work, client, shell]) {
    each.signal('SIGTERM');
    t.notRegex((await each.finish()).stdout, /foreign/, each.child.spawnargs[2]);
  }
});

test.serial('a command fails at once if the node in --data has crashed', async (t) => {
  const data = temporaryDirectory(t);
  const program = `import { startNode } from 'raftmq/node';
    await (await startNode({ data: process.argv[1] })).ready; console.log('ready');`;
  const application = startProcess(t, process.execPath, [
    '--input-type=module',
    '-e',
    program,
    data,
  ]);
  await application.waitForStdout('ready');
  application.signal('SIGKILL');
  await eventually(async () => {
    const { stderr } = await command('get', 'a', '--data', data).finish();
    return stderr.includes('no node is running in');
  });
  t.not(readFileSync(join(data, '1', 'lock'), 'utf8'), '', 'the node did not release its lock');
});
