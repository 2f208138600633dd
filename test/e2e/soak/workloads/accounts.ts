import assert from 'node:assert/strict';
import type { TxnOp } from '../../../../lib/client/client.ts';
import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const PREFIX = 'accounts/';
const ACCOUNTS: readonly string[] = Array.from({ length: 10 }, (_, i) => `${PREFIX}${i}`);
const INTERVAL_MS = 500;

function verifyTotal(source: string, balances: readonly unknown[]): void {
  const total = balances.reduce((sum: number, balance) => sum + Number(balance), 0);
  if (total === 0 && balances.length === ACCOUNTS.length) return;
  assert.fail(`${source} shows part of a transaction: the balances ${balances} add up to ${total}`);
}

/** Transfers amounts between accounts in transactions. Reads and a mirror must see a total of 0. */
export const start: Workload = async ({ kv: { cluster, requests }, load, report }, random) => {
  const { client } = cluster;
  await settleAll(ACCOUNTS.map((key) => retryUntilDone(() => client.increment(key, 0))));
  const mirror = await cluster.nodes.client().mirror<number>(PREFIX);
  void report.attempt('mirror', async () => {
    for await (const rev of mirror.updates())
      verifyTotal(`the mirror at rev ${rev}`, [...mirror.values()]);
    assert.fail(`the mirror stopped: ${mirror.signal.reason}`);
  });

  async function transfer(): Promise<void> {
    const { entries, at } = await requests.read(() => client.prefix(PREFIX));
    verifyTotal(
      `a range at rev ${at}`,
      entries.map(({ value }) => value),
    );
    const from = random.pick(entries);
    const to = random.pick(ACCOUNTS.filter((key) => key !== from.key));
    const amount = random.integer(1, 100);
    const then: readonly TxnOp[] = [
      { op: 'put', key: from.key, value: Number(from.value) - amount },
      { op: 'increment', key: to, by: amount },
    ];
    await requests.write(() =>
      client.txn({ if: [{ key: from.key, expect: { rev: from.rev } }], then }),
    );
  }

  // Two transfers race, so that some conditions fail.
  load.every('transactions', INTERVAL_MS, () => settleAll([transfer(), transfer()]));
  return async () => {
    const { entries } = await retryUntilDone(() => client.prefix(PREFIX));
    const rev = Math.max(...entries.map((entry) => entry.rev));
    await until(
      `the mirror to reach rev ${rev}`,
      async () => mirror.rev,
      (reached) => reached >= rev,
    );
    assert.deepEqual(new Map(mirror), new Map(entries.map(({ key, value }) => [key, value])));
  };
};
