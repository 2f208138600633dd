import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { listProcesses, signalIfPossible } from '../../../lib/cli/supervision/process-table.ts';
import type { Client } from '../../../lib/client/client.ts';
import { raftmq, raftmqInTerminal, startProcess } from '../../integration/cli/process.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster } from '../support/cluster.ts';

const WORKER = fileURLToPath(new URL('./lock-worker.js', import.meta.url));
const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const ROUNDS = 20;

test.serial(
  'five processes count under one lock while the leader is killed and a holder is paused',
  async (t) => {
    const cluster = await processCluster(t, { nodes: 3 });
    const endpoints = cluster.addresses.map(({ client }) => client).join(',');
    const start = (name: number, ...rest: string[]) =>
      startProcess(t, process.execPath, [WORKER, endpoints, `${name}`, `${ROUNDS}`, ...rest]);
    const paused = start(1, '3');
    const workers = [paused, ...[2, 3, 4, 5].map((name) => start(name))];
    const fence = Number((await paused.waitForStdout('pausing')).split(' ').at(-1));
    await cluster.kill((await cluster.leader()).leader);
    const client = cluster.client();
    const options = { timeoutMs: 30_000 };
    const isQueued = async () =>
      (await client.prefix('locks/', options)).entries.some(({ created }) => created === fence);
    await eventually(async () => !(await isQueued()));
    paused.signal('SIGCONT');
    for (const worker of workers) t.like(await worker.finish(), { code: 0, stderr: '' });
    t.is(await paused.waitForStdout('resumed'), 'resumed in state lost');
    t.is((await client.get('counter', options)).value, workers.length * ROUNDS);
    const { entries } = await client.prefix('fences/', options);
    const fences = entries.toSorted((a, b) => a.rev - b.rev).map(({ value }) => Number(value));
    t.deepEqual(
      fences,
      [...new Set(fences)].sort((a, b) => a - b),
    );
    t.deepEqual((await client.prefix('locks/', options)).entries, []);
  },
);

async function startCli(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const endpoints = cluster.config.nodes[0]?.client ?? '';
  const lock = (...argv: string[]) => raftmq(t, 'lock', '--endpoints', endpoints, ...argv);
  return { client: cluster.client(), endpoints, nodes: JSON.stringify(cluster.config.nodes), lock };
}

async function countKeys(client: Client): Promise<number> {
  return (await client.prefix('locks/')).entries.length;
}

test.serial('raftmq lock passes arguments, input, the fence and the exit code', async (t) => {
  const { client, lock } = await startCli(t);
  const script = 'cat; echo "$RAFTMQ_FENCE $1 $2"; exit 7';
  const result = await lock('a', '--', 'sh', '-c', script, 'sh', '$HOME;*', '--help').finish(
    'in\n',
  );
  t.like(result, { code: 7, stdout: 'in\n1 $HOME;* --help\n', stderr: '' });
  const missing = await lock('a', '--', '/no/such/program').finish();
  t.is(missing.code, 127);
  t.regex(missing.stderr, /cannot run "\/no\/such\/program": command not found/);
  t.is((await lock('a').finish()).code, 2);
  t.is(await countKeys(client), 0);
});

test.serial('raftmq lock leaves the queue on --try, --timeout and a signal', async (t) => {
  const { client, lock } = await startCli(t);
  await client.lock('a', { ttlMs: 60_000 });
  t.like(await lock('a', '--try', '--', 'echo', 'ran').finish(), { code: 75, stdout: '' });
  t.like(await lock('a', '--timeout=2000', '--', 'echo', 'ran').finish(), { code: 75, stdout: '' });
  await eventually(async () => (await countKeys(client)) <= 1);
  const waiter = lock('a', '--', 'echo', 'ran');
  await eventually(async () => (await countKeys(client)) >= 2);
  waiter.signal('SIGINT');
  t.like(await waiter.finish(), { code: 130, stdout: '' });
  t.is(await countKeys(client), 1);
});

