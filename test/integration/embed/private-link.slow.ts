/** The link between `startNode` and its child process. */
import { execFileSync } from 'node:child_process';
import test from 'ava';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { type EmbeddedNode, SILENT, startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { PATIENT, planCluster } from '../machine/embedding.ts';

/** The endpoints that any client in this process has dialed through ZeroMQ. */
const dialed: string[] = [];
const { dialNode, subscribe } = SYSTEM_PLATFORM;
Object.assign(SYSTEM_PLATFORM, {
  dialNode: (strategy, listener) => {
    dialed.push(strategy.endpoint);
    return dialNode(strategy, listener);
  },
  subscribe: (options) => {
    dialed.push(options.endpoint);
    return subscribe(options);
  },
} satisfies Partial<typeof SYSTEM_PLATFORM>);

/** Uses keys, a watch, a channel and a queue, and returns what arrived. */
async function useEverything({ client, id }: EmbeddedNode): Promise<unknown[]> {
  const [name, value] = [`n${id}`, 'x'.repeat(900_000)];
  const [watch, messages] = [client.watch({ prefix: name }), client.channel(name).subscribe()];
  await Promise.all([watch.ready, messages.ready]);
  const job = Promise.withResolvers();
  const worker = client.queue(name).work(({ value }) => job.resolve(value));
  await client.put(name, value, PATIENT);
  await client.channel(name).send('message');
  await client.queue(name).publish('job', PATIENT);
  const seen: unknown[] = [(await client.get(name, PATIENT)).value === value, await job.promise];
  for await (const item of watch) if ('key' in item && seen.push(item.key === name)) break;
  for await (const message of messages) if (seen.push(message)) break;
  await worker.close();
  return seen;
}

const EVERYTHING = [true, 'job', true, 'message'];

for (const runtime of ['async', 'threaded'] as const) {
  test.serial(`the client of a node with the ${runtime} runtime dials nothing`, async (t) => {
    dialed.length = 0;
    await using node = await startNode({
      data: temporaryDirectory(t),
      logger: SILENT,
      settings: { runtime },
    });
    t.deepEqual(await useEverything(node), EVERYTHING);
    t.deepEqual(dialed, []);
  });
}

test.serial('the client of a member with a secret dials only the other members', async (t) => {
  const { common, members } = await planCluster(t, 2);
  const options = { ...common, members, secret: 'ab'.repeat(32) };
  const nodes = await Promise.all([1, 2].map((id) => startNode({ ...options, id })));
  t.teardown(() => Promise.all(nodes.map((node) => node.stop({ waitMs: 0 }))).then(() => {}));
  await Promise.all(nodes.map(({ ready }) => ready));
  for (const node of nodes) {
    dialed.length = 0;
    t.deepEqual(await useEverything(node), EVERYTHING);
    const own = (await node.client.members()).members.find(({ id }) => id === node.id);
    t.truthy(own);
    t.false(dialed.some((endpoint) => endpoint === own?.client || endpoint === own?.events));
  }
});

const onLinux = process.platform === 'linux' ? test.serial : test.serial.skip;

onLinux('a child of the application does not inherit the link', async (t) => {
  const listFiles = () => execFileSync('ls', ['/proc/self/fd'], { encoding: 'utf8' });
  const before = listFiles();
  await using node = await startNode({ data: temporaryDirectory(t), logger: SILENT });
  await node.ready;
  t.is(listFiles(), before);
});

test.serial('a request above 4 MiB does not wait for the take of an idle worker', async (t) => {
  await using node = await startNode({ data: temporaryDirectory(t) });
  const { client } = node;
  const job = Promise.withResolvers();
  client.queue('idle').work(job.resolve);
  await client.queue('idle').publish(1, PATIENT);
  await job.promise;
  await client.queue('idle').idle();
  // The take lasts for up to 10 s, and the next one follows at once.
  await t.throwsAsync(client.put('a', Buffer.alloc(5e6)), { code: 'TOO_LARGE' });
});
