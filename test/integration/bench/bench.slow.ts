import test, { type ExecutionContext } from 'ava';
import { parseCommandLine } from '../../../bench/parse-command-line.ts';
import { ClosedLoop } from '../../../lib/cli/bench/closed-loop.ts';
import type {
  BenchCluster,
  RaftmqCluster,
  RaftmqClusterOptions,
} from '../../../lib/cli/bench/cluster.ts';
import { Harness, type LoadResult, type LoadSpec } from '../../../lib/cli/bench/harness.ts';
import { compareInterleaved } from '../../../lib/cli/bench/interleaved.ts';
import { loadLibraryTarget } from '../../../lib/cli/bench/library-target.ts';
import type { LevelResult } from '../../../lib/cli/bench/measure.ts';
import { type BenchOptions, parseBenchOptions } from '../../../lib/cli/bench/options.ts';
import { openProtocolTarget } from '../../../lib/cli/bench/protocol-target.ts';
import { preloadOperations } from '../../../lib/cli/bench/workload.ts';
import { runBenchmark } from '../../../lib/cli/commands/bench.ts';
import { BENCH_COMMAND } from '../../../lib/cli/syntax/bench.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { FakeNode, FakeStore, fakeErrorReply } from '../client/fake-node.ts';

const parse = (argv: readonly string[]): BenchOptions =>
  parseBenchOptions(parseCommandLine(argv, BENCH_COMMAND));

/** A single in-process node that replies immediately. */
async function fakeCluster(): Promise<RaftmqCluster & FakeNode> {
  const node = await new FakeNode(1, new FakeStore()).open();
  return Object.assign(node, {
    system: 'raftmq',
    crashed: new Promise<never>(() => {}),
    addresses: [{ id: 1, client: node.endpoint }],
    pid: () => process.pid,
    leaderEndpoint: async () => node.endpoint,
    close: async () => FakeNode.prototype.close.call(node),
  }) as unknown as RaftmqCluster & FakeNode;
}

/** A harness that captures its output and returns a fake cluster. */
class TestHarness extends Harness {
  readonly printed: string[] = [];
  readonly warned: string[] = [];
  readonly started: Partial<RaftmqClusterOptions>[] = [];
  readonly #cluster: RaftmqCluster | undefined;

  constructor(t: ExecutionContext, options: BenchOptions, cluster?: RaftmqCluster) {
    super(temporaryDirectory(t), options);
    this.#cluster = cluster;
    t.teardown(() => this.close());
  }

  override print(text: string): void {
    this.printed.push(text);
  }

  override warn(text: string): void {
    this.warned.push(text);
  }

