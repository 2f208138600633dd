/** Checks of the rows of queues, for what no reply shows. */
import assert from 'node:assert/strict';
import { ROW_KINDS } from '../../../../lib/kv/queues/tables/rows.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import type { AnyReply, QueueDriver } from './queue-driver.ts';
import { countQueues } from './quota/recount.ts';

/** The kinds of rows that do not belong to a job. */
const LASTING_KINDS = [
  'counters',
  'queue',
  'deadLetterQueue',
  'worker',
  'once',
  'onceExpiry',
  'gate',
  'pausedGroup',
  'gateDeadline',
];

/** @throws {AssertionError} if the total of the queues that counts against the quota is not that of the rows. */
export function checkStoredTotal(machine: KvStateMachine): void {
  assert.equal(machine.accounting.queueBytes, countQueues(machine), 'the stored total is wrong');
}

/** @throws {AssertionError} if the counts or the listings of a group differ from the listings of its queue. */
export function checkGroupCounts(driver: QueueDriver, queue: string): void {
  const list = (args: object): AnyReply[] => {
    const jobs: AnyReply[] = [];
    for (let after: unknown; after !== null;) {
      const page = driver.run('jobs', { queue, limit: 1000, after, ...args });
      jobs.push(...page.jobs);
      after = page.next;
    }
    return jobs;
  };
  const idsOf = (jobs: readonly AnyReply[] = []): number[] => jobs.map(({ id }) => id).sort();
  const { groups } = driver.run('groups', { queue, limit: 1000 });
  for (const state of ['ready', 'delayed', 'running', 'dead']) {
    const byGroup = Map.groupBy(list({ state }), ({ group }) => group);
    byGroup.delete(undefined);
    for (const group of new Set([...byGroup.keys(), ...groups.map((it: AnyReply) => it.group)])) {
      const ids = idsOf(byGroup.get(group));
      assert.deepEqual(idsOf(list({ state, group })), ids, `the ${state} jobs of ${group} differ`);
      const count = driver.run('info', { queue, group })[state];
      assert.equal(count, ids.length, `${group} counts ${count} of ${ids.length} ${state} jobs`);
    }
  }
}

/** @throws {AssertionError} if a row of a job, a key or a group has outlived the last job. */
export function checkNoJobRows({ context }: KvStateMachine): void {
  const used = new Set(
    [...context.database.queues.index.rows(null, null)].map(({ key }) => key[0]),
  );
  const kinds = Object.entries(ROW_KINDS).flatMap(([kind, byte]) => (used.has(byte) ? kind : []));
  const left = kinds.filter((kind) => !LASTING_KINDS.includes(kind));
  assert.deepEqual(left, [], `rows remain although the queues are empty: ${left}`);
}
