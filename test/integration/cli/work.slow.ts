import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { DUPLICATE_SIGNAL_MS } from '../../../lib/cli/processes.ts';
import {
  listProcesses,
  pollProcesses,
  signalIfPossible,
} from '../../../lib/cli/supervision/process-table.ts';
import type { Queue, QueueInfo } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, until } from '../../support/wait.ts';
import { type FakeNode, fakeCluster } from '../client/fake-node.ts';
import { raftmq, raftmqInTerminal } from './process.ts';

async function setUp(t: ExecutionContext, ...values: readonly unknown[]) {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const queue = client.queue('q');
  await queue.configure({ maxAttempts: 2, backoffMs: 0 });
  const ids = await Promise.all(values.map(async (value) => (await queue.publish(value)).id));
  const connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`];
  const work = (...argv: string[]) => raftmqInTerminal(t, 'work', 'q', ...connection, ...argv);
  return { client, queue, ids, work, connection, directory: temporaryDirectory(t) };
}

function waitForCount(queue: Queue, name: keyof QueueInfo, count: number): Promise<QueueInfo> {
  const isReached = (info: QueueInfo): boolean => info[name] === count;
  return until(`${count} ${name} jobs`, () => queue.info(), isReached);
}

async function listReasons(queue: Queue): Promise<readonly string[]> {
  const reasons: string[] = [];
  for await (const { reason } of queue.deadLetters()) reasons.push(reason);
  return reasons;
}

/** Waits for the end of the process whose ID is the last word of `line`. */
async function waitForExit(line: string): Promise<void> {
  const pid = Number(line.split(' ').at(-1));
  await eventually(() => listProcesses().every((it) => it.pid !== pid));
}

test.serial('work passes each value and the variables of its job to the command', async (t) => {
  const bytes = Buffer.of(255, 0, 10);
  const { queue, ids, work, directory } = await setUp(t, 'a "b"\n', bytes, { a: [1] });
  const script = 'cat > "$0/$RAFTMQ_QUEUE-$RAFTMQ_JOB_ID-$RAFTMQ_JOB_ATTEMPT"';
  const worker = work('--', 'sh', '-c', script, directory);
  await waitForCount(queue, 'acknowledged', 3);
  t.deepEqual(
    ids.map((id) => readFileSync(join(directory, `q-${id}-1`))),
    [Buffer.from('a "b"\n'), bytes, Buffer.from('{"a":[1]}')],
  );
  worker.signal('SIGTERM');
  t.like(await worker.finish(), { code: 0, stdout: '' });
});

test.serial('a command of work can run raftmq, and need not read its input', async (t) => {
  const { queue, work } = await setUp(t, 'x'.repeat(900_000));
  // This loads the configuration, which rejects unknown RAFTMQ_ variables.
  const worker = work(process.execPath, resolve('dist/lib/cli/main.js'), 'node', '--id', '99');
  t.regex(await worker.waitForStderr('raftmq: '), /--id 99: unknown node/);
  await waitForCount(queue, 'dead', 1);
  t.deepEqual(await listReasons(queue), ['exited with code 2']);
});

test.serial('work stops the command of a removed job, and runs the next job', async (t) => {
  const { queue, ids, work } = await setUp(t, '100', '0');
  const worker = work('--', 'sh', '-c', 'echo "pid $$" >&2; exec sleep "$(cat)"');
  const line = await worker.waitForStderr('pid ');
  await queue.remove(ids[0] as number);
  await waitForExit(line);
  t.like(await waitForCount(queue, 'acknowledged', 1), { running: 0, delayed: 0, dead: 0 });
  worker.signal('SIGTERM');
  t.notRegex((await worker.finish()).stderr, /failed/);
});

test.serial('work kills a command that exceeds --timeout, with its children', async (t) => {
  const { queue, work } = await setUp(t, 1);
  await queue.configure({ maxAttempts: 1 });
  const script = 'trap "" TERM; sleep 100 & echo "child $!"; wait';
  const worker = work('--timeout', '2000', '--kill-after', '100', 'sh', '-c', script);
  await waitForExit(await worker.waitForStdout('child'));
  await waitForCount(queue, 'dead', 1);
  t.deepEqual(await listReasons(queue), ['timed out after 2000 ms']);
});

testOnLinux('work stops a step that has moved to a process group of its own', async (t) => {
  const { queue, work } = await setUp(t, 1);
  await queue.configure({ maxAttempts: 1 });
  const script = `timeout 400 sh -c 'echo "child $$"; exec sleep 400'; :`;
  const worker = work('--timeout', '2000', 'sh', '-c', script);
  await waitForExit(await worker.waitForStdout('child'));
  await waitForCount(queue, 'dead', 1);
  t.deepEqual(await listReasons(queue), ['timed out after 2000 ms']);
});

for (const [end, reason] of [
  ['exit 1', 'exited with code 1'],
  ['kill $$', 'killed by SIGTERM'],
]) {
  test.serial(`work stops the steps of a command that ends with ${end}`, async (t) => {
    const { queue, work } = await setUp(t, 1);
    await queue.configure({ maxAttempts: 1 });
    const worker = work(
      'sh',
      '-c',
      `(sleep 0.2; echo flushed) & sleep 400 & echo "child $!"; ${end}`,
    );
    const child = Number((await worker.waitForStdout('child')).split(' ')[1]);
    await waitForCount(queue, 'dead', 1);
    t.false(listProcesses().some(({ pid }) => pid === child));
    await worker.waitForStdout('flushed');
    await worker.waitForStderr(`stopping process ${child}, which the command has left behind`);
    t.deepEqual(await listReasons(queue), [reason]);
  });
}

test.serial('work does not wait for the steps of a failed command beyond --wait', async (t) => {
  const { work } = await setUp(t, 1);
  const script = 'sleep 400 & echo "child $!"; echo "shell $$"; exit 1';
  const worker = work('--wait', '100', '--kill-after', '400000', 'sh', '-c', script);
  await waitForExit(await worker.waitForStdout('shell'));
  worker.child.kill('SIGTERM');
  await waitForExit(await worker.waitForStdout('child'));
  t.is((await worker.finish()).code, 0);
});

test.serial(
  '--grace 0 stops what a failed command has left without waiting for --kill-after',
  async (t) => {
    const { queue, work } = await setUp(t, 1);
    work('--grace', '0', '--kill-after', '400000', 'sh', '-c', 'sleep 400 & exit 1');
    await waitForCount(queue, 'dead', 1);
    t.deepEqual(await listReasons(queue), ['exited with code 1']);
  },
);

test.serial('a service that a successful command has started keeps running', async (t) => {
  const { queue, work } = await setUp(t, 1);
  const worker = work('--grace', '0', 'sh', '-c', 'sleep 400 & echo "$!"');
  const service = Number(await worker.waitForStdout(/\d/));
  t.teardown(() => signalIfPossible(service, 'SIGKILL'));
  await waitForCount(queue, 'acknowledged', 1);
  t.true(listProcesses().some(({ pid }) => pid === service));
});

const RETURNED = { state: 'ready', attempts: 0, shutdowns: 1 };
for (const [outcome, trap, redeliver, expected] of [
  ['returns the job of a killed command', '-', true, RETURNED],
  ['returns the job after exit code 143', 'exit 143', true, RETURNED],
  ['fails the job after another exit code', 'exit 1', true, { state: 'dead' }],
  ['does not repeat a job that must run only once', '-', false, { state: 'dead' }],
] as const) {
  test.serial(`SIGTERM to both work and its command ${outcome}`, async (t) => {
    const { queue, ids, work } = await setUp(t, 1);
    await queue.configure({ maxAttempts: 1, redeliver });
    const worker = work('sh', '-c', `sleep 100 & trap '${trap}' TERM; echo "$$"; wait`);
    process.kill(-Number(await worker.waitForStdout(/\d/)), 'SIGTERM');
    worker.signal('SIGTERM');
    t.is((await worker.finish()).code, 0);
    t.like(await queue.get(Number(ids[0])), expected);
  });
}

test.serial('commands that stop together share each read of the process table', async (t) => {
  const tables = await Promise.all(Array.from({ length: 500 }, pollProcesses));
  t.is(new Set(tables).size, 1);
  t.not(await pollProcesses(), tables[0]);
});

test.serial('work stops a command whose lease has ended, and continues', async (t) => {
  const { client, queue, work, directory } = await setUp(t, 1);
  const script = 'if mkdir "$0/seen"; then echo "pid $$"; exec sleep 100; fi';
  const worker = work('--ttl', '4000', 'sh', '-c', script, directory);
  const line = await worker.waitForStdout('pid');
  const { leases } = await client.request('lease.list');
  await client.request('lease.revoke', { lease: (leases as { lease: number }[])[0]?.lease });
  await waitForExit(line);
  t.like(await waitForCount(queue, 'acknowledged', 1), { dead: 0 });
});

test.serial('Ctrl-C lets the running commands finish, and starts no other', async (t) => {
  const { queue, work, directory } = await setUp(t, 1, 2, 3);
  const gate = join(directory, 'gate');
  const script = 'echo "job $(cat)"; for i in $(seq 900); do [ -e "$0" ] && exit; sleep 0.1; done';
  const worker = work('--concurrency', '2', 'sh', '-c', script, gate);
  await Promise.all(['job 1', 'job 2'].map(worker.waitForStdout));
  worker.signal('SIGINT');
  await worker.waitForStderr('raftmq: waiting for');
  writeFileSync(gate, '');
  t.is((await worker.finish()).code, 0);
  t.like(await queue.info(), { acknowledged: 2, ready: 1, running: 0 });
});

test.serial('a second signal kills the commands, whose jobs lose no attempt', async (t) => {
  const { queue, ids, work } = await setUp(t, 1);
  const worker = work('sh', '-c', 'trap "" TERM; echo "pid $$"; exec sleep 100');
  const line = await worker.waitForStdout('pid');
  worker.signal('SIGTERM');
  await worker.waitForStderr('raftmq: waiting for');
  await sleep(DUPLICATE_SIGNAL_MS + 50);
  worker.signal('SIGTERM');
  const { code, stderr } = await worker.finish();
  t.is(code, 143);
  t.notRegex(stderr, /failed/);
  await waitForExit(line);
  t.like(await queue.get(Number(ids[0])), { state: 'ready', attempts: 0 });
});

test.serial('after --wait, a job stays with its command until that has cleaned up', async (t) => {
  const { queue, ids, work, directory } = await setUp(t, 1, 2, 3);
  const gate = join(directory, 'gate');
  const cleanUp = 'echo cleaning; until [ -e "$0" ]; do sleep 0.1; done; exit 1';
  const script = `trap '${cleanUp}' TERM; echo started; sleep 100 & wait`;
  const worker = work(
    '--wait',
    '0',
    '--kill-after',
    '60000',
    '--prefetch',
    '5',
    'sh',
    '-c',
    script,
    gate,
  );
  await worker.waitForStdout('started');
  t.like(await queue.info(), { running: 3 });
  worker.signal('SIGTERM');
  await worker.waitForStdout('cleaning');
  await waitForCount(queue, 'ready', 2);
  await sleep(1200);
  t.like(await queue.info(), { running: 1 });
  writeFileSync(gate, '');
  const { code, stderr } = await worker.finish();
  t.is(code, 0);
  t.notRegex(stderr, /failed/);
  for (const id of ids) t.like(await queue.get(id), { state: 'ready', attempts: 0 });
});

test.serial('work passes the key of a job to the command', async (t) => {
  const { client, queue, work } = await setUp(t, 1);
  for (const key of ['a b', 'nul\0'])
    await client.request('queue.publish', { queue: 'q', values: [1], key });
  const worker = work('sh', '-c', 'printf "[%s]\\n" "$RAFTMQ_JOB_KEY"');
  await waitForCount(queue, 'acknowledged', 3);
  worker.signal('SIGTERM');
  t.deepEqual((await worker.finish()).lines, ['[]', '[a b]', '[nul\\u0000]']);
});

test.serial('work runs the jobs of a group one at a time, and passes their group', async (t) => {
  const { queue, work, directory } = await setUp(t);
  for (const value of ['1', '2', '3']) await queue.publish(value, { group: 'a b\0' });
  await queue.publish('4');
  // The first job waits for the test, while the worker has free slots for the others.
  const script = `value=$(cat)
    while [ "$value" = 1 ] && [ ! -e "$0/go" ]; do sleep 0.02; done
    printf '%s[%s]\\n' "$value" "$RAFTMQ_JOB_GROUP"`;
  const worker = work('--concurrency', '4', '--', 'sh', '-c', script, directory);
  t.like(await waitForCount(queue, 'acknowledged', 1), { running: 1, held: 2 });
  writeFileSync(join(directory, 'go'), '');
  await waitForCount(queue, 'acknowledged', 4);
  worker.signal('SIGTERM');
  const grouped = [1, 2, 3].map((value) => `${value}[a b\\u0000]`);
  t.deepEqual((await worker.finish()).lines, ['4[]', ...grouped]);
});

test.serial('work passes the delivery and the tick of a job to the command', async (t) => {
  const { queue, work } = await setUp(t, 1);
  const { id } = await queue.publish(2, { key: 'k', repeat: { everyMs: 300 } });
  const { tickAt } = (await queue.get(id)) ?? {};
  const worker = work('sh', '-c', 'echo "$RAFTMQ_JOB_DELIVERY,$RAFTMQ_JOB_TICK_AT;"');
  await worker.waitForStdout(`${tickAt};`);
  worker.signal('SIGTERM');
  t.like((await worker.finish()).lines, ['1,;', `1,${tickAt};`]);
});

test.serial('a command that cannot start stops the worker, and costs no attempt', async (t) => {
  const { queue, work, directory } = await setUp(t, 1, 2, 3);
  await queue.configure({ maxAttempts: 1 });
  // Only the attempt to start this script reveals that its interpreter is missing.
  const script = join(directory, 'script');
  writeFileSync(script, `#!${join(directory, 'missing')}\n`, { mode: 0o755 });
  for (const [program, code] of [
    ['no-such-command', 127],
    [directory, 126],
    [script, 127],
  ] as const) {
    const result = await work('--concurrency', '2', program).finish();
    t.is(result.code, code);
    t.regex(result.stderr, /^raftmq: cannot run ".+": .+\n$/);
  }
  t.like(await queue.info(), { ready: 3, running: 0, dead: 0 });
});

