import { rmSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { filter, firstValueFrom } from 'rxjs';
import {
  type EmbeddedNode,
  IdentityError,
  type Replica,
  type ReplicateOptions,
  replicate,
  startNode,
} from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { eventually, until } from '../../support/wait.ts';
import { bank } from '../../unit/machine/bank.ts';

const DEPOSIT = { name: 'ada', amount: 1 };

/** Each kind of node can add one to a counter, and return the result. */
const KINDS = {
  startNode: {
    start: startNode,
    add: async ({ client }: EmbeddedNode) => (await client.increment('n', 1, PATIENT)).value,
  },
  replicate: {
    start: (options: ReplicateOptions) => replicate(bank, options),
    add: async (node: EmbeddedNode) =>
      (await (node as Replica<typeof bank>).commands.book(DEPOSIT, PATIENT)).balance,
  },
};

async function prepare(t: ExecutionContext, start: (typeof KINDS)['startNode']['start']) {
  const plan = await planCluster(t, 3);
  const run = async (id: number): Promise<EmbeddedNode> => {
    const node = await start({ ...plan.options(id), autoJoin: true });
    t.teardown(() => node.stop().catch(() => {}));
    return node;
  };
  return { ...plan, run };
}

const untilThreeVoters = ({ client }: EmbeddedNode) =>
  until(
    'three voters',
    () => client.members(),
    ({ members }) => members.filter(({ role }) => role === 'voter').length === 3,
  );

for (const [name, { start, add }] of Object.entries(KINDS)) {
  for (const order of [
    [1, 2, 3],
    [3, 2, 1],
  ]) {
    test.serial(
      `${name}: one node grows to three with its data, in the order ${order}`,
      async (t) => {
        const { common, members, run } = await prepare(t, start);
        const alone = await start(common);
        t.is(await add(alone), 1);
        await alone.stop();
        const nodes: EmbeddedNode[] = [];
        for (const id of order) nodes[id - 1] = await run(id);
        await Promise.all(nodes.map((node) => node.ready));
        const [first, second] = nodes as [EmbeddedNode, EmbeddedNode];
        const { members: listed } = await untilThreeVoters(second);
        t.deepEqual(
          listed.map(({ peer }) => peer).sort(),
          Object.values(members)
            .map((address) => `tcp://${address}`)
            .sort(),
        );
        await first.stop();
        t.is(await add(second), 2);
      },
    );
  }

  test.serial(`${name}: a replica with a lost volume returns after one removal`, async (t) => {
    const { common, run, find } = await prepare(t, start);
    const third = await run(3);
    t.deepEqual((await eventually(() => find('bootstrap.waiting') ?? false))['nodes'], [1, 2]);
    const [first, second] = await Promise.all([run(1), run(2), third.ready]);
    t.is(await add(third), 1);
    await until(
      'the incarnations',
      () => first.client.members(),
      ({ members }) => members.every(({ incarnation }) => incarnation !== null),
    );
    await third.stop();
    rmSync(join(common.data, '3'), { recursive: true });
    await t.throwsAsync(
      run(3).then(({ closed }) => closed),
      {
        instanceOf: IdentityError,
        message: /remove the member \(raftmq remove 3\)/,
      },
    );
    await second.client.removeMember(3, PATIENT);
    const returned = await run(3);
    await untilThreeVoters(returned);
    t.is(await add(returned), 2);
    await returned.leave();
    await t.throwsAsync(run(3), { code: 'REMOVED' });
    await Promise.all([first.stop(), second.stop()]);
    await t.throwsAsync(start(common), { message: /holds the nodes 1, 2; pass id/ });
  });
}

test.serial(
  'the Observables of a replica continue after it has started again to join',
  async (t) => {
    const { common, options, run } = await prepare(t, KINDS.replicate.start);
    const alone = await replicate(bank, common);
    await alone.commands.book(DEPOSIT, PATIENT);
    await alone.stop();
    await using waiting = await replicate(bank, { ...options(2), autoJoin: true });
    const pair = firstValueFrom(waiting.members$.pipe(filter(({ length }) => length === 2)));
    const balance = firstValueFrom(waiting.select(({ accounts }) => accounts.get('ada')?.balance));
    await run(1);
    t.is(await balance, 1);
    t.deepEqual(
      (await pair).map(({ id }) => id),
      [1, 2],
    );
  },
);
