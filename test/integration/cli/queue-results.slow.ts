import test, { type ExecutionContext } from 'ava';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';
import { raftmq, startProcess } from './process.ts';

const ESCAPES = '\u001b]0;title\u0007\u009b2J\u202e\r';

async function startQueue(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const endpoints = ['--endpoints', `${cluster.config.nodes[0]?.client}`];
  const queue = cluster.client().queue('q');
  await queue.configure({ maxAttempts: 1 });
  const run = (line: string) =>
    command(...line.split(' '), ...endpoints, '--timeout', '30000').finish('');
  /** The worker runs each job as a shell script. */
  const work = (...flags: string[]) => raftmq(t, 'work', 'q', ...endpoints, ...flags, '--', 'sh');
  return { queue, run, work };
}

test.serial('queues sets, shows and removes limits, and promotes and pages jobs', async (t) => {
  const { queue, run } = await startQueue(t);
  t.regex(
    (
      await run(
        'queues q --rate-limit 2 --rate-period 3600000 --max-running 1 --keep-completed all',
      )
    ).stdout,
    /, keep-completed all, rate-limit 2, rate-period 3600000 ms, max-running 1\n$/,
  );
  for (const value of ['a', 'b', 'c']) await queue.publish(value);
  const { id } = await queue.publish('d', { delayMs: 3_600_000 });
  t.like(await run(`queues q --promote ${id}`), { code: 0, stdout: 'promoted 1 job\n' });
  t.like(await run(`queues q --promote ${id} --json`), { code: 1, stdout: '{"promoted":0}\n' });
  t.regex(
    (await run('queues q --state ready --reverse --offset 1 --limit 2')).stdout,
    /^.*"c"\n.*"b"\n$/,
  );
  for await (const job of queue.jobs()) {
    if (job.value === 'a') t.regex((await run('queues')).stdout, /^q \(limited by max-running\)/m);
    await job.ack();
    if (job.value === 'b') break;
  }
  t.regex((await run('queues')).stdout, /COMPLETED\nq \(limited by rate-limit\) .* 2\n$/);
  const { stdout } = await run('queues q --rate-limit none --max-running none --keep-completed 0');
  t.regex(stdout, /backoff 1000 ms\n$/);
});

test.serial('flags that cannot work are rejected before anything changes', async (t) => {
  const { queue, run } = await startQueue(t);
  await queue.publish(1, { delayMs: 3_600_000 });
  const before = await queue.info();
  for (const [line, expectedCode, pattern] of [
    ['queues q --rate-limit 5', 2, /requires --rate-period/],
    ['queues q --rate-period 5', 2, /requires --rate-limit/],
    ['queues q --max-running 0', 2, /or none/],
    ['queues q --purge --state delayed --limit 1', 2, /cannot be used with/],
    ['queues q --reverse', 2, /requires --state/],
    ['publish q --result', 2, /requires VALUE/],
    ['publish q 1 --wait 5', 2, /requires --result/],
    ['publish q 1 --result --key k --every 5', 2, /cannot be used with option .--result/],
    ['publish q 1 --result', 1, /--keep-completed/],
  ] as const) {
    const { code, stderr } = await run(line);
    t.is(code, expectedCode, line);
    t.regex(stderr, pattern);
  }
  t.deepEqual(await queue.info(), before);
});

test.serial(
  'the commands wait for results, and print results, progress and reasons as text',
  async (t) => {
    const { queue, run } = await startQueue(t);
    await queue.configure({ keepCompleted: { count: 10 } });
    const late = await run('publish q text --result --wait 50 --json');
    const { id, code } = JSON.parse(late.stdout);
    t.deepEqual([late.code, code], [1, 'TIMEOUT']);
    t.regex(late.stderr, new RegExp(`--result ${id}`));
    queue.work(
      async (job) => {
        await job.progress(ESCAPES);
        if (job.value === 'fail') throw new Error(ESCAPES);
        return { text: `one\n${ESCAPES}`, zero: 0 }[String(job.value)];
      },
      { onError: () => {} },
    );
    t.like(await run('publish q zero --result'), { code: 0, stdout: '0\n' });
    t.like(await run('publish q nothing --result'), { code: 0, stdout: '' });
    for (const [line, expectedCode, pattern] of [
      ['publish q fail --result', 1, /JOB_FAILED.*title/],
      [`queues q --result ${id}`, 0, /^one\n\\u001b/],
      [`queues q --result ${id} --json`, 0, /^\{"id":\d+,"result":"one/],
      [`queues q --get ${id}`, 0, /took: \d+ ms.*\nresult: "one/s],
      ['queues q --state completed', 0, /took \d+ ms.* result "one/],
      ['queues q --state dead', 0, /progress "\\u001b/],
    ] as const) {
      const { code, stdout, stderr } = await run(line);
      t.is(code, expectedCode, line);
      t.regex(stdout + stderr, pattern);
      t.notRegex((stdout + stderr).replaceAll('\n', ''), /[\p{Cc}\u202e]/u);
    }
  },
);

test.serial('work --result stores any output, and never fails a job because of it', async (t) => {
  const { queue, work } = await startQueue(t);
  await work('--result', '--progress').waitForStderr('keeps no completed jobs');
  await queue.configure({ keepCompleted: { count: 100 } });
  const runScript = async (script: string) => queue.result((await queue.publish(script)).id);
  for (const [script, result] of [
    [`echo '{"sum": 3}'`, { sum: 3 }],
    ['echo 1.10 > /dev/stdout', '1.10'],
    ['echo "[info] done"; echo more', '[info] done\nmore'],
    [String.raw`printf '\377\376\000\000'`, Buffer.of(255, 254, 0, 0)],
    ['true', undefined],
  ] as const)
    t.deepEqual(await runScript(script), result);
  for (const bytes of [5e6, 70e6])
    await t.throwsAsync(runScript(`head -c ${bytes} /dev/zero`), {
      code: 'NO_RESULT',
      message: /bytes/,
    });
  await t.throwsAsync(runScript(`echo '{"mean": 33.3333333333333333}'`), {
    code: 'NO_RESULT',
    message: /33\.3333333333333333/,
  });
  t.like(await queue.info(), { completed: 8, dead: 0 });

  const { id } = await queue.publish('seq 5000 >&3; while kill -0 $PPID; do sleep 0.1; done');
  await eventually(async () => (await queue.get(id))?.progress === 5000);
});

test.serial('without --result, work passes the output on and stores none', async (t) => {
  const { queue, work } = await startQueue(t);
  await queue.configure({ keepCompleted: { count: 1 } });
  const worker = work();
  t.is(await queue.result((await queue.publish('echo hello')).id), undefined);
  worker.child.kill('SIGTERM');
  t.like(await worker.finish(''), { code: 0, stdout: 'hello\n' });
});

test.serial('an interrupted wait for a result says how to wait again', async (t) => {
  const module = new URL('../../../lib/cli/queues/result.js', import.meta.url);
  const program = `import { printResult } from '${module}';
    const result = () => new Promise((resolve) => { console.log('waiting'); setTimeout(resolve, 60_000); });
    await printResult({ name: 'q', result }, { id: 7 }, {}, {});`;
  const waiter = startProcess(t, process.execPath, ['--input-type=module', '-e', program]);
  await waiter.waitForStdout('waiting');
  waiter.signal('SIGINT');
  t.regex(await waiter.waitForStderr('may still run'), /queues q --result 7$/);
  await waiter.finish();
  t.is(waiter.child.signalCode, 'SIGINT');
});