test.serial('raftmq lock forwards signals, and ends the command if the lock is lost', async (t) => {
  const { client, lock } = await startCli(t);
  const script = 'trap "echo hup" HUP; trap "echo term" TERM; echo "$RAFTMQ_LOCK_KEY"; ';
  const loop = 'for i in $(seq 900); do sleep 0.1; done';
  const job = lock('a', '--kill-after', '1000', '--', 'sh', '-c', script + loop);
  const key = await job.waitForStdout('locks/a/');
  job.signal('SIGHUP');
  await job.waitForStdout('hup');
  await client.delete(key);
  const { code, lines, stderr } = await job.finish();
  t.deepEqual([code, lines], [137, [key, 'hup', 'term']]);
  t.regex(stderr, /the lock "a" may be lost, sending SIGTERM: .* was deleted/);
});

test.serial(
  'raftmq lock keeps the lock for the step of a script that a signal has ended',
  async (t) => {
    const { client, lock } = await startCli(t);
    const step = 'sh -c "echo started; exec sleep 600"; echo next';
    const { child, waitForStdout, waitForStderr, finish } = lock('a', '--', 'sh', '-c', step);
    await waitForStdout('started');
    child.kill('SIGTERM');
    await waitForStderr('the lock is held until they exit, and');
    t.is(await client.tryLock('a'), null);
    child.kill('SIGTERM');
    t.is((await finish()).code, 143);
    t.is(await countKeys(client), 0);
  },
);

const STEP = 'sh -c "echo started; exec sleep 200"';
for (const [name, script, signal, target] of [
  ['a trap', `trap "exit 0" TERM; ${STEP} & wait`, 'SIGTERM', 'process'],
  ['a hangup', `trap "exit 0" HUP; timeout 200 ${STEP} & wait`, 'SIGHUP', 'group'],
  ['Ctrl-C', `timeout 200 ${STEP} & wait`, 'SIGINT', 'group'],
  ['a signal that misses its group', `timeout 200 ${STEP}; :`, 'SIGTERM', 'group'],
] as const) {
  testOnLinux(`raftmq lock keeps the lock for a step that outlives ${name}`, async (t) => {
    const { client, endpoints } = await startCli(t);
    const job = raftmqInTerminal(t, 'lock', '--endpoints', endpoints, 'a', 'sh', '-c', script);
    const send = () => (target === 'group' ? job.signal(signal) : job.child.kill(signal));
    await job.waitForStdout('started');
    send();
    await job.waitForStderr('the lock is held until they exit');
    t.is(await client.tryLock('a'), null);
    send();
    t.notRegex((await job.finish()).stderr, /releasing the lock|stopping process/);
    t.is(await countKeys(client), 0);
  });
}

const SERVICE = 'sleep 200 > /dev/null 2>&1 & echo "service $!"';
const WAIT = 'echo ready; for i in $(seq 900); do [ "$done" ] || sleep 0.1; done';

/** Waits for `SERVICE` to start, and returns a function that checks whether it is still running. */
async function watchService(t: ExecutionContext, job: ReturnType<typeof raftmq>) {
  const pid = Number((await job.waitForStdout('service')).split(' ')[1]);
  t.teardown(() => signalIfPossible(pid, 'SIGKILL'));
  return () => listProcesses().some((it) => it.pid === pid);
}

test.serial('raftmq lock does not wait for a service that a trap starts', async (t) => {
  const { client, lock } = await startCli(t);
  const job = lock('a', 'sh', '-c', `trap '${SERVICE}; exit 0' TERM; ${WAIT}`);
  await job.waitForStdout('ready');
  job.child.kill('SIGTERM');
  const isRunning = await watchService(t, job);
  await eventually(async () => (await countKeys(client)) === 0);
  t.like(await job.finish(), { code: 0, stderr: '' });
  t.true(isRunning());
});

for (const signal of ['SIGHUP', 'SIGUSR2'] as const) {
  test.serial(
    `a service keeps running if its script exits after a reload by ${signal}`,
    async (t) => {
      const { lock } = await startCli(t);
      const job = lock(
        'a',
        '--grace',
        '0',
        'sh',
        '-c',
        `trap done=1 HUP USR2; ${SERVICE}; ${WAIT}`,
      );
      const isRunning = await watchService(t, job);
      job.child.kill(signal);
      t.like(await job.finish(), { code: 0, stderr: '' });
      t.true(isRunning());
    },
  );
}

