import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { openEtcd } from '../../bench/etcd-target.ts';
import { readArguments } from '../../lib/cli/arguments.ts';
import { ClosedLoop, throughLibrary } from '../../lib/cli/bench/closed-loop.ts';
import type { Cluster, RaftmqCluster, RaftmqOptions } from '../../lib/cli/bench/cluster.ts';
import type { Report } from '../../lib/cli/bench/driver-main.ts';
import { Frame } from '../../lib/cli/bench/harness.ts';
import { compareByTurns } from '../../lib/cli/bench/interleaved.ts';
import type { Level } from '../../lib/cli/bench/measure.ts';
import { type BenchOptions, readBenchOptions } from '../../lib/cli/bench/options.ts';
import { openRaftmq } from '../../lib/cli/bench/protocol-target.ts';
import type { Job } from '../../lib/cli/bench/run-driver.ts';
import { filling } from '../../lib/cli/bench/workload.ts';
import { bench } from '../../lib/cli/commands/bench.ts';
import { BENCH } from '../../lib/cli/options.ts';
import { ConfigError } from '../../lib/kit/errors.ts';
import { FakeNode, FakeStore, refusal } from '../client/fake-node.ts';
import { temporaryDirectory } from '../store/temporary.ts';

const read = (argv: readonly string[]): BenchOptions =>
  readBenchOptions(readArguments(argv, BENCH));

/** One node in this process that answers at once. */
async function fakeCluster(): Promise<RaftmqCluster & FakeNode> {
  const node = await new FakeNode(1, new FakeStore()).open();
  return Object.assign(node, {
    death: new Promise<never>(() => {}),
    addresses: [{ id: 1, client: node.endpoint }],
    pid: () => process.pid,
    leader: async () => node.endpoint,
    close: async () => FakeNode.prototype.close.call(node),
  }) as unknown as RaftmqCluster & FakeNode;
}

/** A frame whose output a test can read, and whose clusters are one node in this process. */
class TestFrame extends Frame {
  readonly printed: string[] = [];
  readonly warned: string[] = [];
  readonly started: Partial<RaftmqOptions>[] = [];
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

