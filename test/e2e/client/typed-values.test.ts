import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { command } from '../../integration/cli/command.ts';
import { ProcessCluster } from '../support/cluster.ts';

let cluster: ProcessCluster;
let client: Client;

test.before(async () => {
  cluster = await ProcessCluster.start({ nodes: 1 });
  await cluster.leader();
  client = cluster.connect({ endpoints: [cluster.address(1).client], rawValues: true });
});
test.after.always(() => cluster.close());

const plain = (...argv: readonly string[]) =>
  command(...argv, '--endpoints', cluster.address(1).client);
const typed = (...argv: readonly string[]) => plain(...argv, '--typed');
const store = (key: string, hex: string) => client.put(key, new Raw(Buffer.from(hex, 'hex')));

async function storedHex(key: string): Promise<string> {
  const { value } = await client.get<Raw>(key);
  return Buffer.from(value?.bytes ?? []).toString('hex');
}

const VALUES = {
  'mixed types':
    '97c401ffd7ff0000000400000001d40501cfffffffffffffffffcb7ff8000000000000a1ff8101ca80000000',
  'a string that looks like JSON': 'a35b315d',
  'a string that looks like a keyword': 'a6616273656e74',
  'a replacement character': 'a3efbfbd',
  'a map that looks like an expectation': '81a372657601',
  'a map that looks like a tag': '81a6246279746573a0',
  nil: 'c0',
};

test.serial('put and cas accept the output of get --typed for any value', async (t) => {
  for (const [name, hex] of Object.entries(VALUES)) {
    await store('source', hex);
    const { stdout } = await typed('get', 'source').finish();
    t.like(await typed('put', 'copy', '-').finish(stdout), { code: 0 }, name);
    t.is(await storedHex('copy'), hex, name);
    t.like(await typed('cas', 'copy', stdout.trim(), '1').finish(), { code: 0 }, name);
  }
});

test.serial(
  'cas --typed matches a large value from a file, which is compared byte by byte',
  async (t) => {
    const hex = `df00000001a161db00030000${'61'.repeat(0x30000)}`;
    await store('large', hex);
    const file = join(cluster.directory, 'large.json');
    writeFileSync(file, (await typed('get', 'large').finish()).stdout);
    t.is((await typed('cas', 'large', `@${file}`, '-').finish('{"$float32": 1}')).code, 0);
    t.is(await storedHex('large'), 'ca3f800000');
  },
);

const TIME = '{"$timestamp":"1970-01-01T00:00:01.000000001Z"}';

test.serial('--typed applies to lists, transactions, client, shell and watch', async (t) => {
  const { rev } = await store('t/a', 'd7ff0000000400000001');
  const txn = `{"op":"txn","if":[{"key":"t/a","expect":{"value":${TIME}}}],"then":[{"op":"put","key":"t/b","value":${TIME}},{"op":"get","key":"t/b"}]}`;
  for (const [argv, input] of [
    [[txn, '--json']],
    [['prefix', 't/']],
    [['changes', `${rev}`, '--json']],
    [['cas', 't/a', 'absent', '1']],
    [['client', '--json'], `put t/c ${TIME}\nget t/c\n`],
    [['shell'], `cas t/c ${TIME} [${TIME}]\nget t/c\n`],
  ] as const) {
    const { stdout } = await typed(...argv).finish(input);
    t.true(stdout.includes(TIME), `${argv[0]} printed ${stdout}`);
  }
  t.is(await storedHex('t/c'), '91d7ff0000000400000001');

  const watch = typed('watch', 't/', '--since', `${rev - 1}`, '--json');
  await watch.waitForStdout(`"key":"t/a","value":${TIME}`);
  await store('t/d', 'ca3f800000');
  await watch.waitForStdout('"key":"t/d","value":{"$float32":1}');
  watch.signal('SIGINT');
  t.is((await watch.finish()).code, 0);
});

test.serial('without --typed, put rejects the tags that get prints, and no others', async (t) => {
  t.like(await plain('put', 'plain', '{"$bytes":""}').finish(), { code: 2 });
  t.is(await storedHex('plain'), '');
  await plain('put', 'plain', '{"$int8":5}').finish();
  t.is(await storedHex('plain'), '81a524696e743805');
  await store('plain', 'd6ff00000005');
  t.regex(
    (await plain('get', 'plain', '--json').finish()).stdout,
    /"value":"1970-01-01T00:00:05.000Z"/,
  );
});

test.serial('--typed rejects malformed input with exit code 2 and writes nothing', async (t) => {
  for (const [argv, message] of [
    [['put', 'bad', '{"$bytes":5}'], /VALUE: \$bytes must be a base64 string, found 5/],
    [['put', 'bad', 'hello'], /VALUE must be JSON/],
    [['put', 'bad', '-'], /standard input is empty/],
    [['put', 'bad', `@${join(cluster.directory, 'missing')}`], /cannot read @.*ENOENT/],
    [['put', 'bad', '-', '--bytes'], /cannot be used with/],
    [['cas', 'bad', '-', '-'], /only one argument can be -/],
    [
      ['{"op":"txn","then":[{"op":"put","key":"bad","value":{"$x":1}}]}'],
      /then\[0\]\.value: unknown tag/,
    ],
  ] as const) {
    const { code, stderr } = await typed(...argv).finish();
    t.is(code, 2);
    t.regex(stderr, message);
  }
  t.false((await client.get('bad')).found);
});
