import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { freePorts } from '../../lib/cli/bench/ports.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { startProcess } from '../unit/cli/process.ts';

test('npm start, a pipe of commands, the event feed, and Ctrl-C', async (t) => {
  const directory = temporaryDirectory(t);
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const file = join(directory, 'cluster.json');
  const nodes = [{ id: 1, peer, client, events }];
  await writeFile(file, JSON.stringify({ nodes, data: join(directory, 'data') }));
  /** What a newcomer types, with ports of the test's own. */
  const npm = (...words: readonly string[]) =>
    startProcess(t, 'npm', [...words, '--config', file], true);
  const cluster = npm('start', '--');
  await cluster.waitForStdout(/node 1 leads/);

  const feed = npm('run', '-s', 'events', '--', '--json', 'raft.');
  t.is(JSON.parse(await feed.waitForStdout(/"topic":"raft\.heartbeat".*\}$/)).leader, 1);
  feed.signal('SIGINT');
  await feed.finish();

  const asking = npm('run', '-s', 'client', '--', '--json');
  const { code, lines } = await asking.finish('put a 1\nget a\n');
  t.like(JSON.parse(lines[0] ?? ''), { ok: true, rev: 1 });
  t.like(JSON.parse(lines[1] ?? ''), { ok: true, found: true, value: 1 });
  t.is(code, 0);

  cluster.signal('SIGINT');
  await cluster.waitForStdout(/all nodes have stopped/);
});
