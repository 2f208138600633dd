/** The tasks that threads.slow.ts runs in worker threads. `workerData` selects one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import type { Client } from '../../../lib/client/client.ts';
import type { ClientOptions, LocalOptions } from '../../../lib/client/common/options.ts';

const loadClient = () => import('../../../lib/client/client.ts');
const loadNode = () => import('../../../streams/index.ts');
const loadTesting = () => import('../../../lib/testing/index.ts');

/** Leaves a client with requests and events in flight. Returns the unsafe addons that the thread has loaded. */
async function keepBusy(client: Client): Promise<readonly string[]> {
  const watch = client.watch();
  await watch.ready;
  await client.queue('jobs').publish('job');
  await client.put('key', 1);
  await watch.next();
  setInterval(() => client.put('key', 'x'.repeat(1000)).catch(() => {}), 1);
  return listAddons();
}

function listAddons(): readonly string[] {
  const { cache } = process.getBuiltinModule('node:module').createRequire(import.meta.url);
  return Object.keys(cache).filter((path) => /(zeromq|lmdb).*\.node$/.test(path));
}

const toMessage = (call: Promise<unknown>) => call.then(String, (error: Error) => `${error}`);

export const TASKS = {
  connect: async (options: ClientOptions | LocalOptions) =>
    keepBusy((await loadClient()).connect({ ...options, timeoutMs: 60_000 })),

  startNode: async (options: { readonly data: string; readonly shared?: boolean }) => {
    const node = await (await loadNode()).startNode(options);
    await node.ready;
    return keepBusy(node.client);
  },

  testCluster: async () => keepBusy((await (await loadTesting()).testCluster({ size: 1 })).client),

  /** Closes its client, so the thread must end by itself. */
  put: async (options: ClientOptions) => {
    await using client = (await loadClient()).connect({ ...options, timeoutMs: 60_000 });
    const value = Buffer.alloc(500_000, 7);
    await client.put('large', value);
    return value.equals((await client.get<Buffer>('large')).value as Buffer);
  },

  get: async (options: ClientOptions) => {
    await using client = (await loadClient()).connect({ ...options, timeoutMs: 60_000 });
    return await toMessage(client.get('key'));
  },

  /** Waits until the test has killed the process with its sockets. */
  loseSockets: async (options: ClientOptions) => {
    await using client = (await loadClient()).connect({ ...options, timeoutMs: 60_000 });
    const watch = client.watch({ prefix: 'after' });
    await watch.ready;
    const warned = new Promise<Error>((resolve) => process.once('warning', resolve));
    parentPort?.postMessage('connected');
    const { message } = await warned;
    await client.put('after', 1);
    return { warning: message.split('\n')[0], key: (await watch.next()).value?.key };
  },

  useTestCluster: async () => {
    const { testCluster } = await loadTesting();
    const badSize = await toMessage(testCluster({ size: 0 }));
    await using cluster = await testCluster({ size: 1 });
    const queue = cluster.client.queue('jobs');
    const handled: unknown[] = [];
    queue.work((job) => void handled.push(job.value));
    await cluster.advance(3_600_000);
    await queue.publish('later', { delayMs: 3_600_000 });
    await cluster.advance(3_000_000);
    await queue.idle();
    handled.push('before its time');
    await cluster.advance(600_000);
    await queue.idle();
    const first = await cluster.leader();
    await first.stop();
    await cluster.stop(1);
    const second = await cluster.start(1);
    while (second.status()?.role !== 'leader') await sleep(5);
    const isReplaced = second !== first && second === cluster.nodes[0];
    return { badSize, handled, isReplaced, badId: await toMessage(cluster.stop(2)) };
  },

  runHere: async (data: string) => {
    const { createConfig, defineMachine, replicate, runMember, runNode, SILENT } = await loadNode();
    const machine = defineMachine({ name: 'empty', initial: () => ({}), commands: {} });
    const config = createConfig({ data });
    await Promise.all([
      import('../../../lib/sim/index.ts'),
      import('../../../lib/gateway/index.ts'),
    ]);
    const calls = [
      replicate(machine, { data }),
      runNode(config, 1, SILENT),
      runMember({ config, id: 1, logger: SILENT }),
      (await loadTesting()).testCluster({ machine }),
    ];
    return { errors: await Promise.all(calls.map(toMessage)), addons: listAddons() };
  },
};

const { task, argument } = workerData as { task: keyof typeof TASKS; argument: never };
parentPort?.postMessage(await TASKS[task](argument));
