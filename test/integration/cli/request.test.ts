import test, { type ExecutionContext } from 'ava';
import { type FakeNode, fakeCluster } from '../client/fake-node.ts';
import { command } from './command.ts';

type CommandCase = readonly [
  argv: string,
  stdin: string | Buffer,
  code: number,
  stdout: string | RegExp,
  stderr?: RegExp,
];

const BYTES = Buffer.from([255, 0, 10]);

/** The commands to run, in order. `_` stands for a space inside an argument. */
const CASES: readonly CommandCase[] = [
  ['put greeting hello_there', '', 0, 'ok  rev 1\n'],
  ['get greeting', '', 0, 'hello there\n'],
  ['get greeting --json', '', 0, /^\{"id":1,"ok":true,"found":true,"value":"hello there",.*\}\n$/],
  ['put number -5', '', 0, /^ok/],
  ['get number', '', 0, '-5\n'],
  ['put lines -', 'one\ntwo\n', 0, /^ok/],
  ['get lines', '', 0, 'one\ntwo\n'],
  ['put map -', '{"a":[1]}\n', 0, /^ok/],
  ['get map', '', 0, '{"a":[1]}\n'],
  ['put photo -', BYTES, 2, '', /or use --bytes to store the raw bytes/],
  ['put photo - --bytes', BYTES, 0, /^ok/],
  ['get photo', '', 0, '{"$bytes":"/wAK"}\n'],
  ['put copy -', '{"$bytes":"/wAK"}\n', 2, '', /VALUE stands for binary data.*--typed/],
  ['put copy [{"$map":[[1,2]]}]', '', 2, '', /VALUE\[0\] stands for a Map.*--typed/],
  ['get photo --bytes', '', 0, String(BYTES)],
  ['get greeting --bytes', '', 0, 'hello there'],
  ['put photo 1 --bytes', '', 2, '', /--bytes requires -/],
  ['get nothing', '', 1, ''],
  ['get number --stale', '', 0, '-5\n'],
  ['put number 6 --stale', '', 2, '', /unknown option '--stale'/],
  ['get nothing --json', '', 1, /^\{"id":1,"ok":true,"found":false/],
  ['cas number rev:99 6', '', 1, 'not swapped, it is -5\n'],
  ['cas number -5 6', '', 0, /^swapped/],
  ['prefix l', '', 0, /^lines = "one\\ntwo" {2}rev 3\n$/],
  ['{"op":"get","key":"number"}', '', 0, '6\n'],
  ['{"op":"get"', '', 2, '', /must be a JSON request/],
  ['delete map', '', 0, /^deleted/],
  ['put a b c', '', 2, '', /too many arguments .*, c\./],
  ['put a', '', 2, '', /missing required argument 'VALUE'/],
  ['put a -', '{"a":', 2, '', /standard input: Unexpected end of JSON/],
  ['put a 1 --ttl soon', '', 2, '', /'--ttl <MS>' argument 'soon'/],
  ['get a --ttl 5', '', 2, '', /unknown option '--ttl'/],
  ['grant 100', '', 1, '', /UNKNOWN_OP \(rejected\) no operation is called lease.grant/],
  ['ptu a 1', '', 2, '', /Did you mean put\?/],
];

const startFakeNode = async (t: ExecutionContext) => {
  const nodes = await fakeCluster(1);
  const node = nodes[0] as FakeNode;
  t.teardown(() => node.close());
  return node;
};

test.serial(
  'a one-line command prints only its result and reports success in its exit code',
  async (t) => {
    process.env['RAFTMQ_ENDPOINTS'] = (await startFakeNode(t)).endpoint;
    t.teardown(() => delete process.env['RAFTMQ_ENDPOINTS']);
    for (const [commandLine, stdin, code, stdout, stderr = /^$/] of CASES) {
      const argv = commandLine.split(' ').map((word) => word.replaceAll('_', ' '));
      const result = await command(...argv).finish(stdin);
      t.is(result.code, code, commandLine);
      if (typeof stdout === 'string') t.is(result.stdout, stdout, commandLine);
      else t.regex(result.stdout, stdout, commandLine);
      t.regex(result.stderr, stderr, commandLine);
    }
  },
);

test('range and changes print every page of a paginated result', async (t) => {
  const node = await startFakeNode(t);
  const items = ['a', 'b', 'c'].map((key, index) => ({ key, value: 1, rev: index + 1 }));
  node.behaviour = ({ op, from = '', since = 0 }) => {
    if (op !== 'range' && op !== 'changes') return undefined;
    const [next, ...remaining] = items.filter(({ key, rev }) =>
      op === 'range' ? key >= String(from) : rev > Number(since),
    );
    const listField = op === 'range' ? 'entries' : 'changes';
    return { ok: true, [listField]: [next], more: remaining.length > 0, at: 3 };
  };
  const run = (...argv: string[]) => command(...argv, '--endpoints', node.endpoint).finish();
  for (const [argv, listField] of [
    [['range', '', ''], 'entries'],
    [['changes', '0'], 'changes'],
  ] as const) {
    t.deepEqual((await run(...argv)).lines, ['a = 1  rev 1', 'b = 1  rev 2', 'c = 1  rev 3']);
    const { stdout } = await run(...argv, '--json');
    t.deepEqual(JSON.parse(stdout), { id: 1, ok: true, more: false, at: 3, [listField]: items });
  }
  const { stdout } = await run('{"op":"range","limit":1}', '--json');
  t.like(JSON.parse(stdout), { more: true, entries: [{ key: 'a' }] });
});

test('defrag may take ten minutes, unless --timeout sets a limit', async (t) => {
  const node = await startFakeNode(t);
  const timeouts: number[] = [];
  node.behaviour = ({ op, timeout }) => {
    if (op !== 'defrag') return undefined;
    timeouts.push(Math.round(Number(timeout) / 60_000));
    return { ok: true, before: 2, after: 1 };
  };
  for (const flags of [[], ['--timeout', '60000']]) {
    t.is((await command('defrag', '--endpoints', node.endpoint, ...flags).finish()).code, 0);
  }
  t.deepEqual(timeouts, [10, 1]);
});
