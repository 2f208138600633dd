import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Change, Client } from '../../../../lib/client/client.ts';
import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { Sequence } from '../checks/sequence.ts';
import type { Workload } from '../context.ts';
import { isOutage } from '../load.ts';
import type { Report } from '../report.ts';

const COUNTER = 'watched/counter';
const INTERVAL_MS = 300;

/** Follows the keys under `prefix` until the process exits. `count` numbers their changes. */
async function follow(
  report: Report,
  client: Client,
  prefix: string,
  count: (change: Change<number>) => number,
): Promise<Sequence> {
  const sequence = new Sequence(0);
  const open = async (): Promise<AsyncIterable<Change<number>>> => {
    const { at, value = 0 } = await retryUntilDone(() => client.get<number>(COUNTER));
    sequence.last = count({ key: COUNTER, rev: at, value });
    return client.watch<number>({ prefix, since: at });
  };
  const consume = async (changes: AsyncIterable<Change<number>>): Promise<never> => {
    for await (const change of changes) {
      const problem = sequence.next(count(change));
      if (problem)
        report.fail('watches', `the watch of "${prefix}" ${problem}, at rev ${change.rev}`);
    }
    assert.fail(`the watch of "${prefix}" ended`);
  };
  const first = await open();
  void (async () => {
    await report.attempt('watches', () => consume(first));
    for (;;) {
      await sleep(1000);
      await report.attempt('watches', async () => consume(await open()));
    }
  })();
  return sequence;
}

/**
 * Checks that watches are complete. A watch of all keys must deliver every revision, and a watch of a
 * counter every value. The counter also shows that each increment takes effect once.
 */
export const start: Workload = async ({ kv: { cluster, requests }, load, report }) => {
  const { client, nodes } = cluster;
  const revs = await follow(report, nodes.client(), '', ({ rev }) => rev);
  const values = await follow(report, nodes.client(), COUNTER, ({ value }) => Number(value));
  let [acknowledged, unknown] = [0, 0];
  load.every('counter', INTERVAL_MS, async () => {
    const { value } = await requests
      .write(() => client.increment(COUNTER))
      .catch((error) => {
        if (!isOutage(error) || error.outcome === 'unknown') unknown += 1;
        throw error;
      });
    const [low, high] = [acknowledged + 1, acknowledged + 1 + unknown];
    [acknowledged, unknown] = [value, load.toleratesOutages ? Math.max(0, high - value) : 0];
    assert.ok(
      value >= low && value <= high,
      `an increment returned ${value} instead of ${low} to ${high}`,
    );
  });
  return async () => {
    const { at, value = 0 } = await retryUntilDone(() => client.get<number>(COUNTER));
    await until(
      `the watch of all keys to reach rev ${at}`,
      async () => revs.last,
      (rev) => rev >= at,
    );
    await until(
      `the watch of the counter to reach ${value}`,
      async () => values.last,
      (last) => last >= value,
    );
  };
};