test.serial('a file in PATH that is not executable counts as not found', async (t) => {
  const { connection, directory } = await setUp(t);
  writeFileSync(join(directory, 'job'), '#!/bin/sh\n', { mode: 0o644 });
  const argv = [resolve('dist/lib/cli/main.js'), 'work', 'q', ...connection, 'job'];
  const error = await t.throwsAsync(
    promisify(execFile)(process.execPath, argv, { env: { PATH: directory } }),
  );
  t.like(error, { code: 127 });
  t.regex(error.message, /that it is executable/);
});

test.serial('work fails if the cluster rejects the worker', async (t) => {
  const node = (await fakeCluster(1))[0] as FakeNode;
  t.teardown(() => node.close());
  const denied = { ok: false, code: 'UNAUTHORIZED', outcome: 'rejected', message: 'read only' };
  node.behaviour = ({ op }) => (op === 'lease.grant' ? denied : undefined);
  const { code, stderr } = await raftmq(
    t,
    'work',
    'q',
    '--endpoints',
    node.endpoint,
    'true',
  ).finish();
  t.is(code, 1);
  t.regex(stderr, /^raftmq: error: .*read only.*\n$/);
});

test.serial('publish fails if its reader leaves before all lines are published', async (t) => {
  const { connection } = await setUp(t);
  const { child, finish, waitForStderr } = raftmq(t, 'publish', 'q', ...connection);
  child.stdout.destroy();
  child.stdin.write('first\n');
  await waitForStderr('published line 1, but not line 2');
  t.is((await finish()).code, 1);
});