const STUBBORN = `sh -c 'trap "" INT TERM; echo "service $$"; exec sleep 200'`;
for (const [name, script, signal, target] of [
  ['SIGTERM', `${STUBBORN} & wait`, 'SIGTERM', 'raftmq'],
  ['a trap', `trap "exit 0" TERM; ${STUBBORN} & wait`, 'SIGTERM', 'raftmq'],
  [
    'SIGTERM and a reload',
    `trap 'kill -HUP $PPID' TERM; trap exit HUP; ${STUBBORN} & wait; wait`,
    'SIGTERM',
    'raftmq',
  ],
  ['Ctrl-C', `${STUBBORN} & wait`, 'SIGINT', 'group'],
  ['SIGTERM to the group', `timeout 200 ${STUBBORN}; :`, 'SIGTERM', 'group'],
  ['a crash', `${STUBBORN} & wait`, 'SIGKILL', 'command'],
] as const) {
  testOnLinux(
    `the next holder starts when the remaining processes are gone after ${name}`,
    async (t) => {
      const { client, endpoints } = await startCli(t);
      const options = ['--endpoints', endpoints, '--grace', '100', '--kill-after', '200'];
      const job = raftmqInTerminal(t, 'lock', ...options, 'a', 'sh', '-c', `echo $$; ${script}`);
      const isRunning = await watchService(t, job);
      const pid = job.child.pid as number;
      const command = Number(await job.waitForStdout(/^\d+$/));
      process.kill({ raftmq: pid, group: -pid, command }[target], signal);
      await client.lock('a', { timeoutMs: 60_000 });
      t.false(isRunning());
      t.regex((await job.finish()).stderr, /SIGTERM in 100 ms\n.*stopping process/);
    },
  );
}

testOnLinux('a process finishes within the grace period, and so does its orphan', async (t) => {
  const { client, lock } = await startCli(t);
  const program = `echo started; read line; (read line <&3; echo finished) &`;
  const job = lock('a', '--grace', '100000', 'sh', '-c', `sh -c '${program}' 3<&0; :`);
  await job.waitForStdout('started');
  job.child.kill('SIGTERM');
  await job.waitForStderr('the lock is held until they exit');
  job.child.stdin.write('\n');
  await t.throwsAsync(client.lock('a', { timeoutMs: 1000 }), { code: 'TIMEOUT' });
  t.like(await job.finish('\n'), { code: 143, lines: ['started', 'finished'] });
});

test.serial('the grace period does not limit a command that is still shutting down', async (t) => {
  const { lock } = await startCli(t);
  const script = `trap 'sleep 0.5 && exit 7' TERM; ${WAIT}`;
  const job = lock('a', '--grace', '0', '--kill-after', '1', 'sh', '-c', script);
  await job.waitForStdout('ready');
  job.child.kill('SIGTERM');
  t.like(await job.finish(), { code: 7, stderr: '' });
});

for (const [name, script, warning] of [
  ['succeeds', SERVICE, /^$/],
  ['fails, with a warning', `set -e; ${SERVICE}; false`, /has left process \d+ running/],
  ['is killed, if it has used setsid', `setsid -w sh -c '${SERVICE}'; kill -9 $$`, /^$/],
] as const) {
  testOnLinux(`a service outlives a script that ${name}`, async (t) => {
    const { lock } = await startCli(t);
    const job = lock('a', '--grace', '0', 'sh', '-c', script);
    const isRunning = await watchService(t, job);
    t.regex((await job.finish()).stderr, warning);
    t.true(isRunning());
  });
}

testOnLinux(
  'raftmq lock notices a signal to its group before it has handled that signal',
  async (t) => {
    const { client, lock } = await startCli(t);
    // Only the children of raftmq get the signal, which are the script and the witness.
    const script = `trap 'exit 1' TERM; ${SERVICE}; wait`;
    const job = lock('a', '--grace', '100000', 'sh', '-c', script);
    await watchService(t, job);
    const children = listProcesses().filter(({ parent }) => parent === job.child.pid);
    job.child.kill('SIGSTOP');
    for (const { pid } of children) process.kill(pid, 'SIGTERM');
    job.child.kill('SIGCONT');
    await job.waitForStderr('SIGTERM in 100000 ms');
    t.is(await client.tryLock('a'), null);
  },
);

