/** Checks of the rows of queues, for what no reply shows. */
import assert from 'node:assert/strict';
import { ROW_KINDS } from '../../../../lib/kv/queues/tables/rows.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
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

/** @throws {AssertionError} if a row of a job, a key or a group has outlived the last job. */
export function checkNoJobRows({ context }: KvStateMachine): void {
  const used = new Set(
    [...context.database.queues.index.rows(null, null)].map(({ key }) => key[0]),
  );
  const kinds = Object.entries(ROW_KINDS).flatMap(([kind, byte]) => (used.has(byte) ? kind : []));
  const left = kinds.filter((kind) => !LASTING_KINDS.includes(kind));
  assert.deepEqual(left, [], `rows remain although the queues are empty: ${left}`);
}
