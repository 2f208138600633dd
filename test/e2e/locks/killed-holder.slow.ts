import test, { type ExecutionContext } from 'ava';
import {
  hasVariable,
  listProcesses,
  signalIfPossible,
} from '../../../lib/cli/supervision/process-table.ts';
import { raftmqInTerminal } from '../../integration/cli/process.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';

type Holder = ReturnType<typeof raftmqInTerminal>;

async function setUp(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`, '--ttl', '3000'];
  const start = (command: string, ...argv: string[]): Holder =>
    raftmqInTerminal(t, command, 'a', ...connection, ...argv);
  return { client, queue: client.queue('a'), start };
}

/** Waits for the line `NAME PID`, and returns a function that checks whether that process runs. */
async function track(t: ExecutionContext, holder: Holder, name: string): Promise<() => boolean> {
  const pid = Number((await holder.waitForStdout(`${name} `)).split(' ')[1]);
  const isRunning = (): boolean => listProcesses().some((it) => it.pid === pid);
  t.teardown(() => isRunning() && signalIfPossible(pid, 'SIGKILL'));
  return isRunning;
}

const step = (name: string): string =>
  `sh -c 'trap "" HUP TERM; echo "${name} $$"; exec sleep 200 > /dev/null 2>&1'`;

const STEPS = {
  child: `${step('child')} &`,
  orphan: `(${step('orphan')} &)`,
  group: `(timeout 200 ${step('group')} &)`,
  bare: `env -i ${step('bare')} &`,
};
const SCRIPT = [
  ...Object.values(STEPS),
  `setsid -f ${step('daemon')}`,
  'echo "script $$"; wait',
].join('\n');

for (const command of ['lock', 'work']) {
  for (const target of ['alone', 'with its process group']) {
    testOnLinux(
      `a command ends before the next holder starts if ${command} is killed ${target}`,
      async (t) => {
        const { client, queue, start } = await setUp(t);
        await queue.publish(1);
        const holder = start(command, 'sh', '-c', SCRIPT);
        const names = [...Object.keys(STEPS), 'script'];
        const checks = await Promise.all(names.map((name) => track(t, holder, name)));
        const isDaemonRunning = await track(t, holder, 'daemon');
        if (target === 'alone') holder.child.kill('SIGKILL');
        else holder.signal('SIGKILL');
        if (command === 'lock') await client.lock('a', { timeoutMs: 60_000 });
        else await eventually(async () => (await queue.info()).running === 0);
        t.deepEqual(
          names.filter((_, i) => checks[i]?.()),
          [],
        );
        t.true(isDaemonRunning());
        t.regex((await holder.finish()).stderr, /sent SIGKILL to process/);
      },
    );
  }
}

test.serial(
  'a killed worker spares the service of an earlier job that has succeeded',
  async (t) => {
    const { queue, start } = await setUp(t);
    for (const value of ['service', 'job']) await queue.publish(value);
    const script = `if [ "$(cat)" = service ]; then ${step('service')} & else ${step('job')}; fi`;
    const worker = start('work', 'sh', '-c', script);
    const isServiceRunning = await track(t, worker, 'service');
    const isJobRunning = await track(t, worker, 'job');
    worker.child.kill('SIGKILL');
    await worker.finish();
    await eventually(() => !isJobRunning());
    t.true(isServiceRunning());
  },
);

test.serial('a service outlives a lock whose script has ended by itself', async (t) => {
  const { start } = await setUp(t);
  const holder = start('lock', 'sh', '-c', `${step('service')} &`);
  const isRunning = await track(t, holder, 'service');
  t.like(await holder.finish(), { code: 0, stderr: '' });
  t.true(isRunning());
});

testOnLinux('a worker that is killed while it starts many commands leaves none', async (t) => {
  const { queue, start } = await setUp(t);
  await Promise.all(Array.from({ length: 60 }, (_, i) => queue.publish(i)));
  const variable = `STARTED_BY_TEST=${process.pid}`;
  const script = `echo started; exec env ${variable} sleep 200 > /dev/null 2>&1`;
  const worker = start('work', '--concurrency', '60', 'sh', '-c', script);
  const listLeft = () => listProcesses().filter(({ pid }) => hasVariable(pid, variable));
  t.teardown(() => listLeft().map(({ pid }) => signalIfPossible(pid, 'SIGKILL')));
  await worker.waitForStdout('started');
  worker.child.kill('SIGKILL');
  await worker.finish();
  await eventually(() => listLeft().length === 0);
  t.pass();
});
