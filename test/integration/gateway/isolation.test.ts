/** Judges random requests by their effects and replies, without the gateway's own idea of what they need. */
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { collectEvents } from '../../support/http-caller.ts';
import { runLength } from '../../support/run-length.ts';
import { startGateway } from './fixture.ts';
import { generateRequest, KEYS, type Knowledge, NAMES } from './random-requests.ts';

const FIRST_SEED = Number(process.env['TEST_SEED'] ?? 1);
const REQUESTS = 300;
const SECRET = 'SECRET';

function chooseGrants(random: Prng) {
  const [write = '', read = ''] = [0, 1].map(() =>
    random.pick(['a', 'a/', 'a/', 'a/b', 'b', '\uffff']),
  );
  const names = Object.fromEntries(
    ['publish', 'work', 'manage', 'send', 'subscribe'].map((kind) => [
      kind,
      random.pick(['q', 'q', 'qa', 'q*', 'r']),
    ]),
  );
  return {
    list: Object.entries({ write, read, ...names }).map((grant) => grant.join(':')),
    mayWrite: (key: string) => key.startsWith(write),
    mayRead: (key: string) => key.startsWith(write) || key.startsWith(read),
    has: (name: string, ...kinds: string[]) =>
      kinds.some((kind) => (names[kind] === 'q*' ? name[0] === 'q' : name === names[kind])),
  };
}

type Grants = ReturnType<typeof chooseGrants>;

/** Stores `SECRET` wherever the token may not read, under the lease of another client. */
async function populate(client: Client, grants: Grants, random: Prng): Promise<Knowledge> {
  const { lease } = await client.grantLease(3_600_000);
  const knowledge: Knowledge = { random, leases: [lease], claims: [], ids: [] };
  await Promise.all(
    KEYS.map((key) =>
      client.put(key, grants.mayRead(key) ? 1 : SECRET, grants.mayWrite(key) ? {} : { lease }),
    ),
  );
  for (const queue of NAMES) {
    const values = Array(2).fill(grants.has(queue, 'work', 'manage') ? 1 : SECRET);
    knowledge.ids.push(
      ...((await client.request('queue.publish', { queue, values }))['ids'] as number[]),
    );
    knowledge.claims.push(
      (await client.request('queue.take', { queue, lease }))['claim'] as number,
    );
  }
  return knowledge;
}

async function readProtectedState(client: Client, grants: Grants, lease: number) {
  const queues = (await client.queues()).filter(
    ({ name }) => !grants.has(name, 'publish', 'work', 'manage'),
  );
  return {
    keys: (await client.prefix('')).entries.filter(({ key }) => !grants.mayWrite(key)),
    queues: JSON.stringify(queues, (name, value) => (name.startsWith('age') ? undefined : value)),
    leasedKeys: (await client.leaseInfo(lease)).keys,
  };
}

/** Lists the keys whose state a successful request has revealed. The keys of jobs are not among them. */
function listRevealedKeys(request: object, reply: object): readonly string[] {
  // Only the reply of `lease.get` lists them as `keys`. In a request, that is an argument of a publish.
  const keys = [...((reply as { readonly keys?: readonly string[] }).keys ?? [])];
  JSON.stringify([request, reply], (name, part) => {
    if (['if', 'entries', 'changes'].includes(name))
      keys.push(...part.map(({ key }: { key: string }) => key));
    return part;
  });
  return keys;
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + runLength(2, 25); seed++) {
  test.serial(
    `a token neither reads nor changes anything outside its grants, with seed ${seed}`,
    async (t) => {
      const { client, addToken } = await startGateway(t);
      const random = new Prng(seed);
      const grants = chooseGrants(random);
      const caller = addToken('caller', ...grants.list);
      const paths = [
        'watch?since=0',
        ...KEYS.map((key) => `watch?prefix=${encodeURIComponent(key)}`),
        ...NAMES.map((name) => `channels/${name}`),
      ];
      const responses = await Promise.all(paths.map((path) => caller.open(path)));
      const streams = responses.filter(({ statusCode }) => statusCode === 200).map(collectEvents);
      const intrusions: string[] = [];
      for (const name of NAMES) {
        const subscription = client.channel(name).subscribe();
        subscription.subscribe(
          (value) => value === SECRET || grants.has(name, 'send') || intrusions.push(name),
        );
        await subscription.ready;
        if (!grants.has(name, 'subscribe')) await client.channel(name).send(SECRET);
      }
      const knowledge = await populate(client, grants, random);
      const foreign = knowledge.leases[0] as number;
      const { lease } = await caller.ok('lease.grant', { ttl: 3_600_000 });
      knowledge.leases.push(lease, lease.replace(/^\d+/, foreign), 'keep');
      const before = await readProtectedState(client, grants, foreign);
      const statuses = new Set<number>();
      for (let i = 0; i < REQUESTS; i++) {
        const [op, body] = generateRequest(knowledge);
        const { status, text, json } = await caller.call(op, body);
        const context = `${grants.list}: ${op} ${JSON.stringify(body)} ${text}`;
        statuses.add(status);
        t.false(status >= 500 || text.includes(SECRET), context);
        if (status !== 200) continue;
        if (json.lease) knowledge.leases.push(json.lease);
        t.true(
          listRevealedKeys(body, json).every(grants.mayRead) && !json.leases && !json.queues,
          context,
        );
        t.deepEqual(await readProtectedState(client, grants, foreign), before, context);
      }
      t.deepEqual(await readProtectedState(client, grants, foreign), before);
      t.deepEqual(intrusions, []);
      const events = streams.flatMap((stream) => stream.events);
      t.false(JSON.stringify(events).includes(SECRET));
      t.true(events.length > 0 && statuses.has(200) && statuses.has(403));
    },
  );
}
