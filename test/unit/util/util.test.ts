import test from 'ava';
import { printable, unambiguous } from '../../../lib/util/characters.ts';
import { checksum, checksumRange } from '../../../lib/util/checksum.ts';
import { decodeText, readLines } from '../../../lib/util/decode.ts';
import { parseEndpoint, validateEndpoint } from '../../../lib/util/endpoint.ts';
import { readJson } from '../../../lib/util/json.ts';
import { type LogFields, type Logger, rateLimited, SILENT } from '../../../lib/util/logger.ts';
import { retryOnEintr } from '../../../lib/util/retry-eintr.ts';
import { nearest } from '../../../lib/util/suggest.ts';
import fc from '../../support/fast-check.ts';

const ENDPOINTS = {
  'tcp://127.0.0.1:7101': ['127.0.0.1', 7101],
  'tcp://node-1.example.com:65535': ['node-1.example.com', 65_535],
  'tcp://raft_node_1:1': ['raft_node_1', 1],
  'tcp://[fe80::1%eth0]:7101': ['fe80::1%eth0', 7101],
} as const;

test('parseEndpoint returns the host and port of a valid endpoint', (t) => {
  for (const [endpoint, [host, port]] of Object.entries(ENDPOINTS)) {
    t.deepEqual([parseEndpoint(endpoint), validateEndpoint(endpoint)], [{ host, port }, null]);
  }
});

const INVALID_ENDPOINTS: readonly (readonly [message: RegExp, ...endpoints: string[]])[] = [
  [/tcp:\/\/HOST:PORT/, '', '127.0.0.1:7101', 'http://127.0.0.1:7101', 'tcp://127.0.0.1'],
  [/tcp:\/\/HOST:PORT/, 'tcp://127.0.0.1:', 'tcp://h:7101/', ' tcp://h:7101', 'tcp://h:7101\n'],
  [/tcp:\/\/HOST:PORT/, 'tcp://::1:7101', 'tcp://127.0.0.1:*'],
  [
    /not a valid IP address or host name/,
    'tcp://eth0;10.0.0.1:1',
    'tcp://127.0.0.256:1',
    'tcp://127.1:1',
  ],
  [/not a valid IP address or host name/, 'tcp://[127.0.0.1]:1', 'tcp://-host:1', 'tcp://a..b:1'],
  [/from 1 to 65535/, 'tcp://127.0.0.1:0', 'tcp://127.0.0.1:99999'],
  [/is a wildcard address/, 'tcp://*:7101', 'tcp://0.0.0.0:7101', 'tcp://[::]:7101'],
];

test('validateEndpoint quotes an invalid endpoint and explains the error', (t) => {
  for (const [message, ...endpoints] of INVALID_ENDPOINTS) {
    for (const endpoint of endpoints) {
      const problem = validateEndpoint(endpoint) ?? '';
      t.regex(problem, message);
      t.true(problem.includes(JSON.stringify(endpoint)), problem);
    }
  }
});

test('nearest suggests a name only if it is similar', (t) => {
  const names = ['start', 'node', 'client', 'raft.heartbeat', 'raft.election', 'data'];
  for (const [word, name] of [
    ['strat', 'start'],
    ['nod', 'node'],
    ['Clients', 'client'],
    ['raft.Heart_Beat', 'raft.heartbeat'],
    ['date', 'data'],
    ['frobnicate', null],
    ['', null],
  ] as const) {
    t.is(nearest(word, names), name);
  }
});

/**
 * Logs the events through a rate limiter, and returns those that pass with their suppressed counts.
 */
function runRateLimited(
  options: Omit<Parameters<typeof rateLimited>[1], 'by' | 'now'>,
  events: readonly (readonly [now: number, peer: number])[],
): readonly string[] {
  const lines: string[] = [];
  const warn = (_: string, { peer, at, suppressed }: LogFields = {}): void => {
    lines.push(`${at}: ${peer}${suppressed === undefined ? '' : `, and ${suppressed} more`}`);
  };
  let now = 0;
  const logger = rateLimited({ ...SILENT, warn }, { ...options, by: ['peer'], now: () => now });
  for (const [at, peer] of events) {
    now = at;
    logger.warn('unreachable', { peer, at });
  }
  return lines;
}