test.serial('a lost lock spares a daemon that has left the process group', async (t) => {
  const { client, lock } = await startCli(t);
  const script = `trap "echo reloaded" HUP; bash -c 'set -m; ${SERVICE}'; echo "$RAFTMQ_LOCK_KEY"; ${WAIT}`;
  const job = lock('a', '--kill-after', '20000', 'sh', '-c', script);
  const isRunning = await watchService(t, job);
  const key = await job.waitForStdout('locks/a/');
  job.child.kill('SIGHUP');
  await job.waitForStdout('reloaded');
  await client.delete(key);
  t.is((await job.finish()).code, 143);
  t.true(isRunning());
});

testOnLinux('a lost lock stops the step that raftmq lock is waiting for', async (t) => {
  const { client, lock } = await startCli(t);
  const job = lock('a', 'sh', '-c', `echo "$RAFTMQ_LOCK_KEY"; timeout 200 ${SERVICE}; wait`);
  const isRunning = await watchService(t, job);
  job.child.kill('SIGTERM');
  await job.waitForStderr('the lock is held until they exit');
  await client.delete(await job.waitForStdout('locks/a/'));
  t.regex((await job.finish()).stderr, /may be lost/);
  await eventually(() => !isRunning());
});

test.serial('raftmq lock leaves every argument after the command to the command', async (t) => {
  const { endpoints, nodes, lock } = await startCli(t);
  const args = ['--try', '-h', '--', '--ttl', '5'];
  t.like(await lock('a', 'printf', '%s\\n', ...args).finish(), { code: 0, lines: args });
  const inner = [process.execPath, MAIN, 'put', 'a', '1', '--nodes', nodes];
  t.like(await lock('a', ...inner).finish(), { code: 0, stderr: '' });
  const script = '"$@" cat <(echo substituted)';
  const outer = [process.execPath, MAIN, 'lock', '--endpoints', endpoints, 'a'];
  const piped = await startProcess(t, 'bash', ['-c', script, 'bash', ...outer]).finish();
  t.like(piped, { code: 0, stdout: 'substituted\n' });
});

const COUNT_SIGNALS = `
for (const name of ['SIGINT', 'SIGALRM']) process.on(name, () => console.log(name));
console.log('started');
process.stdin.resume();`;

test.serial('raftmq lock does not repeat a signal that went to its process group', async (t) => {
  const { endpoints } = await startCli(t);
  const lock = (...argv: string[]) =>
    raftmqInTerminal(t, 'lock', '--endpoints', endpoints, 'a', ...argv);
  const job = lock(process.execPath, '-e', COUNT_SIGNALS);
  await job.waitForStdout('started');
  job.signal('SIGINT');
  await job.waitForStdout('SIGINT');
  // This signal goes to raftmq alone, which handles it after the first one.
  job.child.kill('SIGALRM');
  await job.waitForStdout('SIGALRM');
  t.like(await job.finish(''), { code: 0, lines: ['started', 'SIGINT', 'SIGALRM'] });

  const interrupted = lock('sh', '-c', 'echo started; exec sleep 90');
  await interrupted.waitForStdout('started');
  interrupted.signal('SIGINT');
  await interrupted.finish();
  t.is(interrupted.child.signalCode, 'SIGINT', 'a calling script stops too');
});

test.serial('raftmq lock stops all processes of the command and fails after a loss', async (t) => {
  const { client, lock } = await startCli(t);
  // The output stays open until the child, the orphan and the stubborn child have all ended.
  const children =
    'sleep 200 & (sleep 200 &); (trap "" TERM; echo "$RAFTMQ_LOCK_KEY"; sleep 200) &';
  const job = lock('a', '--kill-after', '500', 'sh', '-c', `trap "exit 0" TERM; ${children} wait`);
  await client.delete(await job.waitForStdout('locks/a/'));
  t.is((await job.finish()).code, 1);
});

test.serial('raftmq lock reports a TTL that is too short to be used', async (t) => {
  const { lock } = await startCli(t);
  const { code, stderr } = await lock('a', '--ttl', '1', 'sleep', '5').finish();
  t.not(code, 0);
  t.regex(stderr, /a TTL of 1 ms is too short|within 1 ms/);
});