test.serial(
  'work lets a command open /dev/stdin and snooze, and stops it after --wait',
  async (t) => {
    const { queue, work, directory } = await setUp(t, 'value');
    const script =
      'if mkdir "$0/seen"; then exit 75; fi; echo "$(cat /dev/stdin) $RAFTMQ_JOB_ATTEMPT"; sleep 600';
    const worker = work('--snooze', '1', '--wait', '50', '--', 'sh', '-c', script, directory);
    await worker.waitForStdout('value 1');
    worker.signal('SIGTERM');
    t.is((await worker.finish()).code, 0);
    t.like(await queue.info(), { ready: 1, running: 0 });
  },
);

test.serial('work ends without using an attempt when nothing reads its output', async (t) => {
  const { queue, ids, work } = await setUp(t, 'value');
  const worker = work('--', 'cat');
  worker.child.stdout.destroy();
  const { code, stderr } = await worker.finish();
  t.is(code, 1);
  t.regex(stderr, /output of the commands has been closed/);
  t.like(await queue.get(Number(ids[0])), { state: 'ready', attempts: 0 });
});

test.serial(
  'work does not return a job with one attempt when nothing reads its output',
  async (t) => {
    const { queue, work } = await setUp(t, 'value');
    await queue.configure({ maxAttempts: 1 });
    const worker = work('--', 'cat');
    worker.child.stdout.destroy();
    t.is((await worker.finish()).code, 1);
    t.regex((await listReasons(queue)).join(), /because the output of the worker was closed$/);
  },
);

test.serial('work names the #! line of a script that has Windows line endings', async (t) => {
  const { work, directory } = await setUp(t, 'value');
  writeFileSync(join(directory, 'script'), '#!/bin/sh\r\ntrue\r\n', { mode: 0o755 });
  t.regex((await work('--', join(directory, 'script')).finish()).stderr, /carriage return/);
});
