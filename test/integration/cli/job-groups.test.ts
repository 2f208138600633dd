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
  await eventually(async () => ((await client.status()).clusterVersion ?? 0) >= FEATURES.jobGroups);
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

async function killNextJob(queue: string): Promise<void> {
  const { lease } = await client.grantLease(600_000);
  const { claim, jobs } = await client.request('queue.take', { queue, lease });
  const ids = (jobs as readonly { readonly id: number }[]).map(({ id }) => id);
  await client.request('queue.release', { queue, claim, ids, as: 'dead', reason: 'no' });
}

test.serial('publish adds values and lines to a group, which queues lists in order', async (t) => {
  await output('publish hooks a --group 7');
  await output('publish hooks other --group 8');
  await output('publish hooks --group 7', 'b\nc\n');
  const id = await output('publish hooks --group 7 --once run', 'd\n');
  const lines = (await output('queues hooks --group 7')).split('\n');
  t.is(lines.map((line) => line.at(-2)).join(''), 'abcd');
  t.regex(`${lines[0]}`, /^job \d+, ready, priority 0, 0 attempts, group 7, /);
  t.regex(`${lines[1]}`, /^job \d+, ready \(held: waits for its group's turn\), .* group 7, /);
  t.regex(await output(`queues hooks --get ${id}`), /ready \(held: .*\ngroup: 7\n/);
  const records = (await output('queues hooks --group 7 --limit 2 --json')).split('\n');
  t.deepEqual(
    records.map((line) => JSON.parse(line).held),
    [undefined, true],
  );
  t.is(await output('queues hooks --group 9'), '');
});

test.serial('queues counts held jobs and unforwarded letters while there are any', async (t) => {
  await output('queues failed --max-bytes 1');
  await output('queues imports --dead-letter-queue failed');
  t.notRegex(await output('queues imports'), /held|unforwarded/i);
  await output('publish imports --group g', 'a\nb\nc\nd\n');
  await killNextJob('imports');
  const summary = await output('queues imports');
  t.regex(summary, /OLDEST +HELD +UNFORWARDED\nimports +3 .* s +2 +1\n/);
  t.regex(summary, /^held: 2 ready jobs waiting for a turn/m);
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
    [
      /(?=.*'--replace\b)(?=.*'--group\b).* cannot be used with/,
      'publish wrong 1 --key a --replace --group g',
    ],
    [/--group/, 'publish wrong 1 --group='],
    [/--group/, 'queues wrong --group='],
    [/(?=.*'--group\b)(?=.*'--purge\b).* cannot be used with/, 'queues wrong --group g --purge'],
    [
      /(?=.*'--group\b)(?=.*'--retry-dead\b).* cannot be used with/,
      'queues wrong --group g --retry-dead',
    ],
    [
      /(?=.*'--group\b)(?=.*'--state\b).* cannot be used with/,
      'queues wrong --group g --state ready',
    ],
    [/--reverse requires --state/, 'queues wrong --group g --reverse'],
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
