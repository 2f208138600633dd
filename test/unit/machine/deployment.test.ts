import test from 'ava';
import { MachineAdapter } from '../../../lib/machine/adapter.ts';
import { checkDefinition } from '../../../lib/machine/definition.ts';
import { type StateReport, TRUST } from '../../../lib/machine/reports.ts';
import { judgeState } from '../../../lib/machine/start-check.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { apply } from '../kv/state-machine-fixture.ts';

// biome-ignore lint/suspicious/noExplicitAny: an upgrade changes the type of the state
type Upgrade = (state: any) => unknown;

function previewWith(upgrade: Upgrade) {
  const create = (definition: object) =>
    new MachineAdapter(checkDefinition({ name: 'm', commands: { run() {} }, ...definition }), {
      logger: SILENT,
      sessionsMax: 1,
      commonVersion: () => 2,
    });
  const old = create({
    initial: () => ({ total: 5, inner: { total: 6, tags: new Set() }, tags: new Set() }),
  });
  const adapter = create({ version: 2, upgrade, initial: () => ({ total: 0, tags: new Set() }) });
  apply(adapter, { op: 'machine.enable', machine: 'm', version: 1, ...old.initialArguments });
  return adapter.trial.preview();
}

test('a trial rejects a result that an arrow function has returned by accident', async (t) => {
  const accidents: readonly Upgrade[] = [
    (state) => (state.fees = 0),
    (state) => (state.note = ''),
    (state) => delete state.inner,
    (state) => (state.fees = {}),
    (state) => (state.list = []),
    (state) => state.tags.add('new'),
    (state) => (state.inner.deep = { total: 1 }),
  ];
  for (const upgrade of accidents)
    await t.throwsAsync(previewWith(upgrade), { message: /in braces/ }, `${upgrade}`);
});

test('a trial accepts a state that is changed in place, rebuilt or unwrapped', async (t) => {
  const upgrades: readonly Upgrade[] = [
    () => {},
    (state) => state,
    ({ total }) => ({ total }),
    ({ inner }) => inner,
  ];
  const copies = await Promise.all(upgrades.map(previewWith));
  t.deepEqual(
    copies.map((copy) => (copy?.state as { total: number } | undefined)?.total),
    [5, 5, 5, 6],
  );
});

test('a starting node yields only to the nodes whose state is the most trusted', (t) => {
  const report = (text: string): StateReport => {
    const [trust, sum] = text.split(' ') as [keyof typeof TRUST, string];
    return { trust: TRUST[trust], digested: 7, barriers: [{ index: 7, sum: Number(sum) }] };
  };
  const cases: readonly (readonly [
    own: string,
    peers: (string | null)[],
    contradicting: number[],
    isFinal: boolean,
    differedBefore?: number[],
  ])[] = [
    ['recomputed 1', ['serving 2', 'serving 2'], [0, 1], true],
    ['recomputed 1', ['serving 2', 'serving 1', null], [], true],
    ['recomputed 1', ['recomputed 1', 'stored 2'], [1], true],
    ['recomputed 1', ['recomputed 1', 'recomputed 2'], [], true],
    ['recomputed 2', ['recomputed 1', 'recomputed 1'], [0, 1], true],
    ['recomputed 1', ['recomputed 1', null], [], false],
    ['stored 1', ['recomputed 2', 'stored 2'], [], true],
    ['stored 1', ['serving 2', 'stored 1'], [], true],
    ['recomputed 1', ['serving 2', 'stored 1'], [], true],
    ['stored 1', ['serving 2', null], [0], false],
    ['recomputed 1', ['serving 2', 'recomputed 1'], [0], true],
    ['recomputed 1', ['serving 2', 'recomputed 1'], [], true, [0]],
    ['stored 2', ['serving 1', 'serving 1'], [0, 1], true, [0, 1]],
  ];
  for (const [own, peers, contradicting, isFinal, differedBefore] of cases) {
    const reports = new Map(peers.map((peer, id) => [id, peer === null ? null : report(peer)]));
    t.deepEqual(
      judgeState(7, report(own), reports, differedBefore),
      { contradicting, isFinal },
      `${own}: ${peers}`,
    );
  }
});