  override async start(_: string, more: Partial<RaftmqOptions> = {}): Promise<RaftmqCluster> {
    this.started.push(more);
    return this.keep(this.#cluster as RaftmqCluster);
  }
}

// One after the other: what is measured for an instant must not wait for the drivers of another.
test.serial(
  'a line a level has the members that others read; keys are written first',
  async (t) => {
    const cluster = await fakeCluster();
    const given = '--op mixed --outstanding 16 --seconds 0.2 --keys 50 --json';
    const options = read(given.split(' '));
    const frame = new TestFrame(t, options, cluster);
    t.true(await bench(frame));
    const [line, ...others] = frame.printed.map((text) => JSON.parse(text));
    t.deepEqual(others, []);
    const facts = { system: 'raftmq', op: 'mixed', outstanding: 16, nodes: 3, size: 100 };
    t.like(line, { ...facts, keys: 50, library: false, fsync: true, failures: {} });
    t.true(line.ops_per_s > 0);
    t.true(0 < line.p50_ms && line.p50_ms <= line.p99_ms && line.p99_ms <= line.max_ms);
    const [machine = '', what = ''] = frame.warned;
    t.regex(machine, /^\d+ cores .* fdatasync [\d.]+ ms \(p50\)$/);
    t.regex(what, /mixed: 3 nodes .* 100 bytes, 50 keys, every write synced/);
    t.regex(what, /raftmq gets its load in the bare protocol$/);

    const asked = cluster.requests.map(({ op, key }) => `${op} ${key}`);
    t.is(new Set(asked.slice(0, 50).filter((one) => one.startsWith('put '))).size, 50);
    const puts = asked.slice(50).filter((one) => one.startsWith('put ')).length;
    t.true(Math.abs(puts / (asked.length - 50) - 0.5) < 0.2, `${puts} of ${asked.length}`);
  },
);

test.serial(
  'two runtimes get the same load by turns, and a line says how they compare',
  async (t) => {
    const given =
      '--outstanding 4 --seconds 0.1 --keys 50 --runtime async,threaded --rounds 1 --json';
    const options = read(given.split(' '));
    const frame = new TestFrame(t, options, await fakeCluster());
    t.true(await bench(frame), frame.warned.join('\n'));
    const started = frame.started.map(({ settings }) => settings?.['runtime']);
    t.deepEqual(started, ['async', 'threaded']);
    const [line] = frame.printed.map((text) => JSON.parse(text));
    t.like(line, { op: 'put', outstanding: 4, pairs: 1, sides: started.map((side) => ({ side })) });
    t.true(line.ratio > 0 && line.sides.every(({ ops_per_s }: Level) => ops_per_s > 0));
  },
);

test.serial('two numbers of keys are compared once all keys are there', async (t) => {
  const given = '--outstanding 4 --seconds 0.1 --keys 20,50 --rounds 1 --json';
  const cluster = await fakeCluster();
  const frame = new TestFrame(t, read(given.split(' ')), cluster);
  t.true(await bench(frame), frame.warned.join('\n'));
  t.deepEqual(frame.started, [{ settings: {} }, { settings: {} }]);
  const asked = cluster.requests.flatMap(({ key }) => (key === 'ready' ? [] : String(key)));
  const [few, many, later] = [asked.slice(0, 20), asked.slice(20, 70), asked.slice(70)];
  t.deepEqual([new Set(few).size, new Set(many).size], [20, 50]);
  t.true(later.length > 0 && later.every((key) => many.includes(key)));
  t.regex(frame.warned.join('\n'), /put: .* 20 or 50 keys, every write synced/);
  const [line] = frame.printed.map((text) => JSON.parse(text));
  t.like(line, { op: 'put', first: '20 keys', second: '50 keys', pairs: 1 });
  const [first, second] = line.sides;
  t.like(first, { side: '20 keys', keys: 20, library: false });
  t.like(second, { side: '50 keys', keys: 50, library: false });
  t.true(line.ratio > 0);
});

test.serial('a cluster that cannot be reached ends the bench with a reason', async (t) => {
  const cluster = await fakeCluster();
  await cluster.close();
  const options = read(['--outstanding', '1', '--seconds', '0.1']);
  const message = `no node answers at ${cluster.endpoint}`;
  await t.throwsAsync(bench(new TestFrame(t, options, cluster)), { message });
});

const WORKLOAD = { op: 'put', keys: 200, size: 100 } as const;

test('the replies of one message make one message of requests; what fails is named and counted', async (t) => {
  const node = await fakeCluster();
  t.teardown(() => node.close());
  node.behaviour = ({ id }) => (Number(id) % 40 === 7 ? refusal('BUSY') : undefined);
  const draw = filling(WORKLOAD);
  const loop = new ClosedLoop(40, draw);
  const target = await openRaftmq(node.endpoint, WORKLOAD, loop.settle);
  loop.isMeasuring = true;
  loop.start(target);
  await loop.drained;
  target.close();
  t.is(node.requests.length, 200);
  t.true(node.messages.length < 10, 'a message for each round of 40');
  const failed = loop.failures.get('BUSY') ?? 0;
  t.true(failed > 0);
  t.is(loop.latencies.totalCount, 200 - failed);
});

// not beside one that takes the processor for seconds: a client gives a node five to answer
test.serial('the same load goes through the client library', async (t) => {
  const node = await fakeCluster();
  t.teardown(() => node.close());
  const open = await throughLibrary(new URL('../../lib/client/client.js', import.meta.url).href);
  const loop = new ClosedLoop(16, filling(WORKLOAD));
  const target = await open(node.endpoint, WORKLOAD, loop.settle);
  loop.isMeasuring = true;
  loop.start(target);
  await loop.drained;
  target.close();
  t.is(new Set(node.requests.map(({ key }) => key)).size, 200);
  t.deepEqual([loop.latencies.totalCount, loop.failures.size], [200, 0]);
});

test('two take the load by turns, and each is told in what it did and took', async (t) => {
  const turns: string[] = [];
  // the first one warms up
  const fastTurns = [2000, 2200, 1800];
  const load = async (cluster: Cluster, { timed }: Job): Promise<Report & { endpoint: string }> => {
    const endpoint = await cluster.leader();
    turns.push(endpoint);
    const elapsedMs = timed?.measureMs ?? 0;
    const operations = endpoint === 'slow' ? 1000 : (fastTurns.shift() ?? 0);
    const times = { p50_ms: 1, p99_ms: 2, p999_ms: 3, max_ms: 4 };
    const figures = { ...times, failures: {}, driver_cpu: 0.5 };
    const watched = [operations * 7];
    return { endpoint, operations, elapsedMs, figures, watched };
  };
  const sideOf = (name: string) => ({
    name,
    cluster: {
      addresses: [{ id: 1, client: name, peer: '', events: '' }],
      leader: async () => name,
      pid: () => process.pid,
      keyFile: undefined,
      death: new Promise<never>(() => {}),
    },
  });
  const options = read('--outstanding 64 --seconds 2 --rounds 2'.split(' '));
  const frame = new TestFrame(t, options);
  frame.load = load as Frame['load'];
  frame.figures = (record, text) => {
    const [slow, fast] = (record as { sides: object[] }).sides;
    t.like(slow, { side: 'slow', ops_per_s: 500, p50_ms: 1, p999_ms: 3, load_us: 1000 });
    t.like(fast, { side: 'fast', ops_per_s: 1000, load_us: 500, leader_us: 7 });
    t.regex(text, /fast against slow: 2\.00 times as much \(half from 1\.80 to 2\.20\)/);
  };
  await compareByTurns(frame, [sideOf('slow'), sideOf('fast')]);
  t.deepEqual(turns, ['slow', 'fast', 'slow', 'fast', 'fast', 'slow']);
});

test('without options it measures puts at four levels on three nodes', (t) => {
  t.like(read([]), {
    op: 'put',
    outstanding: [1, 64, 256, 1000],
    seconds: 5,
    size: 100,
    keys: 100_000,
    nodes: 3,
    data: '.',
    json: false,
    settings: {},
    configFile: null,
  });
});

test('every option is understood', (t) => {
  const argv =
    '--op mixed --outstanding 2,8 --seconds 0.5 --size 10 --keys 7 --nodes 5 --data /tmp --json --library';
  const options = read(argv.split(' '));
  t.regex(options.library ?? '', /client\.js$/);
  t.like(options, {
    op: 'mixed',
    outstanding: [2, 8],
    seconds: 0.5,
    size: 10,
    keys: 7,
    nodes: 5,
    data: '/tmp',
    json: true,
  });
});

test('settings are passed on to the nodes', (t) => {
  const { settings, configFile } = read(['--raft.heartbeat', '40', '--log', 'warn']);
  t.deepEqual(settings, { 'raft.heartbeat': '40', 'log.level': 'warn' });
  t.is(configFile, null);
});

test('one runtime is a setting of the nodes; two are compared', (t) => {
  const one = read(['--runtime', 'threaded']);
  t.like(one, { settings: { runtime: 'threaded' }, compared: null });
  const both = read(['--runtime', 'threaded,async', '--rounds', '3']);
  const sides = ['threaded', 'async'].map((name) => ({ name, runtime: name }));
  t.like(both, { settings: {}, compared: { option: '--runtime', sides }, rounds: 3 });
});

const refuses = test.macro({
  exec(t, line: string, problem: RegExp) {
    const error = t.throws(() => read(line.split(' ')), { instanceOf: ConfigError });
    t.regex(error.message, problem);
  },
  title: (_, line) => `refuses ${line}`,
});

test(refuses, '--op write', /--op write: allowed is one of put, get, mixed/);
test(
  refuses,
  '--outstanding 64,none',
  /--outstanding 64,none: allowed is up to 20 whole numbers from 1 to 10000/,
);
test(refuses, '--seconds 0', /--seconds 0: allowed is a number from 0.1/);
test(refuses, '--seconds soon', /--seconds soon: allowed is a number/);
test(refuses, '--size 100000000', /--size 100000000: .* integer from 1 to/);
test(refuses, '--keys 0', /--keys 0: /);
test(refuses, '--keys 10,20,30', /--keys 10,20,30: allowed is .*, or two to compare/);
test(refuses, '--keys 10,10', /--keys 10,10: there is nothing to compare/);
test(refuses, '--keys 10,20 --curve', /--keys and --curve: one comparison at a time/);
test(refuses, '--keys 10,20 --runtime async,threaded', /--runtime and --keys: one comparison/);
test(refuses, '--curve --runtime async,threaded', /--runtime and --curve: one comparison/);
test(refuses, '--runtime green', /--runtime green: allowed is async, threaded, or both/);
test(refuses, '--runtime async,async', /--runtime async,async: allowed is/);
test(refuses, '--rounds 0', /--rounds 0: /);
test(refuses, '--nodes 99', /--nodes 99: .* from 1 to 15/);
test(refuses, '--second 5', /--second is no option; did you mean --seconds\?/);
test(refuses, '--raft.heartbeat 400', /raft\.election begins at 300 ms/);

test('all that is wrong is told at once', (t) => {
  const error = t.throws(() => read(['--op', 'write', '--keys', '0', '--raft.heartbeat', '400']), {
    instanceOf: ConfigError,
  });
  t.is(error.problems.length, 3);
});

/** The HTTP/2 of Node.js, which knows nothing of ours, and answers as etcd does: by path and key. */
async function fakeEtcd(t: ExecutionContext): Promise<string> {
  const server = createServer();
  t.teardown(() => server.close());
  server.on('stream', async (stream, headers) => {
    const body = await buffer(stream);
    const key = body.toString('latin1', 7, 7 + (body[6] ?? 0));
    const isWhole = headers['te'] === 'trailers' && body.readUInt32BE(1) === body.length - 5;
    const status = { ':status': 200, 'content-type': headers['content-type'] };
    if (key === 'refused' || !isWhole) {
      return stream.respond({ ...status, 'grpc-status': '14' }, { endStream: true });
    }
    stream.respond(status, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    // a header of four bytes, and after it what a get has found
    const found =
      headers[':path'] === '/etcdserverpb.KV/Range' && key !== 'missing' ? [0x12, 0] : [];
    stream.end(Buffer.from([0, 0, 0, 0, 4 + found.length, 0x0a, 2, 8, 1, ...found]));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('etcd is asked by gRPC calls that any HTTP/2 server understands, also when there are many', async (t) => {
  const endpoint = await fakeEtcd(t);
  // more than the window of 64 KiB of each of four connections
  const asks = Array.from({ length: 3000 }, (_, id) => ({
    id,
    op: 'put' as const,
    key: `key-${id}`,
  }));
  const others = ['found', 'missing', 'refused'].map((key, i) => {
    return { id: asks.length + i, op: 'get' as const, key };
  });
  const outcomes = new Map<number, string | null>();
  await new Promise<void>((resolve) => {
    const settle = (id: number, failure: string | null): void => {
      outcomes.set(id, failure);
      if (outcomes.size === asks.length + others.length) resolve();
    };
    void openEtcd(endpoint, { op: 'mixed', keys: 1, size: 200 }, settle).then((target) => {
      t.teardown(() => target.close());
      target.send([...asks, ...others]);
    });
  });
  t.deepEqual([...new Set(asks.map(({ id }) => outcomes.get(id)))], [null]);
  t.deepEqual(
    others.map(({ id }) => outcomes.get(id)),
    [null, 'NOT_FOUND', 'FAILED'],
  );
});
