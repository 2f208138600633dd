/** What becomes of an application whose node or worker ends without being asked to. */
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { type ReplicateOptions, startNode } from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { testIf } from '../../support/prerequisite.ts';
import { removeDirectory, temporaryDirectory } from '../../support/temporary.ts';
import { listChildren, runApplication } from './application.ts';

const test = testIf(process.platform === 'linux', 'Linux', { isSerial: true });

type Habit = 'ignores' | 'logs rejections' | 'handles closed' | 'awaits ready' | 'awaits stop';
type Input = { readonly habit: Habit; readonly isReplica?: boolean; options: ReplicateOptions };

/** Starts a service that stays up until its input ends. It prints each error that it handles. */
async function startService(t: ExecutionContext, input: Input) {
  const service = runApplication(
    t,
    async ({ startNode, replicate, defineMachine }, { habit, isReplica, options }) => {
      const machine = defineMachine({ name: 'empty', initial: () => ({}), commands: {} });
      const node = await (isReplica ? replicate(machine, options) : startNode(options));
      const handle = (error?: Error): void => console.log(`handled: ${error?.message}`);
      process.stdin.resume();
      if (habit === 'logs rejections') process.on('unhandledRejection', () => {});
      if (habit === 'handles closed') node.closed.then(() => handle(), handle);
      if (habit === 'awaits stop') {
        const queue = node.client.queue('emails');
        await queue.publish(1);
        await new Promise((started) => queue.work(() => new Promise(() => started(null))));
        node.stop({ waitMs: 60_000 }).catch(handle);
      }
      console.log('started');
      if (habit !== 'awaits ready') return;
      try {
        await node.ready;
      } catch (error) {
        handle(error as Error);
      }
    },
    input,
  );
  await service.waitForStdout('started');
  const killNode = (): void => {
    for (const pid of listChildren(service.child.pid)) process.kill(pid, 'SIGKILL');
  };
  return { ...service, killNode };
}

/** Returns the options of a node that never becomes ready, because its peers are absent. */
async function planLoneMember(t: ExecutionContext): Promise<ReplicateOptions> {
  const { common, members } = await planCluster(t, 3);
  return { data: common.data, id: 1, members };
}

const KILLED = /the process of node 1 .* was killed with SIGKILL/;

for (const habit of ['ignores', 'logs rejections'] as const) {
  test(`the death of its node ends a service that ${habit}`, async (t) => {
    const service = await startService(t, { habit, options: { data: temporaryDirectory(t) } });
    service.killNode();
    const { code, stderr } = await service.finish();
    t.is(code, 1);
    t.regex(stderr, KILLED);
  });
}

for (const [name, isReplica, runtime] of [
  ['a node', false, 'async'],
  ['a threaded node', false, 'threaded'],
  ['a replica', true, 'async'],
] as const) {
  test(`${name} that fails before it is ready ends a service that does not wait`, async (t) => {
    const options = { ...(await planLoneMember(t)), settings: { runtime } };
    const service = await startService(t, { habit: 'ignores', isReplica, options });
    removeDirectory(join(options.data, '1'));
    const { code, stderr } = await service.finish();
    t.is(code, 1);
    t.regex(stderr, /StorageError/);
  });
}

for (const habit of ['handles closed', 'awaits ready', 'awaits stop'] as const) {
  test(`a service that ${habit} gets the cause, and survives`, async (t) => {
    const isLone = habit !== 'awaits stop';
    const options = isLone ? await planLoneMember(t) : { data: temporaryDirectory(t) };
    const service = await startService(t, { habit, options });
    service.killNode();
    t.regex(await service.waitForStdout('handled'), KILLED);
    t.like(await service.finish(''), { code: 0 });
  });
}

test('the failure of a shared node ends only the process that ran it', async (t) => {
  const input = {
    habit: 'ignores',
    options: { data: temporaryDirectory(t), shared: true },
  } as const;
  const [holder, other] = [await startService(t, input), await startService(t, input)];
  holder.killNode();
  t.like(await holder.finish(), { code: 1 });
  await using script = await startNode(input.options);
  await script.client.put('a', 1, PATIENT);
  t.is(other.child.exitCode, null);
});

test('a removal ends a service that ignores it, but not one that uses closed', async (t) => {
  const { common, members } = await planCluster(t, 3);
  const options = (id: number) => ({ data: common.data, id, members });
  const aware = await startService(t, { habit: 'handles closed', options: options(2) });
  const unaware = await startService(t, { habit: 'ignores', options: options(3) });
  await using node = await startNode({ ...common, ...options(1), settings: {} });
  await node.ready;
  for (const id of [2, 3]) await node.client.removeMember(id, PATIENT);
  const { code, stderr } = await unaware.finish();
  t.is(code, 1);
  t.regex(stderr, /ending the process: node 3 was removed from its cluster/);
  t.like(await aware.finish(''), { code: 0, stdout: 'started\nhandled: undefined\n' });
});

for (const [habit, code] of [
  ['nothing', 1],
  ['onError', 0],
  ['signal', 0],
] as const) {
  test(`a worker that stops permanently and has ${habit} leads to exit code ${code}`, async (t) => {
    const data = temporaryDirectory(t);
    await using node = await startNode({ data });
    await node.ready;
    const { client: endpoint } = (await node.client.members(PATIENT)).members[0] ?? {};
    const library = new URL('../../../lib/client/client.js', import.meta.url).href;
    // The node is closed, and this client lacks its key.
    const program = `
      const client = (await import('${library}')).connect({ endpoints: ['${endpoint}'] });
      const close = () => client.close();
      const worker = client.queue('q').work(() => {}, ${habit === 'onError' ? '{ onError: close }' : '{}'});
      ${habit === 'signal' ? "worker.signal.addEventListener('abort', close);" : ''}`;
    const service = startProcess(t, process.execPath, ['--input-type=module', '-e', program]);
    const result = await service.finish();
    t.is(result.code, code);
    t.is(/the worker of the queue q has stopped/.test(result.stderr), habit !== 'onError');
  });
}
