/** The end of a worker thread must not end the process, and must leave nothing behind. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { attempt } from '../../../lib/util/attempt.ts';
import { startNode } from '../../../streams/index.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import type { TASKS } from './thread-task.ts';

const TASK_URL = new URL('./thread-task.js', import.meta.url);

function runTask(t: ExecutionContext, task: keyof typeof TASKS, argument?: unknown) {
  const [mark, temporary] = [randomUUID(), temporaryDirectory(t)];
  const env = { ...process.env, TMPDIR: temporary, THREAD_MARK: mark, NODE_NO_WARNINGS: '1' };
  const worker = new Worker(TASK_URL, { workerData: { task, argument }, env, stderr: true });
  t.teardown(() => worker.terminate());
  const exited = new Promise((resolve) => worker.once('exit', resolve));
  const next = async () => (await once(worker, 'message'))[0];
  return { worker, exited, next, temporary, listProcesses: () => findProcesses(mark) };
}

/** Returns the running processes that have inherited the environment of one thread. */
function findProcesses(mark: string): readonly number[] {
  const isMarked = (pid: string) =>
    attempt(() => readFileSync(`/proc/${pid}/environ`, 'latin1').includes(mark));
  return readdirSync('/proc').filter(isMarked).map(Number);
}

async function terminateBusy(t: ExecutionContext, task: keyof typeof TASKS, argument?: unknown) {
  const { worker, next, temporary, listProcesses } = runTask(t, task, argument);
  t.deepEqual(await next(), [], 'the thread has loaded neither zeromq.js nor LMDB');
  t.not(listProcesses().length, 0);
  await worker.terminate();
  await eventually(() => listProcesses().length === 0, 'a process outlived its thread');
  t.deepEqual(readdirSync(temporary), []);
}

async function startOwnNode(t: ExecutionContext, shared = false) {
  const data = temporaryDirectory(t);
  const secret = shared ? undefined : generateSecret();
  const node = await startNode({ data, shared, ...(secret && { secret }) });
  t.teardown(() => node.stop());
  await node.ready;
  const { client } = node;
  const endpoints = (await client.members()).members.map((member) => member.client);
  return { data, client, options: { endpoints, secret } };
}

testOnLinux('threads with a busy client of an endpoint can be terminated', async (t) => {
  const { options, client } = await startOwnNode(t);
  for (let i = 0; i < 3; i++) await terminateBusy(t, 'connect', options);
  t.like(await client.queue('jobs').info(), { ready: 3 });
});

testOnLinux('threads that use a closed node through its directory can be terminated', async (t) => {
  const { data, client } = await startOwnNode(t, true);
  await terminateBusy(t, 'connect', { data });
  await terminateBusy(t, 'startNode', { data, shared: true });
  t.like(await client.queue('jobs').info(), { ready: 2 });
});

testOnLinux('the node of a terminated thread ends, and keeps its data', async (t) => {
  const data = temporaryDirectory(t);
  for (const shared of [false, true]) await terminateBusy(t, 'startNode', { data, shared });
  await using node = await startNode({ data });
  await node.ready;
  t.like(await node.client.queue('jobs').info(), { ready: 2 });
});

testOnLinux('the test cluster of a terminated thread is deleted', (t) =>
  terminateBusy(t, 'testCluster'),
);

testOnLinux('a client replaces the process with its sockets if that is killed', async (t) => {
  const { options } = await startOwnNode(t);
  const { next, listProcesses } = runTask(t, 'loseSockets', options);
  await next();
  for (const pid of listProcesses()) process.kill(pid, 'SIGKILL');
  const { warning, key } = await next();
  t.regex(warning, /the process with the sockets of this worker thread has ended/);
  t.is(key, 'after');
});

test.serial('the main thread can exit while a thread has a busy client', async (t) => {
  const { options } = await startOwnNode(t);
  const workerData = { task: 'connect', argument: options };
  const program = `new worker_threads.Worker(new URL('${TASK_URL}'), { workerData: ${JSON.stringify(workerData)} })
    .once('message', () => process.exit(7))`;
  const run = promisify(execFile)(process.execPath, ['-e', program]);
  t.like(await t.throwsAsync(run), { code: 7, stderr: '' });
});

test.serial('a thread sends large values, and ends once its client is closed', async (t) => {
  const { options } = await startOwnNode(t);
  const { next, exited } = runTask(t, 'put', options);
  t.true(await next());
  t.is(await exited, 0);
});

test.serial('a thread learns that the secret is missing', async (t) => {
  const { endpoints } = (await startOwnNode(t)).options;
  t.regex(await runTask(t, 'get', { endpoints }).next(), /the secret is missing/);
});

test.serial(
  'the test cluster of a thread advances, restarts nodes and reports errors',
  async (t) => {
    const { next, exited } = runTask(t, 'useTestCluster');
    const { badSize, badId, ...rest } = await next();
    t.regex(badSize, /^ConfigError: .*size must be an integer from 1 to 9/s);
    t.is(badId, 'RangeError: the test cluster has no node 2; its IDs are 1 to 1');
    t.deepEqual(rest, { handled: ['before its time', 'later'], isReplaced: true });
    t.is(await exited, 0);
  },
);

test.serial('calls that would run a node on a worker thread name the remedy', async (t) => {
  const data = temporaryDirectory(t);
  const { errors, addons } = await runTask(t, 'runHere', data).next();
  for (const [i, call] of ['replicate', 'runNode', 'runMember', 'with a machine'].entries())
    t.regex(errors[i], new RegExp(`^ConfigError: .*${call} runs a node.*on the main thread`, 's'));
  t.deepEqual([addons, readdirSync(data)], [[], []]);
});
