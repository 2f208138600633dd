import { cpSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LockedFile } from '../../../lib/server/embed/worker-file.ts';
import { type EmbeddedNode, startNode } from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, until } from '../../support/wait.ts';
import { listChildren, runApplication } from './application.ts';

/** No lease expires by itself during a test. */
const TTL_MS = 3_600_000;

type Options = Parameters<typeof startNode>[0];

/** Runs a service that holds a lock and never finishes its job. It outlives its node. */
function runService(t: ExecutionContext, options: Options) {
  const { logger: _, ...rest } = options;
  return runApplication(
    t,
    async ({ startNode }, { options, ttlMs }) => {
      setInterval(() => {}, 1000);
      const { client, ready, closed } = await startNode(options);
      closed.catch(() => console.log('node failed'));
      await ready;
      await client.lock(`lock/${process.pid}`, { ttlMs });
      const queue = client.queue('q');
      await queue.publish(process.pid);
      queue.work(({ id }) => new Promise(() => console.log(`running ${id}`)), { ttlMs });
    },
    { options: rest as Options, ttlMs: TTL_MS },
  );
}

async function startService(t: ExecutionContext, options: Options) {
  const service = runService(t, options);
  const id = Number((await service.waitForStdout('running')).split(' ')[1]);
  const kill = async (): Promise<void> => {
    service.signal('SIGKILL');
    await service.finish();
  };
  return { ...service, id, kill };
}

async function start(t: ExecutionContext, options: Options): Promise<EmbeddedNode> {
  const node = await startNode(options);
  t.teardown(() => node.stop({ waitMs: 0 }));
  return node;
}

const readJob = ({ client }: EmbeddedNode, id: number) => client.queue('q').get(id, PATIENT);

const untilReturned = (node: EmbeddedNode, id: number) =>
  until(
    `the return of job ${id}`,
    () => readJob(node, id),
    (job) => job?.state === 'ready',
  );

const listFiles = (data: string): string[] =>
  readdirSync(join(data, '1')).filter((name) => name.startsWith('workers-'));

/** Resolves once a node has checked every file, which it does before it removes any. */
async function untilChecked(data: string): Promise<void> {
  writeFileSync(join(data, '1', 'workers-damaged'), '{"format":1,"leases":[');
  await eventually(() => !listFiles(data).includes('workers-damaged'));
}

test.serial(
  'a restart returns the job of a killed service as a crash, and keeps its lock',
  async (t) => {
    const { common } = await planCluster(t);
    const service = await startService(t, common);
    await service.kill();
    const node = await start(t, common);
    t.like(await untilReturned(node, service.id), { crashes: 1, attempts: 0 });
    t.is((await node.client.prefix('', PATIENT)).entries.length, 1);
  },
);

test.serial(
  'a process that shares a node keeps its job while it is frozen, but not once it has ended',
  async (t) => {
    const { common } = await planCluster(t);
    const options = { ...common, shared: true };
    const node = await start(t, options);
    const frozen = await startService(t, options);
    const killed = await startService(t, options);
    frozen.signal('SIGSTOP');
    await killed.kill();
    await untilReturned(node, killed.id);
    await untilChecked(common.data);
    t.like(await readJob(node, frozen.id), { state: 'running' });
    await frozen.kill();
    t.like(await untilReturned(node, frozen.id), { crashes: 1 });
  },
);

test.serial('a takeover returns the job of the process that ran the node', async (t) => {
  const { common } = await planCluster(t);
  const options = { ...common, shared: true };
  const holder = await startService(t, options);
  const node = await start(t, options);
  await node.ready;
  await holder.kill();
  t.like(await untilReturned(node, holder.id), { crashes: 1 });
});

test.serial('a replica that comes back returns the job of its previous process', async (t) => {
  const { options } = await planCluster(t, 3);
  const others = Promise.all([start(t, options(2)), start(t, options(3))]);
  const replica = await startService(t, options(1));
  const [second] = await others;
  await replica.kill();
  t.like(await readJob(second, replica.id), { state: 'running' });
  await start(t, options(1));
  t.like(await untilReturned(second, replica.id), { crashes: 1 });
});