  override async startCluster(
    _: string,
    overrides: Partial<RaftmqClusterOptions> = {},
  ): Promise<RaftmqCluster> {
    this.started.push(overrides);
    return this.use(this.#cluster as RaftmqCluster);
  }
}

// These tests run serially, because competing drivers could starve such short measurements.
test.serial('bench preloads the keys and prints one JSON line per concurrency level', async (t) => {
  const cluster = await fakeCluster();
  const argv = '--op mixed --outstanding 16 --seconds 0.2 --keys 50 --json';
  const options = parse(argv.split(' '));
  const harness = new TestHarness(t, options, cluster);
  t.true(await runBenchmark(harness));
  const [result, ...extraResults] = harness.printed.map((text) => JSON.parse(text));
  t.deepEqual(extraResults, []);
  const expected = { system: 'raftmq', op: 'mixed', outstanding: 16, nodes: 3, size: 100 };
  t.like(result, { ...expected, keys: 50, library: false, fsync: true, failures: {} });
  t.true(result.ops_per_s > 0);
  t.true(0 < result.p50_ms && result.p50_ms <= result.p99_ms && result.p99_ms <= result.max_ms);
  const [host = '', title = ''] = harness.warned;
  t.regex(host, /^\d+ cores .* fdatasync [\d.]+ ms \(p50\)$/);
  t.regex(title, /mixed: 3 nodes .* 100-byte values, 50 keys, fsync on/);
  t.regex(title, /raftmq load: raw protocol$/);

  const requests = cluster.requests.map(({ op, key }) => `${op} ${key}`);
  t.is(new Set(requests.slice(0, 50).filter((request) => request.startsWith('put '))).size, 50);
  const puts = requests.slice(50).filter((request) => request.startsWith('put ')).length;
  t.true(Math.abs(puts / (requests.length - 50) - 0.5) < 0.2, `${puts} of ${requests.length}`);
});

test.serial('bench compares two runtimes and prints their throughput ratio', async (t) => {
  const argv = '--outstanding 4 --seconds 0.1 --keys 50 --runtime async,threaded --rounds 1 --json';
  const options = parse(argv.split(' '));
  const harness = new TestHarness(t, options, await fakeCluster());
  t.true(await runBenchmark(harness), harness.warned.join('\n'));
  const started = harness.started.map(({ settings }) => settings?.['runtime']);
  t.deepEqual(started, ['async', 'threaded']);
  const [result] = harness.printed.map((text) => JSON.parse(text));
  t.like(result, { op: 'put', outstanding: 4, pairs: 1, sides: started.map((side) => ({ side })) });
  t.true(result.ratio > 0 && result.sides.every(({ ops_per_s }: LevelResult) => ops_per_s > 0));
});

test.serial('bench preloads both clusters before it compares two key counts', async (t) => {
  const argv = '--outstanding 4 --seconds 0.1 --keys 20,50 --rounds 1 --json';
  const cluster = await fakeCluster();
  const harness = new TestHarness(t, parse(argv.split(' ')), cluster);
  t.true(await runBenchmark(harness), harness.warned.join('\n'));
  t.deepEqual(harness.started, Array(2).fill({ settings: {}, isOpen: false }));
  const requests = cluster.requests.flatMap(({ key }) => (key === 'ready' ? [] : String(key)));
  const [firstPreload, secondPreload, measured] = [
    requests.slice(0, 20),
    requests.slice(20, 70),
    requests.slice(70),
  ];
  t.deepEqual([new Set(firstPreload).size, new Set(secondPreload).size], [20, 50]);
  t.true(measured.length > 0 && measured.every((key) => secondPreload.includes(key)));
  t.regex(harness.warned.join('\n'), /put: .* 20 or 50 keys, fsync on/);
  const [result] = harness.printed.map((text) => JSON.parse(text));
  t.like(result, { op: 'put', first: '20 keys', second: '50 keys', pairs: 1 });
  const [first, second] = result.sides;
  t.like(first, { side: '20 keys', keys: 20, library: false });
  t.like(second, { side: '50 keys', keys: 50, library: false });
  t.true(result.ratio > 0);
});

test.serial('bench fails with a connection error if the cluster is unreachable', async (t) => {
  const cluster = await fakeCluster();
  await cluster.close();
  const options = parse(['--outstanding', '1', '--seconds', '0.1']);
  const message = `cannot connect to ${cluster.endpoint} within 5 s`;
  await t.throwsAsync(runBenchmark(new TestHarness(t, options, cluster)), { message });
});

const WORKLOAD = { op: 'put', keys: 200, size: 100 } as const;

test('the closed loop batches requests and counts failures by error code', async (t) => {
  const node = await fakeCluster();
  t.teardown(() => node.close());
  node.behaviour = ({ id }) => (Number(id) % 40 === 7 ? fakeErrorReply('BUSY') : undefined);
  const nextOperation = preloadOperations(WORKLOAD);
  const loop = new ClosedLoop(40, nextOperation);
  const target = await openProtocolTarget(node.endpoint, WORKLOAD, loop.onComplete);
  loop.isMeasuring = true;
  loop.start(target);
  await loop.drained;
  target.close();
  t.is(node.requests.length, 200);
  t.true(node.messages.length < 10, 'requests are sent in batches of up to 40');
  const failed = loop.failures.get('BUSY') ?? 0;
  t.true(failed > 0);
  t.is(loop.latencies.count, 200 - failed);
});

// Serial, because CPU contention from another test could exceed the 5 s client timeout.
test.serial('the library target sends the workload through the client library', async (t) => {
  const node = await fakeCluster();
  t.teardown(() => node.close());
  const openTarget = await loadLibraryTarget(
    new URL('../../../lib/client/client.js', import.meta.url).href,
  );
  const loop = new ClosedLoop(16, preloadOperations(WORKLOAD));
  const target = await openTarget(node.endpoint, WORKLOAD, loop.onComplete);
  loop.isMeasuring = true;
  loop.start(target);
  await loop.drained;
  target.close();
  t.is(new Set(node.requests.map(({ key }) => key)).size, 200);
  t.deepEqual([loop.latencies.count, loop.failures.size], [200, 0]);
});

test('an interleaved comparison alternates the order and reports throughput and CPU time per side', async (t) => {
  const order: string[] = [];
  // The first sample is the warm-up.
  const fastSamples = [2000, 2200, 1800];
  const fakeRunLoad = async (cluster: BenchCluster, { timing }: LoadSpec): Promise<LoadResult> => {
    const endpoint = await cluster.leaderEndpoint();
    order.push(endpoint);
    const elapsedMs = timing?.measureMs ?? 0;
    const operations = endpoint === 'slow' ? 1000 : (fastSamples.shift() ?? 0);
    const latencies = { p50_ms: 1, p99_ms: 2, p999_ms: 3, max_ms: 4 };
    const stats = { ...latencies, failures: {}, driver_cpu: 0.5 };
    const cpuMicros = [operations * 7];
    return { endpoint, operations, elapsedMs, stats, cpuMicros };
  };
  const createSide = (name: string) => ({
    name,
    cluster: {
      addresses: [{ id: 1, client: name, peer: '', events: '' }],
      leaderEndpoint: async () => name,
      pid: () => process.pid,
      keyFile: undefined,
      crashed: new Promise<never>(() => {}),
    },
  });
  const options = parse('--outstanding 64 --seconds 2 --rounds 2'.split(' '));
  const harness = new TestHarness(t, options);
  harness.runLoad = fakeRunLoad as Harness['runLoad'];
  harness.printResult = (record, text) => {
    const [slow, fast] = (record as { sides: object[] }).sides;
    t.like(slow, { side: 'slow', ops_per_s: 500, p50_ms: 1, p999_ms: 3, load_us: 1000 });
    t.like(fast, { side: 'fast', ops_per_s: 1000, load_us: 500, leader_us: 7 });
    t.regex(text, /ratio fast \/ slow = 2\.00 \(interquartile range 1\.80 to 2\.20\)/);
  };
  await compareInterleaved(harness, [createSide('slow'), createSide('fast')]);
  t.deepEqual(order, ['slow', 'fast', 'slow', 'fast', 'fast', 'slow']);
});

test.serial('an interleaved comparison uses the given operation instead of --op', async (t) => {
  const cluster = await fakeCluster();
  const argv = '--op put --outstanding 4 --seconds 0.1 --keys 20 --rounds 1 --json';
  const harness = new TestHarness(t, parse(argv.split(' ')));
  harness.use(cluster);
  await compareInterleaved(
    harness,
    [
      { name: 'a', cluster },
      { name: 'b', cluster },
    ],
    'get',
  );
  const afterPreload = cluster.requests.slice(2 * 20).map(({ op }) => op);
  t.deepEqual([...new Set(afterPreload)], ['get']);
  t.like(JSON.parse(harness.printed[0] ?? ''), { op: 'get', first: 'a', second: 'b' });
});
