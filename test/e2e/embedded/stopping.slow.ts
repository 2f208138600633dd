import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { type EmbeddedNode, startNode } from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { createGate } from '../../integration/queues/queue-fixture.ts';

const FOREVER = { waitMs: Number.POSITIVE_INFINITY };

async function planReplicas(t: ExecutionContext, size: number) {
  const { common, members } = await planCluster(t, size);
  const start = async (_: unknown, i: number) => {
    const node = await startNode({ ...common, settings: {}, id: i + 1, members, autoJoin: true });
    t.teardown(() => node.stop({ waitMs: 0 }));
    await node.ready;
    return node;
  };
  type Nodes = [EmbeddedNode, EmbeddedNode, EmbeddedNode];
  return () => Promise.all(Array.from({ length: size }, start)) as Promise<Nodes>;
}

/** Resolves once a job is running on `node`. */
async function startJob(node: EmbeddedNode, run: (signal: AbortSignal) => Promise<unknown>) {
  const started = createGate();
  node.client.queue('emails').work(({ signal }) => {
    started.open();
    return run(signal);
  });
  await node.client.queue('emails').publish('ada', PATIENT);
  await started.opened;
}

const readCounts = (node: EmbeddedNode) => node.client.queue('emails').info(PATIENT);

test.serial('replicas that stop together vote until the last job is acknowledged', async (t) => {
  const startAll = await planReplicas(t, 3);
  const nodes = await startAll();
  await startJob(nodes[2], () => sleep(3000));
  await Promise.all(nodes.map((node) => node.stop()));

  t.like(await readCounts((await startAll())[0]), { acknowledged: 1, running: 0 });
});

test.serial('a job that outlasts the stop of every replica returns to its queue', async (t) => {
  const startAll = await planReplicas(t, 3);
  const nodes = await startAll();
  await startJob(nodes[2], (signal) => once(signal, 'abort'));
  await Promise.all(nodes.map((node) => node.stop({ waitMs: 2000 })));

  t.like(await readCounts((await startAll())[0]), { ready: 1, running: 0 });
});

test.serial('a replica stops while others keep taking jobs, and without a majority', async (t) => {
  const [first, second, third] = await (await planReplicas(t, 3))();
  await startJob(second, () => sleep(200).then(() => second.client.queue('emails').publish(1)));
  await first.stop(FOREVER);
  await second.stop(FOREVER);
  await third.stop(FOREVER);
  await t.notThrowsAsync(third.closed);
});

test.serial('stop ends a stream of jobs, and waits for the one that it has yielded', async (t) => {
  const startAll = await planReplicas(t, 1);
  const [node] = await startAll();
  await Promise.all([1, 2].map((value) => node.client.queue('emails').publish(value, PATIENT)));
  for await (const job of node.client.queue('emails').jobs()) {
    void node.stop(FOREVER);
    await sleep(2000);
    await job.ack();
  }
  await node.closed;

  t.like(await readCounts((await startAll())[0]), { acknowledged: 1, ready: 1 });
});

test.serial(
  'a wrong waitMs stops nothing, and the default deadline ends a longer wait',
  async (t) => {
    const [node] = await (await planReplicas(t, 1))();
    await startJob(node, () => new Promise(() => {}));
    await t.throwsAsync(node.stop({ waitMs: '10s' as never }), { message: /waitMs must be a num/ });
    t.like(await readCounts(node), { running: 1 });

    const listener: (signal: string) => Promise<void> = node.stop;
    await Promise.all([node.stop(FOREVER), listener('SIGTERM')]);
    await node.stop(FOREVER);
  },
);

const ENDINGS: Readonly<Record<string, (node: EmbeddedNode) => Promise<unknown>>> = {
  'stop()': (node) => node.stop(),
  'two calls of stop()': (node) => Promise.all([node.stop(), sleep(50).then(() => node.stop())]),
  'await using': (node) => node[Symbol.asyncDispose](),
  'client.close()': (node) => node.client.close().then(() => node.stop()),
};

for (const [name, end] of Object.entries(ENDINGS)) {
  test.serial(`${name} lets a job finish that uses the client, and starts no other`, async (t) => {
    const startAll = await planReplicas(t, 1);
    const [node] = await startAll();
    await startJob(node, async (signal) => {
      await sleep(1500, null, { signal });
      await using _ = await node.client.lock('mailbox');
      await node.client.queue('emails').publish('grace');
    });
    await end(node);

    t.like(await readCounts((await startAll())[0]), { acknowledged: 1, ready: 1 });
  });
}

const ENDLESS: Readonly<
  Record<string, (node: EmbeddedNode, signal: AbortSignal) => Promise<unknown>>
> = {
  'waits for its signal': (_, signal) => once(signal, 'abort'),
  'awaits stop() itself': (node) => node.stop(),
};

for (const [name, run] of Object.entries(ENDLESS)) {
  test.serial(`stop() returns the job of a handler that ${name}`, async (t) => {
    const startAll = await planReplicas(t, 1);
    const [node] = await startAll();
    await startJob(node, (signal) => run(node, signal));
    await node.stop();

    t.like(await readCounts((await startAll())[0]), { ready: 1, running: 0 });
  });
}

test.serial('leave() lets a job finish before the node is removed', async (t) => {
  const [first, , third] = await (await planReplicas(t, 3))();
  await startJob(third, (signal) => sleep(1500, null, { signal }));
  await third.leave();

  t.like(await readCounts(first), { acknowledged: 1, running: 0 });
});