test('rateLimited passes one event of a kind per interval and reports the suppressed count', (t) => {
  const events = [0, 5000, 9999, 10_000].map((at) => [at, 3] as const);
  t.deepEqual(runRateLimited({}, [...events, [10_000, 4]]), [
    '0: 3',
    '10000: 3, and 2 more',
    '10000: 4',
  ]);
});

test('rateLimited passes a burst of events in each interval', (t) => {
  const events = [0, 1, 2, 3, 999, 1000, 1001, 1002, 1003].map((at) => [at, 3] as const);
  const passed = ['0: 3', '1: 3', '2: 3', '1000: 3, and 2 more', '1001: 3', '1002: 3'];
  t.deepEqual(runRateLimited({ intervalMs: 1000, burst: 3 }, events), passed);
});

test('rateLimited lets the kinds beyond 1024 share one limit, until an interval has ended', (t) => {
  const round = (at: number) => Array.from({ length: 1200 }, (_, n) => [at, n] as const);
  const lines = runRateLimited({ intervalMs: 1000 }, [...round(0), ...round(999), [1000, 1199]]);
  t.deepEqual(lines.slice(1023), ['0: 1023', '0: 1024', '1000: 1199']);
});

test('rateLimited limits each level separately, so a warning does not suppress an error', (t) => {
  const logged: string[] = [];
  const logger: Logger = {
    ...SILENT,
    warn: (event) => logged.push(`warn ${event}`),
    error: (event) => logged.push(`error ${event}`),
  };
  const limited = rateLimited(logger, { by: [], now: () => 0 });
  limited.warn('disk');
  limited.error('disk');
  limited.error('disk');
  t.deepEqual(logged, ['warn disk', 'error disk']);
});

test('retryOnEintr repeats a call until it is not interrupted', (t) => {
  let calls = 0;
  const result = retryOnEintr(() => {
    calls += 1;
    if (calls < 3) throw Object.assign(new Error('Interrupted system call'), { code: 'EINTR' });
    return 'through';
  });
  t.is(result, 'through');
  t.is(calls, 3);
});

test('retryOnEintr rethrows other errors', (t) => {
  const failure = Object.assign(new Error('Address in use'), { code: 'EADDRINUSE' });
  const thrown = t.throws(() =>
    retryOnEintr(() => {
      throw failure;
    }),
  );
  t.is(thrown, failure);
});

test('printable escapes control characters and leaves ordinary text unchanged', (t) => {
  t.is(
    printable('a\u009b31m\u202egpj\n\u200b\ufeff\u2028'),
    'a\\u009b31m\\u202egpj\\u000a\\u200b\\ufeff\\u2028',
  );
  t.is(printable('\u{e0061}'), '\\udb40\\udc61');
  for (const text of ['Zoë, Łódź, 東京', '👩‍🚀 ❤️', 'می‌خواهم', '10\u00a0€'])
    t.is(printable(text), text);
});

test('printable and unambiguous preserve the value of JSON text', async (t) => {
  const texts = fc.string({ unit: 'binary' });
  await fc.assert(
    fc.property(texts, (text) => {
      const json = JSON.stringify(text);
      t.is(JSON.parse(printable(json)), text);
      t.is(JSON.parse(unambiguous(json)), text);
      t.notRegex(printable(json), /[\p{Cc}\u202a-\u202e\u2066-\u2069]/u);
    }),
  );
});

test('unambiguous prints different names differently', (t) => {
  const names = ['café', 'cafe\u0301', 'caf\u00e9\u200d', 'a b', 'a\u00a0b', 'a\u200db'];
  t.is(new Set(names.map(unambiguous)).size, names.length);
  t.is(unambiguous('cafe\u0301'), 'cafe\\u0301');
  t.is(unambiguous('café'), 'café');
});

const bigEndian = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();

test('decodeText reads UTF-8, and UTF-16 with a byte order mark', (t) => {
  const text = '{ "a": "é€😀\ufffd" }\r\n';
  const marked = `\ufeff${text}`;
  const inputs = [Buffer.from(text), Buffer.from(marked), Buffer.from(marked, 'utf16le')];
  for (const bytes of [...inputs, bigEndian(marked)]) t.deepEqual(decodeText(bytes), { text });
});

const SAVE_HINT = 'save it as UTF-8';

