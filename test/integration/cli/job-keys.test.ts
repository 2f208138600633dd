import test from 'ava';
import { formatCounts, formatJob, formatJobDetails } from '../../../lib/cli/queues/format.ts';
import type { Client } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';

const TIME = String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`;

const cleanups: (() => unknown)[] = [];
let client: Client;
let connection: readonly string[];

test.before(async () => {
  const cluster = await startInProcessCluster({ teardown: (it) => cleanups.unshift(it) }, 1);
  client = cluster.client();
  connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`, '--timeout', '30000'];
  await eventually(async () => ((await client.status()).clusterVersion ?? 0) >= 8);
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

/** @param words Further arguments, which may contain spaces. */
function run(commandLine: string, ...words: readonly string[]) {
  return command(...commandLine.split(' '), ...words, ...connection).finish();
}

async function output(commandLine: string, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(commandLine, ...words);
  if (code !== 0) throw new Error(`${commandLine} exited with ${code}: ${stderr}`);
  return stdout.trimEnd();
}

/** Takes the next job, and returns a function that makes it a dead letter. */
async function take(queue: string, worker = 'host:1'): Promise<() => Promise<unknown>> {
  const { lease } = await client.grantLease(600_000);
  const { claim, jobs } = await client.request('queue.take', { queue, lease, worker });
  const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
  return () => client.request('queue.release', { queue, claim, ids, as: 'dead', reason: 'no' });
}

test.serial('publish gives a job a key, by which queues shows and removes it', async (t) => {
  const id = await output('publish keyed old --key 7');
  t.is(await output('publish keyed ignored --key 7 --json'), `{"id":${id},"added":false}`);
  t.is(await output('publish keyed new --key 7 --replace --max-attempts 2'), id);
  await take('keyed');
  t.regex(
    await output('queues keyed --get-key 7'),
    new RegExp(
      `^job ${id}, running, priority 0, 1 attempt\nkey: 7\npublished: ${TIME}\nstarted: ${TIME}\nworker: host:1\nmax-attempts: 2\nvalue: "new"$`,
    ),
  );
  t.is(await output('queues keyed --remove-key 7'), 'removed 1 job');
  for (const flag of ['get-key', 'remove-key']) {
    const { code, stderr } = await run(`queues keyed --${flag} 7`);
    t.is(code, 1);
    t.regex(stderr, /has no ready, delayed or running job with the key "7"/);
  }
});

test.serial('publish applies --max-attempts to each line of its input', async (t) => {
  const publish = command('publish', 'lines', '--max-attempts', '9', ...connection);
  const { lines } = await publish.finish('a\nb\n');
  const jobs = await Promise.all(lines.map((id) => client.queue('lines').get(Number(id))));
  t.like(jobs, [{ maxAttempts: 9 }, { maxAttempts: 9 }]);
});

test.serial('publish stores repeating jobs, and queues says when they are due', async (t) => {
  await output('publish repeating a --key a --time-zone Asia/Tokyo --cron', '0 9 29 2 *');
  await output('publish repeating b --key b --every 3600000');
  const list = await output('queues repeating --state delayed');
  t.regex(list, /key a, repeats "0 9 29 2 \*" in Asia\/Tokyo, .* due \d+-02-29T00:00:00Z: "a"/);
  t.regex(list, new RegExp(`key b, repeats every 3600000 ms, published ${TIME}, due ${TIME}: "b"`));
});

test.serial('queues sets and clears the retention of dead letters', async (t) => {
  const limits = async (flags: string) =>
    (await output(`queues kept ${flags}`)).split(', ').slice(3);
  t.deepEqual(await limits('--keep-dead 0 --keep-dead-age 60000'), [
    'keep-dead 0',
    'keep-dead-age 60000 ms',
  ]);
  t.deepEqual(await limits('--backoff 5'), ['keep-dead 0', 'keep-dead-age 60000 ms']);
  t.deepEqual(await limits('--keep-dead 3'), ['keep-dead 3']);
  t.deepEqual((await client.queue('kept').info()).keepDead, { count: 3 });
  t.deepEqual(await limits('--keep-dead all'), []);
});

test.serial('--retry-dead explains a dead letter whose key has been taken', async (t) => {
  await output('publish stale old --key k');
  await (await take('stale'))();
  t.regex(
    await output('queues stale'),
    new RegExp(`attempt, key k, .*failed ${TIME} \\(no\\): "old"$`),
  );
  await output('publish stale new --key k');
  t.regex(
    await output('queues stale --retry-dead'),
    /^retried 0 dead letters\nskipped 1 superseded dead letter: a later job has taken the key/,
  );
  t.is(await output('queues stale --retry-dead --json'), '{"retried":0,"superseded":1}');
});

