import test from 'ava';
import { LinePublisher } from '../../../lib/cli/queues/line-publisher.ts';
import { type Client, type Job, RaftmqError } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { type FakeNode, fakeCluster } from '../client/fake-node.ts';
import { command } from './command.ts';

const cleanups: (() => unknown)[] = [];
let client: Client;
let connection: readonly string[];

test.before(async () => {
  const cluster = await startInProcessCluster({ teardown: (it) => cleanups.unshift(it) }, 1);
  client = cluster.client();
  connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`, '--timeout', '30000'];
  await client.queue('first').publish(1);
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

function start(commandLine: string) {
  return command(...commandLine.split(' '), ...connection);
}

function run(commandLine: string, input: string | Buffer = '') {
  return start(commandLine).finish(input);
}

function omitTimes(text: string): string {
  return text.replace(/, (?:published|failed) [\dT:-]+Z/g, '');
}

/** Takes all ready jobs of a queue. */
async function takeAll(queue: string): Promise<readonly Pick<Job, 'id' | 'value'>[]> {
  const { lease } = await client.grantLease(600_000);
  const taken: Job[] = [];
  for (;;) {
    const { jobs } = await client.request('queue.take', { queue, lease, limit: 1000 });
    if ((jobs as Job[]).length === 0) return taken;
    taken.push(...(jobs as Job[]));
  }
}

async function takeValues(queue: string): Promise<readonly unknown[]> {
  return (await takeAll(queue)).map(({ value }) => value);
}

test.serial('publish parses a value as put does, and prints its ID', async (t) => {
  const bytes = Buffer.of(255, 0, 10);
  const results = [
    await run('publish one {"a":1}'),
    await run('publish one -5'),
    await run('publish one -', 'two\nlines\n'),
    await run('publish one - --bytes', bytes),
  ];
  const jobs = await takeAll('one');
  t.deepEqual(
    jobs.map(({ value }) => value),
    [{ a: 1 }, -5, 'two\nlines', bytes],
  );
  t.deepEqual(
    results.map(({ code, stdout }) => [code, stdout]),
    jobs.map(({ id }) => [0, `${id}\n`]),
  );
  const first = await run('publish one x --once k --delay 600000 --json');
  t.regex(first.stdout, /^\{"id":\d+\}\n$/);
  t.is((await run('publish one y --once k --json')).stdout, first.stdout);
  t.like(await client.queue('one').info(), { ready: 0, delayed: 1 });
});

test.serial('publish adds the lines of its input in order, over several batches', async (t) => {
  const numbers = Array.from({ length: 2500 }, (_, i) => i);
  const { code, lines } = await run('publish many', `\ufeffa b\r\n\r\n${numbers.join('\n')}`);
  const jobs = await takeAll('many');
  t.is(code, 0);
  t.deepEqual(
    jobs.map(({ value }) => value),
    ['a b', ...numbers],
  );
  t.deepEqual(
    lines,
    jobs.map(({ id }) => `${id}`),
  );
});

test.serial('publish sends a line at once, and reports its progress on a signal', async (t) => {
  const publish = start('publish slow --json');
  publish.stdin.write('\nfirst\n');
  await publish.waitForStdout('"line":2');
  publish.signal('SIGINT');
  await publish.waitForStderr('published lines 1 to 2, but not line 3 or any later one');
  t.is((await publish.finish('second\n')).code, 130);
  t.deepEqual(await takeValues('slow'), ['first']);
});

test.serial('publish stops at an invalid line', async (t) => {
  for (const invalid of [Buffer.from('{"a":'), Buffer.of(97, 255)]) {
    const input = Buffer.concat([Buffer.from('1\n2\n'), invalid, Buffer.from('\n4\n')]);
    const { code, stderr } = await run('publish invalid', input);
    t.is(code, 1);
    t.regex(stderr, /^raftmq: line 3\b.*\nraftmq: published lines 1 to 2, but not line 3 /);
    t.deepEqual(await takeValues('invalid'), [1, 2]);
  }
});

test.serial('publish stops at the first line that does not fit, and --once resumes', async (t) => {
  const values = ['a', 'b', 'c', 'd'.repeat(50), 'e'];
  t.is((await run('queues full --max-bytes 20')).code, 0);
  const stopped = await run('publish full --once run', values.join('\n'));
  t.is(stopped.code, 1);
  t.regex(stopped.stderr, /^error QUEUE_FULL .*\nraftmq: published lines 1 to 3, but not line 4 /);
  await run('queues full --max-bytes 1000');
  const resumed = await run('publish full --once run', values.join('\n'));
  t.deepEqual([resumed.code, resumed.lines.slice(0, 3)], [0, stopped.lines]);
  t.deepEqual(await takeValues('full'), values);
});

test.serial('publish --once reports the lines that it skips, and nothing else', async (t) => {
  const first = await run('publish skips --once k', 'a\n\nc\n\ne');
  t.like(first, { code: 0, stderr: '' });
  const repeated = await run('publish skips --once k', 'a\n\nc\n\ne');
  t.like(repeated, { code: 0, stdout: first.stdout });
  t.regex(repeated.stderr, /^raftmq: skipped 3 lines \(lines 1 to 5\), .*has published\n$/);
  const { stderr } = await run('publish skips --once k', 'a\nb\nc\n\ne\nf');
  t.deepEqual(stderr.match(/\(.*\)/g), ['(line 1)', '(lines 3 to 5)']);
  t.deepEqual(await takeValues('skips'), ['a', 'c', 'e', 'b', 'f']);
  // Several hosts run this from cron, which would report any message.
  for (const host of [1, 2]) t.is((await run(`publish skips ${host} --once daily`)).stderr, '');
});

test.serial('publish --once adds each missing line, wherever it is in the input', async (t) => {
  await run('publish moved --once k', 'a\nc\nc\n1');
  t.is((await run('publish moved --once k', 'c\n"1"\nb\nc\n1\nc\na')).code, 0);
  t.deepEqual(await takeValues('moved'), ['a', 'c', 'c', 1, '1', 'b', 'c']);
  await run('publish records --once k', '{"a":1,"b":2}');
  await run('publish records --once k', '{"a":2,"b":1}\n{"b":2,"a":1}');
  t.deepEqual(await takeValues('records'), [
    { a: 1, b: 2 },
    { a: 2, b: 1 },
  ]);
});

test.serial('publish names the lines whose outcome is unknown', async (t) => {
  const reply = { ok: false, code: 'TIMEOUT', outcome: 'unknown', message: 'no quorum' } as const;
  let requests = 0;
  const request = async (op: string) => {
    requests += 1;
    if (requests === 1) return { ids: [1] };
    throw new RaftmqError(op, reply);
  };
  const spec = { queue: 'q', delay: undefined, once: undefined };
  const publisher = new LinePublisher({ request } as unknown as Client, spec, async () => {});
  await publisher.publish([{ number: 1, value: 1 }]);
  const lines = [2, 3].map((number) => ({ number, value: number }));
  await t.throwsAsync(publisher.publish(lines), { code: 'TIMEOUT' });
  t.is(requests, 2, 'the lines must not be sent again');
  t.is(
    publisher.describeProgress(),
    'published line 1; lines 2 to 3 may have been published; no later line was published',
  );
});

test.serial('publish exits with 1 after a line whose outcome is unknown', async (t) => {
  const node = (await fakeCluster(1))[0] as FakeNode;
  t.teardown(() => node.close());
  node.behaviour = ({ op, values }) => {
    if (op !== 'queue.publish') return undefined;
    if ((values as unknown[])[0] === 'first') return { ok: true, ids: [1] };
    return { ok: false, code: 'TIMEOUT', outcome: 'unknown', message: 'no quorum' };
  };
  const publish = command('publish', 'q', '--endpoints', node.endpoint, '--timeout', '5000');
  publish.stdin.write('first\n');
  await publish.waitForStdout('1\n');
  const { code, stderr } = await publish.finish('second\n');
  t.is(code, 1);
  t.regex(stderr, /published line 1; line 2 may have been published; no later line was/);
});

test.serial(
  'queues shows, retries, purges and deletes, and escapes control characters',
  async (t) => {
    const configured = await run('queues sms --max-attempts 2 --backoff 0');
    t.is(configured.stdout, 'max-attempts 2, max-bytes 268435456, backoff 0 ms\n');
    const { id } = await client.queue('sms').publish('\u001b[2J\u009b');
    for await (const job of client.queue('sms').jobs({ onError() {} })) {
      await job.fail('\u001b[31m\nred');
      break;
    }
    t.regex((await run('queues')).stdout, /^QUEUE +READY .*\nfirst +1 +0 +0 +0 +1 +[\d.]+ s\n/);
    const { lines } = await run('queues sms');
    t.regex(`${lines[1]}`, /^sms +0 +0 +0 +1 +\d+ +-$/);
    const reason = '\\u001b[31m\\u000ared';
    t.is(
      omitTimes(`${lines.at(-1)}`),
      `dead letter ${id} after 1 attempt (${reason}): "\\u001b[2J\\u009b"`,
    );
    t.like(
      (await run('queues sms --json')).lines.map((line) => JSON.parse(line)),
      [
        { name: 'sms', dead: 1, maxAttempts: 2 },
        { id, value: '\u001b[2J\u009b', attempts: 1 },
      ],
    );
    t.is((await run('queues sms --retry-dead')).stdout, 'retried 1 dead letter\n');
    t.like(await client.queue('sms').info(), { ready: 1, dead: 0 });
    t.is((await run('queues sms --purge --json')).stdout, '{"purged":1}\n');
    t.is((await run('queues sms --delete')).stdout, 'deleted\n');
    for (const commandLine of ['queues sms', 'queues sms --purge']) {
      const { code, stderr } = await run(commandLine);
      t.is(code, 1);
      t.regex(stderr, /^raftmq: there is no queue "sms"/);
    }
  },
);

test.serial('JSON requests and transactions accept queue operations', async (t) => {
  const { lease } = await client.grantLease(600_000);
  const input = `
    {"op":"txn","then":[{"op":"queue.publish","queue":"raw","values":[{"$bytes":"AQI="}]}]}
    {"op":"queue.take","queue":"raw","lease":${lease},"wait":100}
    {"op":"lease.revoke","lease":${lease},"unused":true}
    {"op":"queue.info","queue":"raw"}`;
  const { code, lines } = await run('client --typed', input);
  t.is(code, 0);
  t.regex(`${lines[1]}`, /"attempt":1,"value":\{"\$bytes":"AQI="\}/);
  t.regex(`${lines[3]}`, /ready 1 {2}running 0/);
  t.like(await takeAll('raw'), [{ attempt: 1, value: Buffer.of(1, 2) }]);
  t.regex((await run('{"op":"queue.list","limit":1}')).stdout, /"queue":"first"/);
});

test.serial('the queue commands reject invalid usage', async (t) => {
  for (const [commandLine, problem] of [
    ['publish', /missing required argument 'QUEUE'/],
    ['publish a\u001b 1', /invalid queue name "a\\u001b"/],
    ['publish q a b', /too many arguments .*, b\./],
    ['publish q --bytes', /--bytes requires -/],
    ['publish q 1 --delay soon', /'--delay <\w+>' argument 'soon' is invalid. Expected/],
    ['work -- env true', /missing required argument 'QUEUE'/],
    ['work q', /missing required argument 'COMMAND'/],
    ['work q --concurrency 0', /'--concurrency <\w+>' argument '0' is invalid. Expected/],
    ['queues --purge', /--purge requires QUEUE/],
    ['queues q --purge --retry-dead', /cannot be used with/],
  ] as const) {
    const { code, stderr } = await run(commandLine);
    t.is(code, 2, commandLine);
    t.regex(stderr, problem);
  }
});

test.serial('publish keeps large integers, and text that only looks like a number', async (t) => {
  await run('publish exact', '1790123456789012480\n1.10\n4521e999\n  \n1.5\ntrue \n');
  await run('publish exact', '{"a":1.10}');
  t.deepEqual(await takeValues('exact'), [
    1790123456789012480n,
    '1.10',
    '4521e999',
    1.5,
    'true ',
    { a: 1.1 },
  ]);
});

test.serial('queues lists, shows, removes and pauses jobs that publish gave options', async (t) => {
  const output = async (line: string) => (await run(line)).stdout.trim();
  const low = await output('publish control low --unique k');
  const high = await output('publish control high --priority 9');
  await run('publish control later --at 2999-01-01T00:00Z');
  t.is(
    await output('publish control new --unique k --replace --json'),
    `{"id":${low},"added":false}`,
  );
  t.deepEqual(omitTimes(await output('queues control --state ready')).split('\n'), [
    `job ${high}, ready, priority 9, 0 attempts: "high"`,
    `job ${low}, ready, priority 0, 0 attempts: "new"`,
  ]);
  t.regex(await output(`queues control --get ${low}`), /^value: "new"$/m);
  t.is(await output(`queues control --remove ${low},${high}`), 'removed 2 jobs');
  for (const flag of ['get', 'remove'])
    t.is((await run(`queues control --${flag} ${low}`)).code, 1);
  await run('queues control --pause');
  t.regex(await output('queues control'), /^control \(paused\) +0 +0 +1 /m);
  await run('queues control --resume');
  t.is(await output('queues control --purge --state dead'), 'purged 0 jobs');
  t.like(await client.queue('control').info(), { paused: false, delayed: 1 });
  for (const mistake of [
    '1 --at 1900000000',
    '1 --at 2030-02-30T00:00Z',
    '1 --replace',
    '--unique k',
  ])
    t.is((await run(`publish control ${mistake}`)).code, 2, mistake);
});