test('decodeText names the line and the cause of undecodable input', (t) => {
  const cut = Buffer.concat([Buffer.from('é\n😀é'), Buffer.from([0xe2, 0x82])]);
  for (const [bytes, problem] of [
    [Buffer.from('put Müller 1', 'latin1'), 'line 1 is not valid UTF-8'],
    [cut, 'line 2 is not valid UTF-8'],
    [Buffer.from('\ufeffa\r\nb\rc\ud800d', 'utf16le'), 'line 3 is not valid UTF-16LE'],
    // These are UTF-32, and UTF-16 without a byte order mark.
    [Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'line 1 contains a NUL character'],
    [Buffer.from('put a 1', 'utf16le'), 'line 1 contains a NUL character'],
    [bigEndian('put a 1'), 'line 1 contains a NUL character'],
  ] as const) {
    t.deepEqual(decodeText(bytes), { problem: `${problem}; ${SAVE_HINT}` });
  }
});

async function readChunked(bytes: Buffer, cuts: readonly number[] = []): Promise<unknown[]> {
  const offsets = [...new Set([0, ...cuts, bytes.length])].sort((a, b) => a - b);
  async function* chunks() {
    for (const [i, from] of offsets.entries()) {
      if (from < bytes.length) yield bytes.subarray(from, offsets[i + 1]);
    }
  }
  const lines: unknown[] = [];
  for await (const line of readLines(chunks())) lines.push(line);
  return lines;
}

test('readLines yields the same lines for any chunking of the input', async (t) => {
  const bytes = Buffer.from('\ufeffput é 1\r\n\nput b\u2028c 😀\rget a');
  const lines = ['put é 1', '', 'put b\u2028c 😀', 'get a'];
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 2, max: bytes.length })), async (cuts) => {
      t.deepEqual(await readChunked(bytes, cuts), lines);
    }),
  );
  t.deepEqual(await readChunked(Buffer.from('\ufeffput 上 1\r\nget a\r\n', 'utf16le'), [2, 5]), [
    'put 上 1',
    'get a',
  ]);
  t.deepEqual(await readChunked(Buffer.alloc(0)), []);
});

test('readLines continues after a line with invalid UTF-8', async (t) => {
  const bytes = Buffer.from('get a\nget ü\nget b', 'latin1');
  const problem = `line 2 is not valid UTF-8; ${SAVE_HINT}`;
  t.deepEqual(await readChunked(bytes), ['get a', { problem }, 'get b']);
  t.deepEqual(await readChunked(bytes, [6]), ['get a', { problem }, 'get b']);
});

/** Invalid JSON texts, and what their errors must name. */
const JSON_ERRORS: readonly (readonly [text: string, problem: RegExp])[] = [
  ['', /end of JSON input/],
  ['{\n  "a": 1\n  "b": 2\n}', /line 3 column 3/],
  ['{"a": True}', /"a": True/],
  ['[\u00a01]', /token '\\u00a0'/],
  ['{"a": 1, "b" : : 2}', /token ':'/],
  // `JSON.parse` would change these.
  ['{"a": {"b": 1},\n "c": 2, "a": 3}', /^duplicate field "a" \(line 2\)/],
  ['[{"a": 1, "\\u0061" : 1}]', /^duplicate field "a"/],
  ['{"\\\\": [], "\\\\": {}}', /^duplicate field "\\\\"/],
  ['123456789012345678901', /^123456789012345678901 does not fit in 64 bits; quote it/],
  ['[0.12345678901234567891]', /^0.12345678901234567891 would be rounded to 0.12345678901234568;/],
  ['{"a":-1.00000000000000000001}', /would be rounded to 1;/],
  ['9007199254740993.5', /would be rounded/],
  ['1e-999', /would be rounded to 0;/],
  ['9007199254740993e0', /would be rounded/],
  ['[1e999]', /^1e999 is too large for a number; quote it/],
];

test('readJson names the position or the value of an error', (t) => {
  for (const [text, problem] of JSON_ERRORS)
    t.regex((readJson(text) as { readonly problem: string }).problem, problem);
});

test('readJson accepts a name that recurs in another object or inside a string', (t) => {
  const value = { a: { a: 1, b: [{ a: 2 }, { a: 3 }] }, b: 'a', c: '", "a": {[', 'a\\': 1 };
  t.deepEqual(readJson(JSON.stringify(value)), { value });
});

