import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../lib/client/client.ts';
import { startNodeProcess } from '../../../lib/server/embed/node-process.ts';
import { resolveOptions } from '../../../lib/server/embed/options.ts';
import { toEndpoints } from '../../../lib/server/startup/addresses.ts';
import { acquireLock } from '../../../lib/storage/data-dir/lock.ts';
import { type ReplicateOptions, StorageError, startNode } from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { testIf } from '../../support/prerequisite.ts';
import { removeDirectory, temporaryDirectory } from '../../support/temporary.ts';
import { eventually, until } from '../../support/wait.ts';
import { isRunning, listChildren, runApplication } from './application.ts';

const test = testIf(process.platform === 'linux', 'Linux', { isSerial: true });

test('blocked event loops and full thread pools cause no election, and cost no lock', async (t) => {
  const { members, common } = await planCluster(t, 3);
  // The timeout is shorter than a block, but long enough for a host that runs other tests.
  const settings = { 'raft.heartbeat': 100, 'raft.election': [1500, 3000], 'raft.diskStall': 3000 };
  const hosts = [1, 2, 3].map((id) =>
    runApplication(
      t,
      async ({ startNode }, options) => {
        const { execFileSync } = await import('node:child_process');
        const { open } = await import('node:fs/promises');
        const node = await startNode(options);
        await node.ready;
        const lock = await node.client.lock(`lock-${node.id}`, { ttlMs: 60_000 });
        console.log('ready');
        await new Promise((resolve) => process.stdin.once('data', resolve));
        // Opening a pipe that has no writer occupies a thread of the pool, and uses no CPU time.
        const pipe = `${options.data}/pipe-${node.id}`;
        execFileSync('mkfifo', [pipe]);
        for (let i = 0; i < 8; i += 1) void open(pipe);
        for (let i = 0; i < 2; i += 1) {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000);
          await node.client.increment('blocks', 1, { timeoutMs: 60_000 });
        }
        console.log(`done, lock lost: ${lock.signal.aborted}`);
      },
      { id, data: common.data, members, settings },
    ),
  );
  for (const host of hosts) await host.waitForStdout('ready');
  const endpoints = Object.values(members).map((address) => toEndpoints(address).client);
  await using client = connect({ endpoints, ...PATIENT });
  const { term } = await client.status();
  for (const host of hosts) host.child.stdin.write('\n');
  await until(
    'the last block',
    () => client.put('tick', 1).then(() => client.get('blocks')),
    ({ value }) => value === 6,
  );
  for (const host of hosts) t.is(await host.waitForStdout('done'), 'done, lock lost: false');
  t.is((await client.status()).term, term);
});

const ENDINGS = [
  ['process.exit()', 'exit', 7],
  ['an uncaught exception', 'throw', 1],
  ['Ctrl-C', 'SIGINT', null],
  ['kill -9', 'SIGKILL', null],
] as const;

for (const [description, ending, exitCode] of ENDINGS) {
  test(`${description} ends the node's process, and the next start has the data`, async (t) => {
    const data = temporaryDirectory(t);
    const application = runApplication(
      t,
      async ({ startNode }, options) => {
        const node = await startNode(options);
        await node.ready;
        await node.client.put('a', 1);
        process.stdin.once('data', (command) => {
          if (`${command}` === 'exit') process.exit(7);
          throw new Error('planned');
        });
        console.log('ready');
      },
      { data },
    );
    await application.waitForStdout('ready');
    const children = listChildren(application.child.pid);
    t.is(children.length, 1);
    t.is(readFileSync(join(data, '1/lock'), 'utf8'), `${application.child.pid}\n`);
    if (ending === 'SIGINT' || ending === 'SIGKILL') application.signal(ending);
    else application.child.stdin.write(ending);
    t.is((await application.finish()).code, exitCode);
    t.is(application.child.signalCode, exitCode === null ? ending : null);
    await using node = await startNode({ data });
    t.like(await node.client.get('a', PATIENT), { value: 1 });
    t.false(children.some(isRunning));
  });
}

