import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { openTarget } from '../../../bench/etcd-target.ts';
import { runDriver } from '../../../lib/cli/bench/run-driver.ts';

/** A fake etcd built on node:http2, so that the client is tested against an independent server. */
async function fakeEtcd(t: ExecutionContext): Promise<string> {
  const server = createServer();
  t.teardown(() => server.close());
  server.on('stream', async (stream: ServerHttp2Stream, headers) => {
    const body = await buffer(stream);
    const key = body.toString('latin1', 7, 7 + (body[6] ?? 0));
    const isValid = headers['te'] === 'trailers' && body.readUInt32BE(1) === body.length - 5;
    const responseHeaders = { ':status': 200, 'content-type': headers['content-type'] };
    if (key === 'failing' || !isValid) {
      return stream.respond({ ...responseHeaders, 'grpc-status': '14' }, { endStream: true });
    }
    stream.respond(responseHeaders, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    // The message is a 4-byte response header, followed by a result if the get found its key.
    const resultBytes =
      headers[':path'] === '/etcdserverpb.KV/Range' && key !== 'missing' ? [0x12, 0] : [];
    stream.end(Buffer.from([0, 0, 0, 0, 4 + resultBytes.length, 0x0a, 2, 8, 1, ...resultBytes]));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('the etcd target sends valid gRPC calls and respects HTTP/2 flow control', async (t) => {
  const endpoint = await fakeEtcd(t);
  // Enough data to exceed the 64 KiB flow-control window of all four connections.
  const puts = Array.from({ length: 3000 }, (_, id) => ({
    id,
    op: 'put' as const,
    key: `key-${id}`,
  }));
  const gets = ['found', 'missing', 'failing'].map((key, i) => {
    return { id: puts.length + i, op: 'get' as const, key };
  });
  const outcomes = new Map<number, string | null>();
  await new Promise<void>((resolve) => {
    const onComplete = (id: number, failure: string | null): void => {
      outcomes.set(id, failure);
      if (outcomes.size === puts.length + gets.length) resolve();
    };
    void openTarget(endpoint, { op: 'mixed', keys: 1, size: 200 }, onComplete).then((target) => {
      t.teardown(() => target.close());
      target.send([...puts, ...gets]);
    });
  });
  t.deepEqual([...new Set(puts.map(({ id }) => outcomes.get(id)))], [null]);
  t.deepEqual(
    gets.map(({ id }) => outcomes.get(id)),
    [null, 'NOT_FOUND', 'FAILED'],
  );
});

test('the etcd target splits a value that exceeds a frame and the window of a stream', async (t) => {
  const endpoint = await fakeEtcd(t);
  const puts = Array.from({ length: 8 }, (_, id) => ({ id, op: 'put' as const, key: `key-${id}` }));
  const failures: (string | null)[] = [];
  await new Promise<void>((resolve) => {
    const onComplete = (_id: number, failure: string | null): void => {
      if (failures.push(failure) === puts.length) resolve();
    };
    void openTarget(endpoint, { op: 'put', keys: 1, size: 100_000 }, onComplete).then((target) => {
      t.teardown(() => target.close());
      target.send(puts);
    });
  });
  t.deepEqual(failures, Array(puts.length).fill(null));
});

test('a driver process loads the etcd target from its module URL', async (t) => {
  const job = {
    endpoint: await fakeEtcd(t),
    targetModule: new URL('../../../bench/etcd-target.js', import.meta.url).href,
    workload: { op: 'put', keys: 20, size: 10 },
    concurrency: 4,
    timing: null,
  } as const;
  const { stats } = await runDriver(job, new AbortController().signal);
  t.deepEqual(stats.failures, {});
  t.true(stats.max_ms > 0);
});
