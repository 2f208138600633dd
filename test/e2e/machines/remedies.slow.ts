/** Follows the remedies of docs/state-machines.md and of the error messages, word for word. */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Status } from '../../../lib/client/client.ts';
import { raftmq } from '../../integration/cli/process.ts';
import { PATIENT } from '../../integration/machine/embedding.ts';
import { runLength } from '../../support/run-length.ts';
import { until } from '../../support/wait.ts';
import { BankCluster, bankOf } from './bank-cluster.ts';

const DIFFERS = /differs from that of node .* run the previous code on every node/;

function deleteAsAdvised(message: string): void {
  rmSync(/delete (\/\S+)/.exec(message)?.[1] ?? '', { recursive: true });
}

async function untilAllReport(
  cluster: BankCluster,
  what: string,
  check: (status: Status) => boolean,
): Promise<void> {
  for (const client of cluster.ids.map((id) => cluster.connect([id])))
    await until(what, () => client.status(), check);
}

const POSITIONS = [...['first', 'in between', 'last'].entries()];

for (const [position, when] of runLength(POSITIONS.slice(1, 2), POSITIONS)) {
  test.serial(
    `each remedy keeps the data under traffic, with the leader restarted ${when}`,
    async (t) => {
      const cluster = await BankCluster.plan(t);
      await cluster.startAll('typo');
      const client = cluster.connect();
      const stopTraffic = cluster.startTraffic(client);
      const deploy = async (
        code: string,
        afterEach?: (id: number, count: number) => Promise<unknown>,
      ) => {
        for (const [i, id] of (await cluster.orderWithLeaderAt(position, client)).entries()) {
          t.is(await cluster.restart(id, code), 'ready', `${code} on node ${id}`);
          await afterEach?.(id, i + 1);
        }
      };
      const untilUpgradeFails = (id: number, pattern: RegExp) => {
        const own = cluster.connect([id]);
        const read = () => own.transfer(id).then(() => own.status());
        return until('the trial', read, ({ machine }) => pattern.test(machine?.upgradeError ?? ''));
      };

      await deploy('first', () =>
        t.throwsAsync(bankOf(client).commands.refund(undefined, PATIENT), { code: 'TOO_LATE' }),
      );

      const [id = 0] = await cluster.orderWithLeaderAt(position, client);
      t.regex(await cluster.restart(id, 'unversioned'), DIFFERS);
      t.is(await cluster.start(id, 'first'), 'ready');

      await deploy('throws');
      await untilUpgradeFails(1, /JSON/);
      await deploy('first');

      await deploy('careless');
      // Each corrected node leads while others still have the faulty code, and says which.
      await deploy(
        'corrected',
        async (node, count) =>
          count < 3 && (await untilUpgradeFails(node, /^on node \d: upgrade returned 0/)),
      );
      await untilAllReport(
        cluster,
        'version 2 without an alarm',
        (it) => it.machine?.enabled === 2 && it.differing?.length === 0,
      );

      const booked = await stopTraffic();
      for (const { balance, fees, ...state } of await cluster.readStates())
        t.deepEqual([state.booked, balance + Number(fees)], [booked, 10 * booked]);
    },
  );
}

test.serial(
  'nodes that missed entries refuse changed code, and recover with the previous one',
  async (t) => {
    const cluster = await BankCluster.plan(t);
    await cluster.startAll('first');
    const { commands } = bankOf(cluster.connect());
    await cluster.stop(1);
    await commands.book(undefined, PATIENT);
    await Promise.all([cluster.stop(2), cluster.stop(3)]);
    const [behind] = await Promise.all(cluster.ids.map((id) => cluster.start(id, 'unversioned')));
    t.regex(behind ?? '', DIFFERS);
    await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
    await cluster.startAll('first');
    t.deepEqual(
      (await cluster.readStates()).map(({ balance }) => balance),
      [10, 10, 10],
    );
  },
);

test.serial('states that have diverged stay available, and a restore ends the alarm', async (t) => {
  const cluster = await BankCluster.plan(t);
  await cluster.startAll('random');
  await bankOf(cluster.connect()).commands.book(undefined, PATIENT);
  await untilAllReport(cluster, 'the alarm', ({ differing = [] }) => differing.length > 0);
  const message = await cluster.restart(3, 'first');
  t.regex(message, DIFFERS);
  deleteAsAdvised(message);
  t.is(await cluster.start(3, 'first'), 'ready');
  const [, trusted] = await cluster.readStates();

  const { data, settings } = cluster.options;
  const [backup, config] = [join(data, 'bank.backup'), join(data, 'restore.json')];
  t.is(
    (await raftmq(t, 'backup', '--out', backup, '--endpoints', cluster.endpointOf(2)).finish())
      .code,
    0,
  );
  const nodes = cluster.ids.map((id) => {
    const [peer, client, events] = [0, 1, 2].map((offset) => cluster.endpointOf(id, offset));
    return { id, peer, client, events };
  });
  cluster.options = { data: join(data, 'bank-2'), settings: { ...settings, cluster: 'bank-2' } };
  writeFileSync(config, JSON.stringify({ cluster: 'bank-2', data: cluster.options.data, nodes }));
  t.is((await raftmq(t, 'restore', '--in', backup, '--config', config).finish()).code, 0);
  await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
  await cluster.startAll('first');
  t.deepEqual(await cluster.readStates(), [trusted, trusted, trusted]);
  await sleep(500);
  await untilAllReport(cluster, 'no alarm', ({ differing }) => differing?.length === 0);
});

test.serial(
  'after an edit in development, the one step in the message starts the node',
  async (t) => {
    const cluster = await BankCluster.plan(t, 1);
    for (const [before, after] of [
      ['typo', 'first'],
      ['first', 'renamed'],
      ['corrected', 'first'],
    ] as const) {
      t.is(await cluster.start(1, before), 'ready');
      const client = cluster.connect();
      await until(
        'the version',
        () => client.status(),
        ({ machine }) => machine?.enabled === machine?.version,
      );
      await t.throwsAsync(bankOf(client).commands.refund(undefined, PATIENT), { code: 'TOO_LATE' });
      await client.close();
      // A file watcher ends a program that has no signal handler in this way.
      await cluster.stop(1, 'SIGKILL');
      deleteAsAdvised(await cluster.start(1, after));
      t.is(await cluster.start(1, after), 'ready', `from ${before} to ${after}`);
      await cluster.stop(1, 'SIGKILL');
    }
  },
);
