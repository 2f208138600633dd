import { text as readText } from 'node:stream/consumers';
import test from 'ava';
import { Prng } from '../../../lib/sim/prng.ts';
import { runLength } from '../../support/run-length.ts';
import { startGateway } from './fixture.ts';
import { generateRequest } from './random-requests.ts';

const VALUES = [
  ...'null true -1 0 -0.0 1.5 1e999 18446744073709551615 "" "\\ud800" [] [null] [[]] {}'.split(' '),
  ...[
    '__proto__',
    'op',
    'lease',
    'value',
    'values',
    'toJSON',
    '$map',
    '$msgpack',
    '$uint8',
  ].flatMap((name) =>
    ['null', '"wQ=="', '[[1]]', '{"toString":1}'].map((value) => `{"${name}":${value}}`),
  ),
  ...[509, 511, 513, 998].flatMap((depth) => [
    '['.repeat(depth) + ']'.repeat(depth),
    `${'{"a":'.repeat(depth)}1${'}'.repeat(depth)}`,
  ]),
  `"${'é'.repeat(600)}"`,
];
const PATHS = [
  'queues/q/jobs?priority=1&key=k',
  'queues/q/jobs?key=k&cron=1+2+3+4+*',
  'watch?prefix=a&since=1',
  'channels/c',
  'openapi.json',
];
const URL_PARTS = [
  ...'% %00 %0a %ff %ed%a0%80 / /../ ? & = # + ?typed &typed &__proto__=1 &every=0'.split(' '),
  '9'.repeat(20),
  'x'.repeat(1100),
];

function damageBody(body: object, random: Prng): Buffer {
  const marked = JSON.stringify(body, (_, part) => (random.happens(0.15) ? '<damage>' : part));
  const bytes = Buffer.from(marked.replaceAll('"<damage>"', () => random.pick(VALUES)));
  const at = random.integer(0, bytes.length - 1);
  if (random.happens(0.1)) bytes[at] = random.integer(0, 255);
  return random.happens(0.05) ? bytes.subarray(0, at) : bytes;
}

function damagePath(path: string, random: Prng): string {
  const at = random.happens(0.5) ? path.length : random.integer(0, path.length);
  return random.happens(0.3) ? path.slice(0, at) + random.pick(URL_PARTS) + path.slice(at) : path;
}

test.serial(
  'damaged requests succeed or are rejected with a 4xx status and an error in JSON',
  async (t) => {
    const { root } = await startGateway(t, { rawValues: true });
    const random = new Prng(Number(process.env['TEST_SEED'] ?? 1));
    const knowledge = { random, leases: ['keep'], claims: [1], ids: [1] };
    const statuses = new Set<number>();
    for (let i = 0; i < runLength(400, 8000); i++) {
      const [op, body] = generateRequest(knowledge);
      const route = random.happens(0.2) ? random.pick(PATHS) : op + random.pick(['', '?typed']);
      const [path, bytes] = [
        damagePath(route, random),
        PATHS.indexOf(route) > 1 ? undefined : damageBody(body, random),
      ];
      const response = await root.open(path, bytes);
      const { statusCode: status = 0, headers } = response;
      statuses.add(status);
      if (headers['content-type'] !== 'application/json') {
        t.is(response.destroy().statusCode, 200, path);
        continue;
      }
      const { lease, outcome, message } = JSON.parse(await readText(response));
      if (lease) knowledge.leases.push(lease);
      t.true(
        status === 200 || (status < 500 && outcome === 'rejected'),
        `${path} ${bytes}: ${message}`,
      );
    }
    t.true([200, 400, 404].every((status) => statuses.has(status)));
    t.deepEqual(Object.keys(Object.prototype), []);
  },
);
