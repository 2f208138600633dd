import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { SYSTEM_CLOCK } from '../../../lib/client/time/clock.ts';
import { start } from './client-fixture.ts';

test('a client that was blocked sends no requests to a cluster that took over the endpoint meanwhile', async (t) => {
  const child = fork(new URL('./moving-node.js', import.meta.url));
  const [endpoint] = await once(child, 'message');
  const client = connect({ endpoints: [endpoint], session: false });
  t.teardown(async () => {
    await client.close();
    child.kill();
  });
  await client.put('a', 1);

  const passed = new Promise<void>((resolve) => {
    child.once('message', () => {
      // Block the event loop inside an I/O callback.
      const end = performance.now() + 400;
      while (performance.now() < end);
      client.get('a').catch(() => {}); // This request is expected to fail.
      child.once('message', () => resolve());
    });
  });
  child.send('pass');
  await passed;
  await t.throwsAsync(client.put('b', 1), { message: /OTHER_HISTORY/ });

  child.send('report');
  t.deepEqual(await once(child, 'message'), [[], undefined]);
});

test('a worker thread can exit after closing its client', async (t) => {
  const { nodes } = await start(t, 1);
  const worker = new Worker(new URL('./closing-worker.js', import.meta.url), {
    workerData: nodes[0]?.endpoint,
  });
  t.deepEqual(await once(worker, 'exit'), [0]);
});

test('an exception in a worker thread with an open client does not abort the process', async (t) => {
  const { nodes } = await start(t, 1);
  const worker = new Worker(new URL('./closing-worker.js', import.meta.url), {
    workerData: nodes[0]?.endpoint,
    argv: ['throw'],
  });
  const exited = new Promise((resolve) => worker.once('exit', resolve));
  t.like(await once(worker, 'error'), [{ message: 'a mistake' }]);
  t.is(await exited, 1);
});

test('a request completes while the event loop is constantly busy', async (t) => {
  const { client } = await start(t, 1, { timeoutMs: 60_000 }, SYSTEM_CLOCK);
  let isBusy = true;
  const work = (): void => {
    const end = performance.now() + 60;
    while (performance.now() < end);
    if (isBusy) setImmediate(work);
  };
  work();
  t.like(await client.put('a', 1), { rev: 1 });
  isBusy = false;
});

test('require returns the same module as import', (t) => {
  t.is(createRequire(import.meta.url)('raftmq').connect, connect);
});