test('an application that dies while its node is loading leaves no process', async (t) => {
  const start = ({ startNode: run }: { startNode: typeof startNode }, options: ReplicateOptions) =>
    run(options);
  const application = runApplication(t, start, { data: temporaryDirectory(t) });
  const child = await eventually(() => listChildren(application.child.pid)[0] ?? false);
  application.signal('SIGKILL');
  t.true(await eventually(() => !isRunning(child)));
});

test('a node outlasts a SIGTERM to all processes, until its application stops it', async (t) => {
  const application = runApplication(
    t,
    async ({ startNode }, options) => {
      const node = await startNode(options);
      await node.ready;
      process.once('SIGTERM', async () => {
        console.log(`rev ${(await node.client.put('last', 'words')).rev}`);
        await node.stop();
      });
      console.log('ready');
    },
    { data: temporaryDirectory(t) },
  );
  await application.waitForStdout('ready');
  for (const pid of listChildren(application.child.pid)) process.kill(pid, 'SIGTERM');
  application.signal('SIGTERM');
  t.like(await application.finish(), { code: 0, stdout: 'ready\nrev 1\n', stderr: '' });
});

test('a crash and a lost directory arrive through closed, and the node can start again', async (t) => {
  const { common, find } = await planCluster(t);
  const crashing = await startNode(common);
  await crashing.client.put('a', 1, PATIENT);
  for (const pid of listChildren(process.pid)) process.kill(pid, 'SIGKILL');
  await t.throwsAsync(crashing.closed, { message: /process of node 1 .* killed with SIGKILL/ });
  const closed = { code: 'CLOSED', message: /because node 1 has failed: .* killed with SIGKILL/ };
  await t.throwsAsync(crashing.client.get('a'), closed);
  await t.throwsAsync(crashing.client.lock('a'), closed);
  await t.throwsAsync(crashing.client.queue('a').publish(1), closed);
  t.regex(String(find('fatal')?.['reason']), /SIGKILL/);

  const node = await startNode(common);
  t.like(await node.client.get('a', PATIENT), { value: 1 });
  const paths = readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      return [readlinkSync(`/proc/self/fd/${fd}`)];
    } catch {
      return []; // This was the descriptor of the listing.
    }
  });
  t.false(
    paths.some((path) => path.startsWith(common.data)),
    'no file can leak to a child process',
  );
  removeDirectory(join(common.data, '1'));
  await t.throwsAsync(node.closed, { instanceOf: StorageError });
  t.deepEqual(listChildren(process.pid), []);
  t.is(process.exitCode, undefined);
});

test('a start waits for the previous process, says so, and can be cancelled', async (t) => {
  const { common, find } = await planCluster(t);
  const previous = runApplication(
    t,
    async ({ startNode }, options) => {
      const node = await startNode(options);
      await node.client.put('a', 1, { timeoutMs: 60_000 });
      console.log('ready');
      process.stdin.once('data', () => node.stop());
    },
    { data: common.data },
  );
  await previous.waitForStdout('ready');
  const signal = AbortSignal.timeout(200);
  await t.throwsAsync(startNode({ ...common, signal }), { any: true, name: 'TimeoutError' });
  t.deepEqual(listChildren(process.pid), [previous.child.pid]);
  const starting = startNode(common);
  const warning = await eventually(() => find('start.waiting') ?? false);
  t.like(warning, { why: 'lock', holder: `${previous.child.pid}` });
  await previous.finish('\n');
  await using node = await starting;
  t.like(await node.client.get('a', PATIENT), { value: 1 });
  await t.throwsAsync(startNode(common), {
    code: 'LOCKED',
    message: /this process.* shared: true/,
  });
});

test('a node limits the log events that wait for its application, and reports the loss', async (t) => {
  const { common, events } = await planCluster(t);
  const options = await resolveOptions(null, common);
  const lock = await acquireLock(common.data);
  const starting = startNodeProcess(new URL('./log-flood.js', import.meta.url), options, lock);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000);
  await starting;
  const count = (name: string): number =>
    events.reduce((sum, { event, lines = 1 }) => sum + (event === name ? Number(lines) : 0), 0);
  t.is(count('line') + count('log.lost'), 5000);
  t.true(count('line') > 0 && count('log.lost') > 0);
});