test('readJson finds a duplicate field behind escapes, and one whose first value has fields', (t) => {
  const problem = 'duplicate field "a" (line 2); remove one of the two';
  for (const first of ['"\\\\"', '"\\\\\\":{"', '{"b": [{"a": 1}]}', '1e3'])
    t.deepEqual(readJson(`[{"a": 0}, {"a": ${first},\n"\\u0061": 2}]`), { problem }, first);
});

test('readJson parses large integers exactly', (t) => {
  const value = [
    9007199254740991,
    9007199254740992n,
    9007199254740993n,
    -9007199254740993n,
    18446744073709551615n,
  ];
  t.deepEqual(readJson(`[${value.join()}]`), { value });
  t.deepEqual(readJson('9007199254740993'), { value: 9007199254740993n });
  t.deepEqual(readJson('9007199254740993.0'), { value: 9007199254740993n });
  t.deepEqual(readJson('9007199254740994.0'), { value: 9007199254740994 });
  t.deepEqual(readJson('100000000000000000000'), { value: 1e20 });
});

test('readJson accepts a float as other languages print it', (t) => {
  const text =
    '[0.10000000000000001, 0.10000000000000000555, 1.5000000000000000000, 1E+2, 0e0, 5e-324, 2.4603084288253383e-79]';
  t.deepEqual(readJson(text), { value: [0.1, 0.1, 1.5, 100, 0, 5e-324, 2.4603084288253382e-79] });
});

test('readJson does not let a __proto__ field set the prototype', (t) => {
  const result = readJson('{"__proto__": {"polluted": 1}}') as { value: object };
  t.deepEqual(Object.keys(result.value), ['__proto__']);
  t.false('polluted' in result.value);
});

test('readJson accepts the same texts as JSON.parse and returns the same values', async (t) => {
  const tokens = ['{', '}', '[', ']', ',', ':', '"a"', '"\\u00e9"', '1', '-0.5e+3', '01', 'true'];
  const garbage = ['null', ' ', '\n', '"', "'", '\\', '.', '-', 'nul', '\u0001', '\u0085', 'é'];
  const pieces = fc.array(fc.constantFrom(...tokens, ...garbage), { maxLength: 8 });
  const texts = fc.oneof(
    pieces.map((parts) => parts.join('')),
    fc
      .json()
      .chain((text) =>
        fc
          .tuple(fc.nat(text.length), fc.nat(2), fc.constantFrom('', ...tokens, ...garbage))
          .map(([at, cut, insert]) => text.slice(0, at) + insert + text.slice(at + cut)),
      ),
    fc.json(),
  );
  await fc.assert(
    fc.property(texts, (text) => {
      const result = readJson(text);
      if ('value' in result)
        t.is(stringifyRounded(result.value), JSON.stringify(JSON.parse(text)), text);
      else if (
        !/duplicate field|does not fit in 64 bits|too large|would be rounded/.test(result.problem)
      )
        t.throws(() => JSON.parse(text), undefined, text);
    }),
    { numRuns: 5000 },
  );
});

function stringifyRounded(value: unknown): string {
  return JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? Number(part) : part));
}

test('checksumRange matches zlib for short and long ranges', (t) => {
  const bytes = Buffer.from(Array.from({ length: 700 }, (_, i) => (i * 167) ^ (i >> 3)));
  for (const length of [0, 1, 7, 8, 9, 16, 23, 48, 49, 255, 256, 257, 511, 512, 513, 690, 800]) {
    t.is(checksumRange(bytes, 3, 3 + length), checksum(bytes.subarray(3, 3 + length)), `${length}`);
  }
});

test('checksum returns the seed for every kind of empty buffer', (t) => {
  const empties = [
    Buffer.alloc(0),
    Buffer.alloc(0).subarray(),
    Buffer.alloc(8).subarray(8),
    new Uint8Array(new ArrayBuffer(0)),
    new Uint8Array(new SharedArrayBuffer(0)),
    structuredClone(new Uint8Array(0)),
  ];
  for (const empty of empties) t.deepEqual([checksum(empty, 77), checksum(empty)], [77, 0]);
});