test.serial('queues counts suspects, and shows the crashes of a job', async (t) => {
  await output('queues poison --backoff 0');
  await output('publish poison x');
  const queue = client.queue('poison');
  for (let crashes = 0; crashes < 2; crashes += 1) {
    await eventually(async () => {
      const { lease } = await client.grantLease(200);
      const { claim } = await client.request('queue.take', { queue: 'poison', lease });
      return claim !== null;
    });
    await eventually(async () => (await queue.info()).ready === 1);
  }
  t.regex(await output('queues poison'), /OLDEST +SUSPECTS +CRASHED\npoison .* s +1 +0\n/);
  t.regex(await output('queues poison --state ready'), /, 0 attempts, crashes 2, /);
  const info = { ...(await queue.info()), suspects: 0 };
  t.regex(formatCounts([{ ...info, crashed: 3 }]).join('\n'), / s +0 +3$/);
  t.notRegex(formatCounts([info]).join('\n'), /SUSPECTS/);
  const limited = formatCounts([{ ...info, limitedBy: 'rateLimitPerGroup' }]);
  t.regex(limited.join('\n'), /^poison \(limited by rate-limit-per-group\)/m);
});

test('keys, groups, names of workers and reasons cannot control the terminal', (t) => {
  const text = 'a\u001b[31m\u202e\u2028\r\nb';
  const repeat = { cron: text, timeZone: text };
  const fields = { key: text, group: text, worker: text, reason: text, value: text, repeat };
  const job = { id: 1, state: 'running', attempts: 1, priority: 0, ...fields } as const;
  t.regex(formatJob(job), /^[ -~]+$/);
  t.regex(formatJobDetails(job), /^job 1.*(?:\n(?:[a-z]+: | {2})[ -~]+){7}$/);
});

test.serial('the flags of keys, repetition and retention reject wrong combinations', async (t) => {
  for (const [problem, commandLine, ...words] of [
    [/(?=.*'--key\b)(?=.*'--unique\b).* cannot be used with/, 'publish wrong 1 --key a --unique a'],
    [/--key requires VALUE/, 'publish wrong --key a'],
    [/--replace requires --key or --unique/, 'publish wrong 1 --replace'],
    [/--every requires --key/, 'publish wrong 1 --every 1000'],
    [/--cron requires --key/, 'publish wrong 1 --unique a --cron @daily'],
    [
      /(?=.*'--cron\b)(?=.*'--every\b).* cannot be used with/,
      'publish wrong 1 --key a --cron @daily --every 1000',
    ],
    [
      /(?=.*'--delay\b)(?=.*'--every\b).* cannot be used with/,
      'publish wrong 1 --key a --delay 0 --every 1000',
    ],
    [/--time-zone requires --cron/, 'publish wrong 1 --key a --every 1000 --time-zone UTC'],
    [/timeZone must be .*Mars/, 'publish wrong 1 --key a --cron @daily --time-zone Mars'],
    [/cron .*61/, 'publish wrong 1 --key a --cron', '61 * * * *'],
    [/'--every <\w+>' argument '0' is invalid. Expected/, 'publish wrong 1 --key a --every 0'],
    [
      /'--max-attempts <\w+>' argument '0' is invalid. Expected/,
      'publish wrong 1 --max-attempts 0',
    ],
    [/(?=.*'--get\b)(?=.*'--get-key\b).* cannot be used with/, 'queues wrong --get 1 --get-key a'],
    [
      /(?=.*'--remove-key\b)(?=.*'--keep-dead\b).* cannot be used with/,
      'queues wrong --remove-key a --keep-dead 0',
    ],
    [
      /'--keep-dead <\w+>' argument 'none' is invalid. Expected an integer .*, or all/,
      'queues wrong --keep-dead none',
    ],
  ] as const) {
    const { code, stderr } = await run(commandLine, ...words);
    t.is(code, 2, commandLine);
    t.regex(stderr, problem);
  }
  t.false((await client.queues()).some(({ name }) => name === 'wrong'));
});

test.serial(
  'queues lists schedules, keeps or counts them in a purge, and retries one job',
  async (t) => {
    const queue = client.queue('mixed');
    await queue.publish('s', { key: 's', repeat: { cron: '0 0 29 2 *' } });
    const { id } = await queue.publish('a');
    await (await take('mixed'))();
    t.is(await output(`queues mixed --retry ${id}`), 'retried 1 dead letter');
    t.regex(await output('queues mixed --repeating'), /^job \d+, delayed.*key s, repeats.*"s"$/);
    t.regex((await run('queues mixed --keep-repeating')).stderr, /requires --purge/);
    t.is(await output('queues mixed --purge --keep-repeating'), 'purged 1 job');
    t.is(await output('queues mixed --purge'), 'purged 0 jobs');
    t.regex(
      await output('queues mixed --purge --no-keep-repeating'),
      /^purged 1 job, including 1 repeating job/,
    );
    t.regex(await output('queues mixed --redeliver'), /, redeliver$/);
    t.notRegex(await output('queues mixed --no-redeliver'), /redeliver/);
  },
);
