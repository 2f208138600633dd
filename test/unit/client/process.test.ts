import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { start } from './client-fixture.ts';

test('a program that stood still asks nothing of who has its node’s address since', async (t) => {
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
      // whoever is told something by a socket, and then works for long
      const end = performance.now() + 400;
      while (performance.now() < end);
      client.get('a').catch(() => {}); // it may find nobody
      child.once('message', () => resolve());
    });
  });
  child.send('pass');
  await passed;
  await t.throwsAsync(client.put('b', 1), { message: /OTHER_HISTORY/ });

  child.send('tell');
  t.deepEqual(await once(child, 'message'), [[], undefined]);
});

test('a thread that has closed its client may end', async (t) => {
  const { nodes } = await start(t, 1);
  const worker = new Worker(new URL('./closing-worker.js', import.meta.url), {
    workerData: nodes[0]?.endpoint,
  });
  t.deepEqual(await once(worker, 'exit'), [0]);
});

test('a program that is busy all the time is answered', async (t) => {
  const { client } = await start(t, 1, { timeoutMs: 60_000 });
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

test('a program in CommonJS is given the same by require', (t) => {
  t.is(createRequire(import.meta.url)('raftmq').connect, connect);
});
