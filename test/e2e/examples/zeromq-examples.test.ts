import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { parseValue } from '../../../lib/cli/tokenizer.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

function runExample(t: ExecutionContext, name: string, ...argv: readonly string[]) {
  const path = fileURLToPath(new URL(`../../../examples/${name}.js`, import.meta.url));
  return startProcess(t, process.execPath, [path, ...argv]);
}

const COMMANDS = [
  'put greeting hello world\r',
  '',
  'get greeting',
  'get',
  '{"op":',
  '{"op":"unknown"}',
  'get extension',
  '{"op":"cas","key":"greeting","expect":{"value":"hello world"},"value":[1]}',
  'delete greeting',
];

const VALUES = { '5': 5, '"5"': '5', '007': '007', '{"a": [true]}': { a: [true] }, "it's": "it's" };
const MALFORMED = [
  'put "a b" c',
  "get 'a'",
  'put “a b” c',
  'put a [1',
  'put a b --ttl 500',
  'put a [1e999]',
  'put a \ufffd',
];

/** Sends lines that end with CR alone, after a byte order mark, and then closes the output early. */
async function checkDealerInput(t: ExecutionContext, endpoint: string): Promise<void> {
  const commands = Object.keys(VALUES).flatMap((text) => [`put a ${text}`, 'get a']);
  const input = `\ufeff${[...commands, ...MALFORMED].join('\r')}\r`;
  const { lines, stderr } = await runExample(t, 'dealer', endpoint).finish(input);
  const values = lines.filter((_, i) => i % 2 === 1).map((line) => JSON.parse(line).value);
  t.deepEqual(values, Object.values(VALUES));
  t.is(stderr.match(/^line \d+: /gm)?.length, MALFORMED.length);

  const unread = runExample(t, 'dealer', endpoint);
  unread.child.stdout.destroy();
  t.like(await unread.finish('get a\n'.repeat(100)), { code: 141, stderr: '' });
}

test('the dealer and subscriber examples work against a node and report when it is down', async (t) => {
  const cluster = await processCluster(t, { nodes: 1 });
  const { client: requests, events } = cluster.address(1);
  const client = cluster.client();
  await cluster.leader();
  const [all, filtered] = [
    runExample(t, 'subscriber', events),
    runExample(t, 'subscriber', events, 'kv.ext'),
  ];
  // A subscription takes effect some time after the connection, so write until both see an event.
  const write = () => retryUntilDone(() => client.put('extension', new Raw(Buffer.of(0xd4, 5, 1))));
  let isSubscribed = false;
  const subscribed = Promise.all(
    [all, filtered].map(({ waitForStdout }) => waitForStdout('kv.extension cannot be decoded')),
  ).finally(() => {
    isSubscribed = true;
  });
  await eventually(async () => {
    await Promise.race([subscribed, write().then(() => setTimeout(50))]);
    return isSubscribed;
  });
  await subscribed;

  const mixed = await runExample(t, 'dealer', requests).finish(COMMANDS.join('\n'));
  t.like(
    mixed.lines.map((line) => JSON.parse(line)),
    [
      { id: 1, ok: true },
      { id: 3, value: 'hello world' },
      { id: 8, swapped: true },
      { id: 9, deleted: true },
    ],
  );
  t.regex(
    mixed.stderr,
    /^line 4: expected put .*\nline 5: .*JSON.*\nline 6: UNKNOWN_OP \(rejected\).*\nline 7: /,
  );
  t.is(mixed.code, 1);
  t.like(await runExample(t, 'dealer', requests).finish('status\n'), { code: 0, stderr: '' });

  await checkDealerInput(t, requests);

  await all.waitForStdout(/^kv\.greeting \{.*"deleted":true/);
  filtered.signal('SIGINT');
  const interrupted = await filtered.finish();
  t.is(interrupted.code, 0);
  t.notRegex(interrupted.stdout, /greeting/);

  await cluster.kill(1);
  const dealer = runExample(t, 'dealer', requests);
  dealer.child.stdin.write('get a\nget b\n');
  const ended = await Promise.all([
    all.finish(),
    runExample(t, 'subscriber', events).finish(),
    dealer.finish(),
  ]);
  for (const { code, stderr } of ended) {
    t.is(code, 1);
    t.regex(
      stderr,
      /tcp:\/\/127\.0\.0\.1:\d+: no .*; is the node running, and is RAFTMQ_SECRET right\?\n$/,
    );
  }
});

for (const [name, field] of [
  ['dealer', 'client'],
  ['subscriber', 'events'],
] as const) {
  test(`the ${name} example defaults to the first node and imports only public packages`, (t) => {
    const source = readFileSync(`examples/${name}.ts`, 'utf8');
    const { nodes } = JSON.parse(readFileSync('config/default.json', 'utf8'));
    t.true(source.includes(`'${nodes[0][field]}'`));
    t.notRegex(source, / from '(?!(?:zeromq|msgpackr|rxjs|\.\/curve\.ts)')/);
    t.notRegex(readFileSync('examples/curve.ts', 'utf8'), / from '(?!node:)/);
  });

  test(`the ${name} example reports a malformed endpoint`, async (t) => {
    const { code, stderr } = await runExample(t, name, 'not-an-endpoint').finish('status\n');
    t.is(code, 1);
    t.regex(stderr, /^not-an-endpoint: .+\n$/);
  });
}

test('the dealer example reads values as raftmq put does, and removes no member by default', async (t) => {
  const cluster = await processCluster(t, { nodes: 1 });
  await cluster.leader();
  const texts =
    '1.10 1234e56 1.0 -0 007 5 -2.5 1e+21 9007199254740993 18446744073709551616 [1.50] true'.split(
      ' ',
    );
  const input = [
    ...texts.map((text, i) => `put k${i} ${text}`),
    'put a [0.12345678901234567891]',
    'put a 1 # note',
    '{"op":"member.remove","id":3}',
  ];
  const { stderr } = await runExample(t, 'dealer', cluster.address(1).client).finish(
    input.join('\n'),
  );
  t.regex(stderr, /^line 13: .*rounded.*\nline 14: .*comment.*\nline 15: .*node is missing.*\n$/);
  const client = cluster.client();
  for (const [i, text] of texts.entries())
    t.deepEqual((await client.get(`k${i}`)).value, parseValue(text), text);
});
