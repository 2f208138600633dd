import test from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { connect } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { defineMachine, Rejection } from '../../../streams/index.ts';
import { PATIENT } from '../../integration/machine/embedding.ts';
import { eventually } from '../../support/wait.ts';

const settings = { 'raft.election': [300, 600] };
const HOUR = 3_600_000;

/** Its state is too large to be compared after every entry. */
const seats = defineMachine({
  name: 'seats',
  initial: () => ({ seats: new Array(20_000).fill(0), fired: [] as [string, number][] }),
  commands: {
    draw: ({ seats }) => void seats.fill(Math.random(), 0, 1),
    hold({ seats }, seat: number) {
      if (seat < 0) throw new Rejection('NO_SEAT');
      if (++seats[seat] > 1) throw new Rejection('TAKEN');
    },
    crash({ seats }) {
      seats[0] = 1;
      throw new RangeError('a bug');
    },
    remind(_, { keys, ms }: { keys: string[]; ms: number }, { after, now }) {
      for (const key of keys) after(key, ms);
      return now;
    },
  },
  queries: { fired: ({ fired }) => fired, pop: ({ seats }) => seats.pop() },
  onTimer({ fired }, key, { after, now }) {
    fired.push([key, now]);
    if (key === 'hourly') after(key, HOUR);
  },
});

const MISTAKES = [
  ['commands', 'draw', /not deterministic/],
  [
    'commands',
    'hold',
    /^command hold changed the state and then threw the Rejection TAKEN at entry \d+ \('hold', 7\)/,
  ],
  ['commands', 'crash', /^command crash changed the state and then threw an exception \(.*a bug\)/],
  ['queries', 'pop', /^query pop changed the state/],
] as const;

for (const [kind, name, message] of MISTAKES) {
  test.serial(`close() reports the mistake in ${name}, although it is the last call`, async (t) => {
    const cluster = await testCluster({ size: 1, machine: seats, settings });
    const node = await cluster.leader();
    await node.commands.hold(7, PATIENT);
    await Promise.allSettled(Array.from({ length: 300 }, () => node.commands.hold(-1, PATIENT)));
    const calls: Record<string, (input: never, options: object) => Promise<unknown>> = node[kind];
    await calls[name]?.(7 as never, PATIENT).catch(() => {});
    await t.throwsAsync(cluster.close(), { message });
  });
}

test.serial(
  'advance fires each timer when it is due, also across a change of leader',
  async (t) => {
    await using cluster = await testCluster({ machine: seats, settings });
    const { commands, queries } = cluster.client.machine<typeof seats>('seats');
    await t.throwsAsync(commands.hold(-1, PATIENT), { code: 'NO_SEAT' });
    const start = await commands.remind({ keys: ['once', 'hourly'], ms: HOUR }, PATIENT);
    await cluster.advance(HOUR - 120_000);
    t.deepEqual(await queries.fired(undefined, PATIENT), []);
    await cluster.stop((await cluster.leader()).id);
    await Promise.all([cluster.advance(HOUR), cluster.advance(HOUR + 120_000)]);
    const fired = await queries.fired(undefined, PATIENT);
    t.deepEqual(
      fired.map(([key, now]) => `${key} ${Math.floor((now - start) / HOUR)}`).slice(0, 3),
      ['hourly 1', 'once 1', 'hourly 2'],
    );
    await commands.remind({ keys: ['exact'], ms: 60_000 }, PATIENT);
    await cluster.advance(60_000);
    t.true((await queries.fired(undefined, PATIENT)).some(([key]) => key === 'exact'));
    await t.throwsAsync(cluster.advance(-1), { instanceOf: RangeError });
  },
);

test.serial('timers that are due together all fire, in order', async (t) => {
  await using cluster = await testCluster({ size: 1, machine: seats, settings });
  const node = await cluster.leader();
  const keys = Array.from({ length: 20_000 }, (_, i) => `${100_000 + i}`);
  await node.commands.remind({ keys, ms: 1 }, PATIENT);
  let fired: [string, number][] = [];
  await eventually(async () => {
    fired = await node.queries.fired(undefined, PATIENT);
    return fired.length >= keys.length;
  });
  t.deepEqual(fired.map(([key]) => key).join(), keys.join());
});

test.serial('advance expires the TTLs of the database', async (t) => {
  await using cluster = await testCluster({ size: 1, settings });
  await cluster.client.put('a', 1, { ttlMs: HOUR, ...PATIENT });
  await cluster.advance(HOUR / 2);
  t.true((await cluster.client.get('a', PATIENT)).found);
  await cluster.advance(HOUR / 2);
  t.false((await cluster.client.get('a', PATIENT)).found);
  await cluster.client.put('b', 1, PATIENT);
});

test.serial('the nodes of a database and of a machine use RAFTMQ_SECRET', async (t) => {
  process.env['RAFTMQ_SECRET'] = generateSecret();
  t.teardown(() => void delete process.env['RAFTMQ_SECRET']);
  for (const start of [
    () => testCluster({ size: 1 }),
    () => testCluster({ size: 1, machine: seats }),
  ]) {
    await using cluster = await start();
    await t.notThrowsAsync(cluster.client.status(PATIENT));
    await using outsider = connect({ endpoints: cluster.endpoints, secret: 'none' });
    await t.throwsAsync(outsider.status(PATIENT), { code: 'UNAUTHORIZED' });
  }
});
