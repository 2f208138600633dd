import { spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, join } from 'node:path';
import test from 'ava';
import { readArguments } from '../../lib/cli/arguments.ts';
import { type Cluster, RaftmqCluster } from '../../lib/cli/bench/cluster.ts';
import { withFrame } from '../../lib/cli/bench/harness.ts';
import { machineLine, memoryOf, processorMicros } from '../../lib/cli/bench/host-info.ts';
import { readBenchOptions } from '../../lib/cli/bench/options.ts';
import { freePorts } from '../../lib/cli/bench/ports.ts';
import { BENCH } from '../../lib/cli/options.ts';
import type { Child, Ending } from '../../lib/cli/processes.ts';
import { ConfigError } from '../../lib/kit/errors.ts';
import { temporaryDirectory } from '../store/temporary.ts';

const inDirectory = (parent: string) => readBenchOptions(readArguments(['--data', parent], BENCH));

test('the machine line names cores, Node.js, system, file system and the price of a sync', (t) => {
  const line = machineLine(temporaryDirectory(t));
  t.regex(line, /^\d+ cores .+, Node \d+\.\d+\.\d+, .+, fdatasync \d+\.\d\d ms/);
});

test('a file system in memory is known, and refused', async (t) => {
  const inMemory = '/dev/shm';
  if (process.platform !== 'linux' || !existsSync(inMemory)) {
    t.pass('this system has none at a place that is known');
    return;
  }
  const error = await t.throwsAsync(
    withFrame(inDirectory(inMemory), async () => true),
    { instanceOf: ConfigError },
  );
  t.regex(error.message, /tmpfs is memory/);
});

test('a site is removed after what was kept in it is closed, also when the work fails', async (t) => {
  const parent = temporaryDirectory(t);
  const closed: boolean[] = [];
  let directory = '';
  const work = withFrame(inDirectory(parent), async (frame) => {
    directory = frame.directory;
    frame.keep({ close: () => void closed.push(existsSync(directory)) });
    throw new Error('the work');
  });
  await t.throwsAsync(work, { message: 'the work' });
  t.deepEqual(closed, [true]);
  t.false(existsSync(directory));
});

test('what a bench left behind that was killed is removed by the next one, and nothing else', async (t) => {
  const parent = temporaryDirectory(t);
  const { pid: dead } = spawnSync(process.execPath, ['--version']);
  const [left, running, other] = [dead, process.pid, 'x'].map((pid) => {
    return join(parent, `.raftmq-bench-${pid}-a`);
  }) as [string, string, string];
  for (const path of [left, running, other]) mkdirSync(join(path, 'data'), { recursive: true });
  await withFrame(inDirectory(parent), async () => true);
  t.deepEqual(readdirSync(parent).sort(), [basename(running), basename(other)].sort());
});

test('processor time of a process grows with what it does, and with nothing else', (t) => {
  if (process.platform !== 'linux') {
    t.pass('only Linux tells');
    return;
  }
  const before = processorMicros(process.pid);
  const own = process.cpuUsage();
  while (process.cpuUsage(own).user < 50_000);
  const spent = processorMicros(process.pid) - before;
  const { user, system } = process.cpuUsage(own);
  t.true(spent > 25_000, `${spent} µs`);
  t.true(spent < 3 * (user + system), `${spent} µs of ${user + system}`);
  const { resident, own: anonymous } = memoryOf(process.pid);
  t.true(resident > anonymous && anonymous > 0);
});

test.serial('a port that somebody was given, or listens on, is given to nobody else', async (t) => {
  const [last = 0] = await freePorts(1);
  const given = createSocket('udp4').bind(last + 1, '127.0.0.1');
  await once(given, 'listening');
  t.teardown(() => given.close());
  const taken = createServer().listen(last + 2, '127.0.0.1');
  await once(taken, 'listening');
  t.teardown(() => taken.close());

  const ports = await freePorts(3);
  t.is(new Set([last, last + 1, last + 2, ...ports]).size, 6);
});

test.serial('a port stays with whoever was given it, though nobody listens there', async (t) => {
  const [port] = await freePorts(1);
  const another = createSocket('udp4').bind(port, '127.0.0.1');
  t.teardown(() => another.close());
  const [reason] = await once(another, 'error');
  t.like(reason, { code: 'EADDRINUSE' });
});

/** A node that says a line and ends, or that does nothing until it is killed. */
function fakeSpawn(dying: number, ending: Ending) {
  return (id: number, _: readonly string[], onLine: (line: string) => void): Child => {
    let end: (ending: Ending) => void = () => {};
    const ended = new Promise<Ending>((resolve) => {
      end = resolve;
    });
    const kill = (): void => end({ code: null, signal: 'SIGKILL' });
    if (id === dying) {
      onLine('cannot go on: no space');
      end(ending);
    }
    return { id, pid: undefined, ended, stop: kill, kill };
  };
}

test('a node that does not come up ends the wait, with what it said last', async (t) => {
  const cluster: Cluster = await RaftmqCluster.start({
    nodes: 3,
    directory: 'nowhere',
    settings: {},
    configFile: null,
    spawn: fakeSpawn(2, { code: 1, signal: null }),
  });
  t.teardown(() => cluster.close());
  const error = await t.throwsAsync(cluster.leader());
  t.regex(
    error.message,
    /^node 2 has ended \(exit code 1\); its last words:\ncannot go on: no space/,
  );
});

test('nodes are told where all are, on ports that nobody else has', async (t) => {
  const given: (readonly string[])[] = [];
  const spawn = fakeSpawn(0, { code: 0, signal: null });
  const cluster = await RaftmqCluster.start({
    nodes: 3,
    directory: 'there',
    settings: { 'raft.heartbeat': '40', cluster: 'mine' },
    configFile: 'some.json',
    spawn: (id, argv, onLine) => {
      given.push(argv);
      return spawn(id, argv, onLine);
    },
  });
  t.teardown(() => cluster.close());
  const [first = [], ...others] = given;
  t.deepEqual(others, [first, first]);
  const settings = ['--config=some.json', '--cluster=mine', '--raft.heartbeat=40'];
  t.deepEqual(first.slice(0, 3), settings);
  t.is(first.at(-2), `--nodes=${JSON.stringify(cluster.addresses)}`);
  t.is(first.at(-1), '--data=there');
  const endpoints = cluster.addresses.flatMap(({ peer, client, events }) => [peer, client, events]);
  t.is(new Set(endpoints).size, 9);
});
