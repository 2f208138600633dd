import test from 'ava';
import { openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { revisionAfterRestore } from '../../../lib/raft/restore.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { apply, createMemoryStateMachine, LIMITS, put, read } from './state-machine-fixture.ts';

const [FIRST, SECOND] = [2 ** 44, 2 ** 45];

function skipTo(machine: StateMachine, rev: number): void {
  const payload = Buffer.alloc(6);
  payload.writeUIntLE(rev, 0, 6);
  machine.apply([makeEntry(machine.applied + 1, 1, 'noop', payload)]);
}

/** Returns a reopened database with two writes before, between and after two restores. */
function createRestoredTwice(revs: number): StateMachine {
  const limits = { ...LIMITS, history: { ...LIMITS.history, revs } };
  const machine = createMemoryStateMachine(limits);
  for (const rev of [0, FIRST, SECOND]) {
    skipTo(machine, rev);
    apply(machine, put(`at/${rev}`, 1), put('last', rev));
  }
  return openKvStateMachine(machine.context.tables, limits);
}

function readRevisions(machine: StateMachine, since: number): readonly number[] {
  const changes = read(machine, { op: 'changes', since })['changes'] as { rev: number }[];
  return changes.map(({ rev }) => rev);
}

test('changes continues across restores from every revision that the database has had', (t) => {
  const machine = createRestoredTwice(6);
  const all = [1, 2, FIRST + 1, FIRST + 2, SECOND + 1, SECOND + 2];
  for (const since of [0, FIRST, SECOND, ...all]) {
    t.deepEqual(
      readRevisions(machine, since),
      all.filter((rev) => rev > since),
    );
  }
  t.like(read(machine, { op: 'get', key: 'last' }), { created: 2, rev: SECOND + 2 });
});

test('changes rejects a revision that a restore has skipped', (t) => {
  const machine = createRestoredTwice(6);
  for (const [since, oldest] of [
    [3, FIRST],
    [FIRST - 1, FIRST],
    [FIRST + 3, SECOND],
  ]) {
    t.like(read(machine, { op: 'changes', since }), { code: 'COMPACTED', oldest });
  }
});

test('skipped revisions do not count toward the retention of the history', (t) => {
  for (const revs of [0, 1, 2, 3, 4, 5]) {
    const machine = createRestoredTwice(revs);
    const { oldest } = read(machine, { op: 'changes', since: 0 });
    t.is(readRevisions(machine, Number(oldest)).length, revs);
  }
});

test('a wrong clock at a restore neither lowers the revision nor exhausts it', (t) => {
  const machine = createRestoredTwice(6);
  skipTo(machine, revisionAfterRestore(0));
  t.is(machine.rev, SECOND + 2);
  skipTo(machine, revisionAfterRestore(Date.UTC(9999, 0)));
  t.is(2 ** 48 - machine.rev, 2 ** 44);
  t.deepEqual(readRevisions(machine, SECOND + 2), []);
});
