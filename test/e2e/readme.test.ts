import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { freePorts } from '../../lib/util/free-ports.ts';
import { startProcess } from '../integration/cli/process.ts';
import { temporaryDirectory } from '../support/temporary.ts';

test('the README quick start works: npm start, events, piped commands and Ctrl-C', async (t) => {
  const directory = temporaryDirectory(t);
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const file = join(directory, 'cluster.json');
  const nodes = [{ id: 1, peer, client, events }];
  await writeFile(file, JSON.stringify({ nodes, data: join(directory, 'data') }));
  /** Runs an npm command from the README, with the test's own ports. */
  const npm = (...args: readonly string[]) =>
    startProcess(t, 'npm', [...args, '--config', file], true);
  const cluster = npm('start', '--');
  await cluster.waitForStdout(/node 1 leads/);

  const subscriber = npm('run', '-s', 'events', '--', '--json', 'raft.');
  t.is(JSON.parse(await subscriber.waitForStdout(/"topic":"raft\.heartbeat".*\}$/)).leader, 1);
  subscriber.signal('SIGINT');
  await subscriber.finish();

  const cli = npm('run', '-s', 'client', '--', '--json');
  const { code, lines } = await cli.finish('put a 1\nget a\n');
  t.like(JSON.parse(lines[0] ?? ''), { ok: true, rev: 1 });
  t.like(JSON.parse(lines[1] ?? ''), { ok: true, found: true, value: 1 });
  t.is(code, 0);

  cluster.signal('SIGINT');
  await cluster.waitForStdout(/all nodes have stopped/);
});
