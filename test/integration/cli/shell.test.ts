import test from 'ava';
import { complete } from '../../../lib/cli/shell/lines.ts';
import type { Client } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { command } from './command.ts';

const cleanups: (() => unknown)[] = [];
let client: Client;
let endpoint: string;

test.before(async () => {
  const cluster = await startInProcessCluster({ teardown: (it) => cleanups.unshift(it) }, 1);
  client = cluster.client();
  endpoint = `${cluster.config.nodes[0]?.client}`;
  await client.queue('first').publish(1);
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

function shell(...options: string[]) {
  return command('shell', '--endpoints', endpoint, ...options);
}

function run(...lines: string[]) {
  return shell('--timeout', '30000').finish(`${lines.join('\n')}\n`);
}

async function countContenders(name: string): Promise<number> {
  return (await client.prefix(`locks/${name}/`)).entries.length;
}

async function listValues(queue: string): Promise<readonly unknown[]> {
  const values: unknown[] = [];
  for await (const { value } of client.queue(queue).list({ state: 'ready' })) values.push(value);
  return values;
}

test.serial('shell publishes values as raftmq publish does, and shows the queue', async (t) => {
  const { stdout } = await run(
    'publish mail {"to": "ada --x"}',
    'PUBLISH mail 1.10',
    "publish mail 'ls --all'",
    'queues',
    'queues mail',
    'queues mail ready',
  );
  t.deepEqual(await listValues('mail'), [{ to: 'ada --x' }, '1.10', 'ls --all']);
  t.regex(stdout, /^(?:ok {2}job \d+\n){3}QUEUE +READY.*\nfirst +1 .*\nmail +3 /);
  t.regex(stdout, /\n3 published, 0 acknowledged\n/);
  t.regex(stdout, /\n3 ready jobs\n {2}job \d+, ready.*: \{"to":"ada --x"\}\n/);
});

test.serial('shell --typed publishes and lists typed values', async (t) => {
  const { stdout } = await shell('--typed').finish(
    'publish typed {"$bytes": "AQI="}\nqueues typed ready\n',
  );
  t.deepEqual([...((await listValues('typed'))[0] as Uint8Array)], [1, 2]);
  t.regex(stdout, /: \{"\$bytes":"AQI="\}\n$/);
});

test.serial('shell lists the first 100 jobs of a longer queue, and says so', async (t) => {
  await Promise.all(Array.from({ length: 101 }, (_, job) => client.queue('long').publish(job)));
  const { lines } = await run('queues long ready');
  t.regex(lines[0] ?? '', /^the first 100 ready jobs; to list all/);
  t.is(lines.length, 101);
});

test.serial('shell explains invalid queue and lock commands, and continues', async (t) => {
  const cases = [
    ['publish unused', /^line 1: publish: VALUE is missing; usage: publish QUEUE VALUE$/],
    ['publish unused hello --delay 5000', /^line 2: publish: found --delay, but .* no options/],
    ['publish "" 1', /^error BAD_REQUEST/],
    ['queues unused', /^there is no queue "unused"/],
    ['queues first waiting', /^line 5: queues: STATE must be one of .*found "waiting"/],
    ['publsh a 1', /did you mean publish QUEUE VALUE\?$/],
    ['unlock a', /^this shell does not hold the lock "a"; it holds none$/],
    ['{"op": "publish"}', /^error UNKNOWN_OP/],
    ['help lock', /^lock NAME: wait for/],
  ] as const;
  const { code, lines } = await run(...cases.map(([line]) => line));
  for (const [index, [, expected]] of cases.entries()) t.regex(lines[index] ?? '', expected);
  t.is(code, 1);
});

test.serial('shell holds a lock until unlock or its end', async (t) => {
  const running = shell();
  running.stdin.write('lock a\nlock b\nunlock a\nget done\n');
  await running.waitForStdout('absent');
  t.deepEqual([await countContenders('a'), await countContenders('b')], [0, 1]);
  const { code, stdout } = await running.finish();
  t.regex(stdout, /^(?:ok {2}fence \d+\n){2}ok\nabsent\n$/);
  t.deepEqual([code, await countContenders('b')], [0, 0]);
});

test.serial('shell waits for a lock that is taken, also after the end of its input', async (t) => {
  const lock = await client.lock('taken');
  const finished = run('lock taken', 'put protected 1');
  await eventually(async () => (await countContenders('taken')) === 2);
  t.is((await client.prefix('protected')).entries.length, 0);
  await lock.release();
  t.regex((await finished).stdout, /^waiting for the lock "taken".*\nok {2}fence \d+\nok {2}rev/);
});

test.serial('a piped shell runs no line after a lock command that fails', async (t) => {
  await using _lock = await client.lock('busy');
  for (const [lines, expected, ...options] of [
    ['lock busy', /error TIMEOUT/, '--timeout', '200'],
    ['lock free --try', /unexpected argument "--try"/],
    ['lock free\nlock free', /already holds the lock "free"/],
  ] as const) {
    const { code, stdout, stderr } = await shell(...options).finish(`${lines}\nput unsafe 1\n`);
    t.regex(stdout, expected);
    t.regex(stderr, /the remaining lines do not run/);
    t.is(code, 1);
  }
  t.is((await client.prefix('unsafe')).entries.length, 0);
});

test.serial('a piped shell reports a lost lock and exits with 1', async (t) => {
  const running = shell();
  running.stdin.write('lock lost\n');
  await running.waitForStdout('fence');
  await client.deletePrefix('locks/lost/');
  await running.waitForStdout('the lock "lost" may be lost');
  t.is((await running.finish('put unsafe 1\n')).code, 1);
  t.is((await client.prefix('unsafe')).entries.length, 0);
});

test.serial('shell leaves the queue of a lock on SIGTERM, and runs no further line', async (t) => {
  await using _lock = await client.lock('busy');
  const running = shell();
  running.stdin.write('lock mine\nlock busy\nput unsafe 1\n');
  await eventually(async () => (await countContenders('busy')) === 2);
  running.signal('SIGTERM');
  t.is((await running.finish()).code, 143);
  t.deepEqual([await countContenders('mine'), await countContenders('busy')], [0, 1]);
  t.is((await client.prefix('unsafe')).entries.length, 0);
});

test.serial('shell completes queues, job states and the locks that it holds', async (t) => {
  t.deepEqual(await complete('publish fi', client), [['first '], 'fi']);
  t.deepEqual(await complete('queues first de', client), [['delayed ', 'dead '], 'de']);
  t.deepEqual(await complete('unlock ', client, ['a', 'b c']), [['a '], '']);
});
