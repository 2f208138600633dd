import test from 'ava';
import { filter, firstValueFrom, type Observable } from 'rxjs';
import { testCluster } from '../../../lib/testing/index.ts';
import {
  defineMachine,
  type Leadership,
  Rejection,
  type Replica,
  replicate,
} from '../../../streams/index.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { bank } from '../../unit/machine/bank.ts';

const until = <T>(source$: Observable<T>, isDone: (value: T) => boolean) =>
  firstValueFrom(source$.pipe(filter(isDone)));
const settings = {
  'snapshot.everyEntries': 50,
  'snapshot.keepEntries': 0,
  'raft.election': [150, 300],
};
const PATIENT = { timeoutMs: 60_000 };

test('commands take effect once across a leader change, a snapshot and a restart', async (t) => {
  await using cluster = await testCluster({ machine: bank, settings });
  // A busy host may cause an election at any time, so the work itself names the leader.
  const { leader, term, signal } = await new Promise<Leadership & { leader: Replica<typeof bank> }>(
    (resolve) => {
      for (const node of cluster.nodes) node.whileLeader((it) => resolve({ ...it, leader: node }));
    },
  );
  const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
  await follower.commands.remind({ key: 'rent', ms: 1 }, PATIENT);
  const deposit = () => follower.commands.book({ name: 'ada', amount: 1 }, PATIENT);
  const before = Array.from({ length: 100 }, deposit);
  await cluster.stop(leader.id);
  t.true(signal.aborted);
  const results = await Promise.all([...before, ...Array.from({ length: 100 }, deposit)]);
  t.is(new Set(results.map(({ balance }) => balance)).size, 200);
  const restarted = await cluster.start(leader.id);
  await until(
    restarted.select(({ accounts }) => accounts.get('ada')),
    (ada) => ada?.balance === 200,
  );
  t.deepEqual(
    await until(
      restarted.select(({ fired }) => fired),
      (fired) => fired.length > 0,
    ),
    ['rent'],
  );
  const remote = cluster.client.machine<typeof bank>('bank');
  t.is(await remote.queries.balance('ada', PATIENT), 200);
  await t.throwsAsync(remote.commands.book({ name: 'bob', amount: -1 }), {
    instanceOf: Rejection,
    code: 'NO_FUNDS',
  });
  await restarted.leave();
  t.is((await until(follower.members$, (members) => members.length < 3)).length, 2);
  t.true(term > 0);
});

test.serial('a test cluster fails on close if a handler is not deterministic', async (t) => {
  const { printed } = captureOutput(t, /a handler is not deterministic/);
  const machine = defineMachine({
    name: 'dice',
    initial: () => [0],
    commands: { roll: (state) => void state.push(Math.random()) },
  });
  const cluster = await testCluster({ size: 2, machine });
  await cluster.nodes[0]?.commands.roll(undefined, PATIENT);
  await Promise.all(
    cluster.nodes.map((node) =>
      until(
        node.select(({ length }) => length),
        (length) => length === 2,
      ),
    ),
  );
  await t.throwsAsync(cluster.close(), { message: /not deterministic/ });
  t.regex(String(printed[0]), /^raftmq node \d error: /);
});

test('a test cluster without a machine runs the database', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  t.like(await cluster.client.increment('n'), { value: 1 });
  await t.throwsAsync(cluster.client.machine<typeof bank>('bank').commands.draw(), {
    code: 'UNKNOWN_OP',
  });
});

test('replicate explains invalid options', async (t) => {
  const cases = [
    [{ id: 1, members: { 1: 'localhost' } }, /"localhost" is not an address/],
    [{ id: 4, members: { 1: 'localhost:1' } }, /no address for node 4/],
    [{ id: Number.NaN, members: {} }, /id must be an integer/],
    [{ id: 1, listen: 'localhost:1' }, /either members/],
    [{ id: 1, member: {} }, /option member is unknown/],
    [{ id: '1', members: {} }, /id must be an integer of at least 1, but it is "1"/],
    [{ id: 1, members: { 1: 'a:1', two: 'a:4' } }, /keys of members must be node IDs/],
    [{ id: 1, members: null }, /either members/],
    [{ id: 1, listen: 'a:1', join: [7] }, /join\[0\]: 7 is not an address/],
    [{ id: 1, http: 7400 }, /http must be a string/],
    [{ id: 1, logger: () => {} }, /logger must be an object with the functions/],
    [{ id: 1, signal: new AbortController() }, /signal must be an AbortSignal/],
    [{ id: 1, settings: 'fast' }, /settings must be an object/],
  ] as const;
  for (const [options, message] of cases) {
    await t.throwsAsync(replicate(bank, { data: 'unused', ...options } as never), { message });
  }
});
