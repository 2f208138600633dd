import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { FileFlag } from '../../../lib/server/embed/file-flag.ts';
import { LEAVING_FILE } from '../../../lib/storage/data-dir/file-names.ts';
import { type ReplicateOptions, SILENT, startNode } from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { listChildren, runApplication } from './application.ts';

const test = testIf(process.platform === 'linux', 'Linux', { isSerial: true });
const canUnshare = spawnSync('unshare', ['-rn', 'python3', '-V']).status === 0;
const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const LIBRARY = new URL('../../../streams/index.js', import.meta.url).href;

/** Runs an application that increments its own key until it reads a line, and checks every result. */
function runCounter(t: ExecutionContext, options: ReplicateOptions) {
  return runApplication(
    t,
    async ({ startNode }, options) => {
      const node = await startNode({ ...options, shared: true });
      await node.ready;
      let isStopping = false;
      process.stdin.once('data', () => {
        isStopping = true;
      });
      console.log('ready');
      for (let count = 1; !isStopping; count += 1) {
        const { value } = await node.client.increment(`${process.pid}`, 1, { timeoutMs: 60_000 });
        if (value !== count) throw new Error(`increment ${count} returned ${value}`);
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
      await node.stop();
    },
    options,
  );
}

type Counter = ReturnType<typeof runCounter>;

/** Kills the process that runs the node, and returns the others once one of them has taken over. */
async function killHolder(counters: readonly Counter[], path: string): Promise<Counter[]> {
  const findHolder = (candidates: readonly Counter[]) =>
    candidates.find(({ child }) => `${child.pid}\n` === readFileSync(join(path, 'lock'), 'utf8'));
  const holder = await eventually(() => findHolder(counters) ?? false);
  holder.child.kill('SIGKILL');
  const others = counters.filter((counter) => counter !== holder);
  await eventually(() => findHolder(others) ?? false);
  return others;
}

async function finishAll(t: ExecutionContext, counters: readonly Counter[]): Promise<void> {
  for (const { code, stderr } of await Promise.all(counters.map((it) => it.finish('\n')))) {
    t.is(code, 0, stderr);
  }
}

test('ten processes that start at once run one node, and survive the death of its holders', async (t) => {
  const data = temporaryDirectory(t);
  let counters = Array.from({ length: 10 }, () => runCounter(t, { data }));
  for (const counter of counters) await counter.waitForStdout('ready');
  await using script = connect({ data, ...PATIENT });
  for (const round of [1, 2, 3]) {
    t.is(counters.flatMap(({ child }) => listChildren(child.pid)).length, 1);
    counters = await killHolder(counters, join(data, '1'));
    t.like(await script.increment('rounds'), { value: round });
  }
  await finishAll(t, counters);
});

test('a replica of three with keys is shared, taken over, and left for all its callers', async (t) => {
  const { members } = await planCluster(t, 3);
  const cwd = temporaryDirectory(t);
  execFileSync(process.execPath, [MAIN, 'keys', 'new'], { cwd });
  const settings = { 'access.keys': join(cwd, 'keys') };
  const options = (id: number) => ({
    data: join(cwd, `v${id}`),
    id,
    members,
    autoJoin: true,
    settings,
  });
  const counters = [1, 2].map(() => runCounter(t, options(1)));
  await using two = await startNode({ ...options(2), logger: SILENT });
  await using _ = await startNode({ ...options(3), logger: SILENT });
  for (const counter of counters) await counter.waitForStdout('ready');
  await using script = connect({ data: join(cwd, 'v1'), follow: false, ...PATIENT });
  const others = await killHolder(counters, join(cwd, 'v1/1'));
  t.like(await script.status(), { node: 1, members: [1, 2, 3] });
  await finishAll(t, others);

  const holder = await startNode({ ...options(1), shared: true, logger: SILENT });
  const { common, find } = await planCluster(t);
  const caller = await startNode({ ...common, data: join(cwd, 'v1'), shared: true });
  t.like(find('shared.keys'), { hasKeys: true });
  await caller.ready;
  await Promise.all([caller.leave(), caller.closed, holder.closed]);
  t.deepEqual(
    (await two.client.members(PATIENT)).members.map(({ id }) => id),
    [2, 3],
  );
  await t.throwsAsync(startNode({ ...options(1), shared: true }), { code: 'REMOVED' });
});

test('when the node is killed, its caller gets the failure and another one takes over', async (t) => {
  const { common } = await planCluster(t);
  const first = await startNode({ ...common, shared: true });
  await using second = await startNode({ ...common, shared: true });
  await second.client.put('a', 1, PATIENT);
  for (const pid of listChildren(process.pid)) process.kill(pid, 'SIGKILL');
  await t.throwsAsync(first.closed, { message: /killed with SIGKILL/ });
  t.like(await second.client.get('a', PATIENT), { value: 1 });
});

test('a caller that stops after the failure of its node causes no further takeover', async (t) => {
  const { common } = await planCluster(t);
  const start = () => startNode({ ...common, shared: true });
  const first = await start();
  await using second = await start();
  await using _third = await start();
  for (const pid of listChildren(process.pid)) process.kill(pid, 'SIGKILL');
  await t.throwsAsync(first.closed);
  await second.client.put('a', 1, PATIENT);
  await t.throwsAsync(first.stop());
  t.false(new FileFlag(join(common.data, '1'), LEAVING_FILE).isHeldByOther({ isShared: true }));
  const nodes = listChildren(process.pid);
  await using restarted = await start();
  t.like(await restarted.client.get('a', PATIENT), { value: 1 });
  t.deepEqual([nodes.length, listChildren(process.pid)], [1, nodes]);
});

testIf(canUnshare, 'unshare and Python', { isSerial: true })(
  'a process in another network namespace says that it waits for the directory',
  async (t) => {
    const data = temporaryDirectory(t);
    const first = await startNode({ data, shared: true });
    await first.client.put('a', 'kept', PATIENT);
    const code = `
      const node = await (await import('${LIBRARY}')).startNode({ data: '${data}', shared: true });
      console.log((await node.client.get('a', { timeoutMs: 60_000 })).value);
      await node.stop();`;
    // Python brings up the loopback interface without iproute2.
    const up = `import fcntl, socket, struct; fcntl.ioctl(socket.socket(), 0x8914, struct.pack('16sH22x', b'lo', 0x41))`;
    const line = ['-rn', 'sh', '-c', 'python3 -c "$0" && exec "$1" --input-type=module -e "$2"'];
    const other = startProcess(t, 'unshare', [...line, up, process.execPath, code], true);
    await other.waitForStderr(/cannot reach the shared node .* another container/);
    await first.stop();
    t.like(await other.finish(), { code: 0, stdout: 'kept\n' });
  },
);

test('volumes that come back on the hosts of other members do not start empty', async (t) => {
  const { common, members } = await planCluster(t, 3);
  const volumes = [1, 2, 3].map(() => temporaryDirectory(t));
  const start = (id: number, shift: number) =>
    startNode({
      ...common,
      data: volumes[(id + shift) % 3] as string,
      id,
      members,
      autoJoin: true,
    });
  const nodes = await Promise.all([1, 2, 3].map((id) => start(id, 0)));
  await Promise.all(nodes.map(({ ready }) => ready));
  await Promise.all(nodes.map((node) => node.stop()));
  const refusal = { code: 'FOREIGN', message: /could create an empty cluster/ };
  await Promise.all([1, 2, 3].map((id) => t.throwsAsync(start(id, 1), refusal)));
});
