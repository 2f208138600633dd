import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { command } from './command.ts';

const cleanups: (() => unknown)[] = [];
let client: Client;
let connection: readonly string[];

test.before(async () => {
  const cluster = await startInProcessCluster({ teardown: (it) => cleanups.unshift(it) }, 1);
  client = cluster.client();
  connection = ['--endpoints', `${cluster.config.nodes[0]?.client}`, '--timeout', '30000'];
  await client.put('first', 1);
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

const start = (line: string) => command(...line.split(' '), ...connection);
const run = (line: string, input = '') => start(line).finish(input);

async function listValues(queue: string): Promise<readonly unknown[]> {
  return await Array.fromAsync(client.queue(queue).list({ state: 'ready' }), (job) => job.value);
}

const AMBIGUOUS: readonly (readonly [input: string, error: RegExp, published: unknown[]])[] = [
  [
    '```json\n{"a":1}\n```',
    /line 1 is plain text, but line 2 is JSON.*--text.*\n.*no line was/,
    [],
  ],
  ['Orders\n\nof May\n[1]', /line 1 is plain text, but line 4 is JSON/, []],
  ['"a":1}\n{"a":2}', /line 1 is plain text/, []],
  [
    '{"a":1}\nbroken\n[2]',
    /line 2 is plain text.*\n.*published line 1, but not line 2/,
    [{ a: 1 }],
  ],
  ['a.jpg\n  # note\nb.jpg', /line 2 may be a comment/, ['a.jpg']],
  ['// note\n1', /line 1 may be a comment/, []],
  ['[1]\n{"a":', /line 2: .*--text.*\n.*published line 1, but/, [[1]]],
];

test.serial(
  'publish and send reject an ambiguous line, and say what they have passed on',
  async (t) => {
    for (const [i, [input, error, published]] of AMBIGUOUS.entries()) {
      const { code, stderr } = await run(`publish q${i}`, input);
      t.regex(stderr, error);
      t.is(code, 1);
      t.deepEqual(await listValues(`q${i}`), published);
      t.like(await run('send c', input), {
        code: 1,
        stderr: stderr.replaceAll('published', 'sent'),
      });
    }
  },
);

test.serial(
  'publish takes lists of names and of JSON values, and any lines with --text',
  async (t) => {
    for (const input of ['#a.jpg\n//host/b\n"[b].jpg"', '4521\nab12\nnull', '{}\n"# text"\n7'])
      t.like(await run('publish lists', input), { code: 0, stderr: '' });
    const lines = ['# note', '{"a":1}', '[info] done', '5'];
    t.like(await run('publish text --text', lines.join('\n')), { code: 0, stderr: '' });
    t.like(await run('publish text [a] --text'), { code: 0, stderr: '' });
    t.deepEqual(await listValues('text'), [...lines, '[a]']);
  },
);

test.serial(
  'publish names the text that it has published before a JSON line arrives',
  async (t) => {
    const publish = start('publish slow');
    publish.stdin.write('title\n');
    await publish.waitForStdout('\n');
    const { code, stderr } = await publish.finish('{}\n');
    t.regex(
      stderr,
      /line 1 is plain text, but line 2 is JSON.*\n.*published line 1, but not line 2/,
    );
    t.is(code, 1);
  },
);

test.serial('put and cas keep text that looks like a number, in every command', async (t) => {
  for (const text of ['1.10', '1234e56', '-0', '1.0', '123456789012345678901']) {
    await run(`put n/argument ${text}`);
    await run('put n/input -', `${text}\n`);
    await run('client', `put n/client ${text}`);
    await run('shell', `put n/shell ${text}\nput n/cas ${text}\ncas n/cas ${text} ${text}`);
    const { entries } = await client.prefix('n/');
    t.deepEqual(
      entries.map(({ value }) => value),
      Array(5).fill(text),
    );
    t.is((await run(`cas n/cas ${text} 1.5`)).code, 0);
    t.is((await client.get('n/cas')).value, 1.5);
  }
  t.regex((await run('put a [0.1234567890123456789]')).stderr, /would be rounded to 0\.12345/);
});

test.serial('put rejects JSON behind other text, and stores any text with --text', async (t) => {
  for (const input of ['// note\n{"a": 1}', '```json\n[\n1\n]\n```']) {
    const { code, stderr } = await run('put file -', input);
    t.regex(stderr, /line 2 starts a JSON value, but text precedes it.*--text/);
    t.is(code, 2);
    t.is((await run('put file - --text', input)).code, 0);
    t.is((await client.get('file')).value, input);
  }
  const ini = '# note\n[section]\na = 1';
  t.is((await run('put file -', ini)).code, 0);
  t.is((await client.get('file')).value, ini);
  await run('put file {a --text');
  t.is((await client.get('file')).value, '{a');
});

test.serial(
  'client and shell reject an option or a comment behind a value, with its line',
  async (t) => {
    const input = '# note\nput x 1 --ttl 5\n\nput x 1 # note\nput y "1 # note"\nexit';
    for (const name of ['client', 'shell']) {
      const { code, stdout } = await run(name, input);
      t.regex(stdout, /line 2: put: found --ttl.*\n.*line 4: put: found #.*\nok/);
      t.is(code, 1);
      t.false((await client.get('x')).found);
    }
  },
);

test.serial('a shell that reads a pipe exits with 1 only if a line has failed', async (t) => {
  for (const line of ['revoke 999999\nkeep 999999', 'unlock a', 'queues none', 'nonsense']) {
    const { code, lines } = await run('shell', `${line}\nput a 1\n`);
    t.regex(lines.at(-1) ?? '', /^ok/);
    t.is(code, 1, line);
  }
  t.is((await run('shell', '# note\n\nhelp\nget none\ncas a 7 8\nwatch\n')).code, 0);
  const shell = start('shell');
  shell.stdin.write('get a\n');
  await shell.waitForStdout('\n');
  shell.stdin.destroy(new Error('EIO'));
  t.like(await shell.finish(), { code: 1 });
});

test.serial(
  'no command widens a destructive request whose argument is missing or empty',
  async (t) => {
    await client.queue('kept').publish(1);
    const before = (await client.status()).rev;
    const lines = {
      'delete-range "" z': /FROM is empty/,
      '{"op":"delete.range","from":"a"}': /to is undefined/,
      '{"op":"delete.range","from":"","to":"z"}': /from is empty/,
      '{"op":"delete.range","prefix":null,"from":"a","to":"z"}': /prefix is null/,
      '{"op":"txn","then":[{"op":"delete.range","to":"z"}]}': /from is undefined/,
      '{"op":"queue.purge","queue":"kept","state":null}': /state is null/,
      '{"op":"queue.retry","queue":"kept","ids":null}': /ids is null/,
      '{"op":"queue.remove","queue":"kept"}': /ids is missing/,
      '{"op":"member.remove","id":3}': /node is missing/,
    };
    for (const [line, error] of Object.entries(lines))
      t.regex((await run('client', line)).stdout, error);
    t.is((await client.status()).rev, before);
    t.deepEqual(await listValues('kept'), [1]);
    t.is((await run('client', '{"op":"delete.range","from":null,"to":"b"}')).code, 0);
  },
);
