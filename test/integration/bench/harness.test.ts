import { spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, join } from 'node:path';
import test from 'ava';
import { readMemoryUsage } from '../../../bench/memory-usage.ts';
import { parseCommandLine } from '../../../bench/parse-command-line.ts';
import { type BenchCluster, RaftmqCluster } from '../../../lib/cli/bench/cluster.ts';
import { withHarness } from '../../../lib/cli/bench/harness.ts';
import { describeHost, readCpuMicros } from '../../../lib/cli/bench/host-info.ts';
import { parseBenchOptions } from '../../../lib/cli/bench/options.ts';
import type { ExitStatus, NodeProcess } from '../../../lib/cli/processes.ts';
import { BENCH_COMMAND } from '../../../lib/cli/syntax/bench.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const optionsWithDataDirectory = (parent: string) =>
  parseBenchOptions(parseCommandLine(['--data', parent], BENCH_COMMAND));

test('describeHost reports cores, Node.js version, OS, file system and fsync latency', (t) => {
  const line = describeHost(temporaryDirectory(t));
  t.regex(line, /^\d+ cores .+, Node \d+\.\d+\.\d+, .+, fdatasync \d+\.\d\d ms/);
});

const testOnLinux = testIf(process.platform === 'linux' && existsSync('/dev/shm'), 'Linux');

testOnLinux('the harness rejects a data directory on an in-memory file system', async (t) => {
  const inMemory = '/dev/shm';
  const error = await t.throwsAsync(
    withHarness(optionsWithDataDirectory(inMemory), async () => true),
    { instanceOf: ConfigError },
  );
  t.regex(error.message, /tmpfs is an in-memory file system/);
});

test('the harness closes resources and then removes the work directory when a benchmark fails', async (t) => {
  const parent = temporaryDirectory(t);
  const directoryExistedOnClose: boolean[] = [];
  let directory = '';
  const benchmarkRun = withHarness(optionsWithDataDirectory(parent), async (harness) => {
    directory = harness.directory;
    harness.use({ close: () => void directoryExistedOnClose.push(existsSync(directory)) });
    throw new Error('benchmark failed');
  });
  await t.throwsAsync(benchmarkRun, { message: 'benchmark failed' });
  t.deepEqual(directoryExistedOnClose, [true]);
  t.false(existsSync(directory));
});

test('the harness removes the work directories of dead processes only', async (t) => {
  const parent = temporaryDirectory(t);
  const { pid: deadPid } = spawnSync(process.execPath, ['--version']);
  const [orphaned, running, unrelated] = [deadPid, process.pid, 'x'].map((pid) => {
    return join(parent, `.raftmq-bench-${pid}-a`);
  }) as [string, string, string];
  for (const path of [orphaned, running, unrelated])
    mkdirSync(join(path, 'data'), { recursive: true });
  await withHarness(optionsWithDataDirectory(parent), async () => true);
  t.deepEqual(readdirSync(parent).sort(), [basename(running), basename(unrelated)].sort());
});

testOnLinux('readCpuMicros and readMemoryUsage report the resource use of a process', (t) => {
  const before = readCpuMicros(process.pid);
  const usageBefore = process.cpuUsage();
  while (process.cpuUsage(usageBefore).user < 50_000);
  const cpuMicros = readCpuMicros(process.pid) - before;
  const { user, system } = process.cpuUsage(usageBefore);
  t.true(cpuMicros > 25_000, `${cpuMicros} µs`);
  t.true(cpuMicros < 3 * (user + system), `${cpuMicros} µs of ${user + system}`);
  const { resident, anonymous } = readMemoryUsage(process.pid);
  t.true(resident > anonymous && anonymous > 0);
});

test.serial('freePorts skips ports that are reserved or in use', async (t) => {
  const [lastPort = 0] = await freePorts(1);
  const reserved = createSocket('udp4').bind(lastPort + 1, '127.0.0.1');
  await once(reserved, 'listening');
  t.teardown(() => reserved.close());
  const listener = createServer().listen(lastPort + 2, '127.0.0.1');
  await once(listener, 'listening');
  t.teardown(() => listener.close());

  const ports = await freePorts(3);
  t.is(new Set([lastPort, lastPort + 1, lastPort + 2, ...ports]).size, 6);
});

test.serial('freePorts keeps a port reserved while no server listens on it', async (t) => {
  const [port] = await freePorts(1);
  const competingSocket = createSocket('udp4').bind(port, '127.0.0.1');
  t.teardown(() => competingSocket.close());
  const [reason] = await once(competingSocket, 'error');
  t.like(reason, { code: 'EADDRINUSE' });
});

/** Spawns fake nodes. Node `failingId` logs a line and exits; the others run until they are stopped. */
function fakeSpawn(failingId: number, exitStatus: ExitStatus) {
  return (id: number, _: readonly string[], onLine: (line: string) => void): NodeProcess => {
    let exit: (exitStatus: ExitStatus) => void = () => {};
    const exited = new Promise<ExitStatus>((resolve) => {
      exit = resolve;
    });
    const kill = (): void => exit({ code: null, signal: 'SIGKILL' });
    if (id === failingId) {
      onLine('fatal: no space');
      exit(exitStatus);
    }
    return { id, pid: undefined, exited, stop: kill, kill };
  };
}

test('waiting for the leader fails with the last output of a node that exits', async (t) => {
  const cluster: BenchCluster = await RaftmqCluster.start({
    nodes: 3,
    directory: 'nowhere',
    settings: {},
    configFile: null,
    spawn: fakeSpawn(2, { code: 1, signal: null }),
  });
  t.teardown(() => cluster.close());
  const error = await t.throwsAsync(cluster.leaderEndpoint());
  t.regex(
    error.message,
    /^node 2 exited unexpectedly \(exit code 1\); last output:\nfatal: no space/,
  );
});

test('every node gets the same settings and a node list with distinct ports', async (t) => {
  const argvs: (readonly string[])[] = [];
  const spawn = fakeSpawn(0, { code: 0, signal: null });
  const cluster = await RaftmqCluster.start({
    nodes: 3,
    directory: 'there',
    settings: { 'raft.heartbeat': '40', cluster: 'mine' },
    configFile: 'some.json',
    spawn: (id, argv, onLine) => {
      argvs.push(argv);
      return spawn(id, argv, onLine);
    },
  });
  t.teardown(() => cluster.close());
  const [first = [], ...others] = argvs;
  t.deepEqual(others, [first, first]);
  const settings = ['--config=some.json', '--cluster=mine', '--raft.heartbeat=40'];
  t.deepEqual(first.slice(0, 3), settings);
  t.is(first.at(-2), `--nodes=${JSON.stringify(cluster.addresses)}`);
  t.is(first.at(-1), '--data=there');
  const endpoints = cluster.addresses.flatMap(({ peer, client, events }) => [peer, client, events]);
  t.is(new Set(endpoints).size, 9);
});
