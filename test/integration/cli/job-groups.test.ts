import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { FEATURES } from '../../../lib/raft/membership/cluster-version.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';

const cleanups: (() => unknown)[] = [];
let client: Client;
let connection: readonly string[];

test.before(async () => {
  const cluster = await startInProcessCluster({ teardown: (it) => cleanups.unshift(it) }, 1);
  client = cluster.client();
  connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`, '--timeout', '30000'];
  await eventually(
    async () => ((await client.status()).clusterVersion ?? 0) >= FEATURES.groupIndex,
  );
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

function run(commandLine: string, input = '') {
  return command(...commandLine.split(' '), ...connection).finish(input);
}

async function output(commandLine: string, input = ''): Promise<string> {
  const { code, stdout, stderr } = await run(commandLine, input);
  if (code !== 0) throw new Error(`${commandLine} exited with ${code}: ${stderr}`);
  return stdout.trimEnd();
}

function killNextJob(queue: string): Promise<void> {
  return releaseNextJob(queue, { as: 'dead', reason: 'no' });
}

async function releaseNextJob(queue: string, outcome: object): Promise<void> {
  const { lease } = await client.grantLease(600_000);
  const { claim, jobs } = await client.request('queue.take', { queue, lease });
  const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
  await client.request('queue.release', { queue, claim, ids, ...outcome });
}

test.serial('publish adds values and lines to a group, which queues lists in order', async (t) => {
  await output('publish hooks a --group 7');
  await output('publish hooks other --group 8');
  await output('publish hooks --group 7', 'b\nc\n');
  const id = await output('publish hooks --group 7 --once run', 'd\n');
  const lines = (await output('queues hooks --group 7')).split('\n').slice(-4);
  t.is(lines.map((line) => line.at(-2)).join(''), 'abcd');
  t.regex(`${lines[0]}`, /^job \d+, ready, priority 0, 0 attempts, group 7, /);
  t.regex(`${lines[1]}`, /^job \d+, ready \(held: waits for its group or key\), .* group 7, /);
  t.regex(await output(`queues hooks --get ${id}`), /ready \(held: .*\ngroup: 7\n/);
  const records = (await output('queues hooks --group 7 --limit 2 --json')).split('\n');
  t.deepEqual(
    records.map((line) => JSON.parse(line).held),
    [undefined, true],
  );
  t.is(await output('queues hooks --group 9 --json'), '');
});

test.serial('queues lists the groups, and says why one waits', async (t) => {
  await output('publish why --group slow', 'a\nb\nc\n');
  t.regex(await output('queues why --group slow'), /\nIts next job waits for a worker\.\njob /);
  await releaseNextJob('why', { as: 'retry', delay: 600_000, reason: '429' });
  const [header, counts, ...rest] = (await output('queues why --group slow')).split('\n');
  t.regex(`${header}\n${counts}`, /^GROUP +READY +RUNNING +DELAYED +DEAD\nslow +2 +0 +1 +0$/);
  t.regex(
    rest.join('\n'),
    /^Its ready jobs wait until job (\d+) has run again\.\n.*\njob \1, delayed, .*\(429\): "a"\n/,
  );

  // With a limit, a retrying job gives up its turn, and is listed last.
  await output(
    'queues shared --max-running-per-group 1 --rate-limit-per-group 1 --rate-period-per-group 600000',
  );
  await output('publish shared --group g', 'a\nb\n');
  await releaseNextJob('shared', { as: 'retry', delay: 600_000, reason: '429' });
  await output('queues shared --pause');
  t.regex(
    await output('queues shared --group g'),
    /at its rate limit\.\nThe queue is paused\.\n.* 1 job waiting for a retry.*\n.*"b"\n.*\(429\): "a"$/,
  );
  t.regex(await output('queues shared --group g --state delayed'), /^job \d+, delayed, .*"a"$/);
  t.like(JSON.parse(await output('queues shared --group g --counts --json')), {
    group: 'g',
    ready: 1,
    delayed: 1,
    limitedBy: 'rateLimitPerGroup',
  });

  await output('publish why x --group other');
  await output('queues why --group stopped --pause');
  t.regex(
    await output('queues why --groups'),
    /^GROUP .*\nother +1 +0 +0\nslow +2 +0 +1\nstopped \(paused\) +0 +0 +0$/,
  );
  t.deepEqual(JSON.parse(await output('queues why --groups --starting-with s --limit 1 --json')), {
    group: 'slow',
    ready: 2,
    delayed: 1,
    running: 0,
    paused: false,
  });
});

test.serial(
  'queues pauses, resumes, retries and purges only the group that it names',
  async (t) => {
    const queue = client.queue('tenants');
    for (const group of ['a', 'b']) {
      await output(`publish tenants 1 --group ${group}`);
      await killNextJob('tenants');
    }
    for (const group of ['a', 'b']) await output(`publish tenants 2 --group ${group}`);
    const other = await queue.info({ group: 'b' });
    await output('queues tenants --group a --pause');
    t.like(await queue.info({ group: 'a' }), { paused: true });
    t.regex(await output('queues tenants --group a --counts'), /\nThe group is paused\.$/);
    await output('queues tenants --group a --resume');
    t.like(await queue.info({ group: 'a' }), { paused: false });
    await output('queues tenants --group a --pause --for 1');
    await eventually(async () => !(await queue.info({ group: 'a' })).paused);
    t.is(await output('queues tenants --group a --purge --state ready'), 'purged 1 job');
    t.is(await output('queues tenants --group a --retry-dead'), 'retried 1 dead letter');
    t.is(await output('queues tenants --group a --purge'), 'purged 1 job');
    t.deepEqual(await queue.info({ group: 'b' }), other);
    t.like(await queue.info(), { paused: false, ready: 1, dead: 1 });
  },
);

test.serial('the shell lists the groups of a queue, and shows one', async (t) => {
  await client.queue('typed').publish(1, { group: 'two words' });
  const text = await output('shell', 'groups typed\ngroups typed "two words"\n');
  t.regex(
    text,
    /^GROUP .*\n"two words" +1 +0 +0\nGROUP .*\n.*\n.* for a worker\.\n1 job\n +job \d+, ready/m,
  );
});

test.serial('queues counts held jobs and unforwarded letters while there are any', async (t) => {
  await output('queues failed --max-bytes 1');
  await output('queues imports --dead-letter-queue failed');
  t.notRegex(await output('queues imports'), /held|unforwarded/i);
  await output('publish imports --group g', 'a\nb\nc\nd\n');
  await killNextJob('imports');
  const summary = await output('queues imports');
  t.regex(summary, /OLDEST +HELD +UNFORWARDED\nimports +3 .* s +2 +1\n/);
  t.regex(summary, /^held: 2 ready jobs waiting for a group/m);
  t.regex(summary, /^unforwarded: 1 dead letter waiting for room in the queue failed /m);
  t.regex(summary, /^dead letter \d+ after 1 attempt, group g, /m);
  await output('queues failed --max-bytes 1000');
  await eventually(async () => !/unforwarded/i.test(await output('queues imports')));
  t.regex(await output('queues failed --state ready'), /"queue":"imports".*"group":"g"/);
});

test.serial('queues sets and removes the limit of groups and the dead letter queue', async (t) => {
  const settings = async (flags: string) =>
    (await output(`queues set ${flags}`)).split(', ').slice(3);
  t.deepEqual(await settings('--max-running-per-group 3 --dead-letter-queue 007'), [
    'max-running-per-group 3',
    'dead-letter-queue 007',
  ]);
  t.deepEqual(await settings('--max-running-per-group none'), ['dead-letter-queue 007']);
  t.deepEqual(await settings('--dead-letter-queue none'), []);
  t.regex(`${await settings('--dead-letter-queue a\u202eb')}`, /^dead-letter-queue [ -~]+$/);
  await client.queue('set').configure({ deadLetterQueue: 'none' });
  t.deepEqual(await settings('--backoff 1'), ['dead-letter-queue "none"']);
});

test.serial('wrong flags for groups and dead letter queues change nothing', async (t) => {
  for (const [problem, commandLine] of [
    [/'--replace' cannot be used with '--group'/, 'publish wrong 1 --key a --replace --group g'],
    [/--group/, 'publish wrong 1 --group='],
    [/--group/, 'queues wrong --group='],
    [/--group requires a value/, 'queues wrong --purge --group='],
    [/--group requires a value/, 'queues wrong --group --purge'],
    [/cannot be used with/, 'queues wrong --group g --delete'],
    [/cannot be used with/, 'queues wrong --group g --max-running-per-group 1'],
    [/cannot be used with/, 'queues wrong --group g --pause --purge'],
    [/cannot be used with/, 'queues wrong --group g --retry-dead --limit 1'],
    [/cannot be used with/, 'queues wrong --groups --purge'],
    [/--starting-with requires --groups/, 'queues wrong --starting-with g --purge'],
    [/completed jobs cannot be/, 'queues wrong --group g --state completed --purge'],
    [/--for requires --group/, 'queues wrong --pause --for 1000'],
    [/--for requires --pause/, 'queues wrong --group g --for 1000'],
    [/requires --rate-period-per-group/, 'queues wrong --rate-limit-per-group 1'],
    [/requires --rate-limit-per-group/, 'queues wrong --rate-period-per-group 1'],
    [/cannot be used with/, 'queues wrong --group g --state ready --reverse'],
    [
      /'--max-running-per-group <\w+>' argument '0' is invalid. Expected .*, or none/,
      'queues wrong --max-running-per-group 0',
    ],
    [/--dead-letter-queue names the queue itself/, 'queues wrong --dead-letter-queue wrong'],
    [/--dead-letter-queue/, 'queues wrong --dead-letter-queue='],
    [/invalid queue name "a\\tb"/, 'queues wrong --backoff 1 --dead-letter-queue a\tb'],
  ] as const) {
    const { code, stderr } = await run(commandLine);
    t.is(code, 2, commandLine);
    t.regex(stderr, problem);
  }
  t.false((await client.queues()).some(({ name }) => name === 'wrong'));
});