test.serial(
  'an application that has lost only its node keeps its job, also in a copy of its data',
  async (t) => {
    const { common } = await planCluster(t);
    const service = await startService(t, common);
    process.kill(listChildren(service.child.pid)[0] as number, 'SIGKILL');
    await service.waitForStdout('node failed');
    const data = temporaryDirectory(t);
    cpSync(common.data, data, { recursive: true, preserveTimestamps: true });
    t.is(listFiles(data).length, 1);
    const copy = await start(t, { ...common, data });
    await eventually(() => listFiles(data).length === 0);
    t.like(await readJob(copy, service.id), { state: 'running' });
    await copy.stop({ waitMs: 0 });

    const node = await start(t, common);
    await untilChecked(common.data);
    t.like(await readJob(node, service.id), { state: 'running' });
    await service.kill();
    t.like(await untilReturned(node, service.id), { crashes: 1 });
  },
);

test.serial('at cluster version 10, the job of a killed service waits for its lease', async (t) => {
  const { common } = await planCluster(t);
  const options = { ...common, settings: { ...common.settings, clusterVersion: 10 } };
  const service = await startService(t, options);
  const [file] = listFiles(common.data);
  await service.kill();
  const node = await start(t, options);
  await eventually(() => !listFiles(common.data).includes(file as string));
  t.like(await readJob(node, service.id), { state: 'running' });
});

test.serial('a node that stops leaves no file of its workers', async (t) => {
  const { common } = await planCluster(t);
  const node = await start(t, common);
  node.client.queue('q').work(() => {});
  await eventually(() => listFiles(common.data).length === 1);
  await node.stop();
  t.deepEqual(listFiles(common.data), []);
});

test.serial(
  'after its third crash in a row, a service leaves its jobs with their leases',
  async (t) => {
    const data = temporaryDirectory(t);
    const service = await startService(t, { data });
    await service.kill();
    const [name = ''] = listFiles(data);
    // These are two earlier crashes. Their time lies ahead, so that they stay recent on a slow computer.
    for (const aheadMs of [8000, 9000]) {
      const file = LockedFile.tryOpen(join(data, '1'), `workers-${aheadMs}`);
      file?.write([], Date.now() + aheadMs);
      file?.close({ remove: false });
    }
    const node = await start(t, { data });
    await node.ready;
    await untilChecked(data);
    t.like(await readJob(node, service.id), { state: 'running' });
    t.true(listFiles(data).includes(name));
    await untilReturned(node, service.id);
  },
);

test.serial(
  'a job that kills its service becomes a dead letter, with at most five starts in 10 s',
  async (t) => {
    const data = temporaryDirectory(t);
    const startsMs: number[] = [];
    for (let output = ''; output === '';) {
      startsMs.push(performance.now());
      const service = runApplication(
        t,
        async ({ startNode }, { data, ttlMs }) => {
          const queue = (await startNode({ data })).client.queue('q');
          // Without a backoff, the queue itself delays nothing.
          await queue.configure({ backoffMs: 0 });
          await queue.publish('poison', { once: 'poison' });
          queue.work(() => process.kill(process.pid, 'SIGKILL'), { ttlMs });
          for (;;) {
            for await (const { reason } of queue.deadLetters()) {
              console.log(reason);
              process.exit(0);
            }
            await new Promise((resolve) => setTimeout(resolve, 100));
          }
        },
        { data, ttlMs: TTL_MS },
      );
      const { code, stdout, stderr } = await service.finish();
      if (code) return t.fail(stderr);
      output = stdout;
      if (output !== '') t.is(output, 'its worker crashed 5 times while running it\n');
    }
    t.is(startsMs.length, 6);
    t.true((startsMs[5] as number) - (startsMs[0] as number) > 10_000, `${startsMs}`);
  },
);
