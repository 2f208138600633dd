import assert from 'node:assert/strict';
import { readU48BE } from '../../../../lib/kv/engine/u48.ts';
import { UNSTORED_FIELDS } from '../../../../lib/kv/queues/queue.ts';
import { KvStateMachine, openKvStateMachine } from '../../../../lib/kv/state-machine.ts';
import type { Entry } from '../../../../lib/raft/log/entry.ts';
import type { Applied } from '../../../../lib/storage/state-machine.ts';
import { createMemoryStateMachine } from './kv-driver.ts';

/**
 * A database that compares its state in memory with its stored rows after each entry. A restart
 * rarely reveals a change that was not stored, because the next change of the same row stores both.
 */
export class CheckedKvStateMachine extends KvStateMachine {
  constructor() {
    super(createMemoryStateMachine().context);
  }

  /** @throws {AssertionError} if a node that restarted after one of the entries would differ. */
  override apply(entries: readonly Entry[]): readonly Applied[] {
    return entries.flatMap((entry) => {
      const results = super.apply([entry]);
      const stored = describeState(openKvStateMachine(this.context.tables, this.context.limits));
      try {
        assert.deepEqual(stored, describeState(this));
      } catch (error) {
        (error as Error).message =
          `the stored rows differ from memory after entry ${entry.index}: ${(error as Error).message}`;
        throw error;
      }
      return results;
    });
  }
}

/** Returns the replicated state that a database keeps in memory. */
export function describeState(machine: KvStateMachine): object {
  const { applied, database } = machine.context;
  const { state, queues, deadlines, digests, now, clusterId, appliedVersion } = database;
  const { rev, version4Rev, changeLog, leases, keyDeadlines } = state;
  const { catalog } = queues;
  return {
    meta: { applied, rev, now, clusterId, appliedVersion, version4Rev },
    // A cluster compares digests only once it has an ID.
    digests: clusterId === 0 ? null : digests.persistentState(),
    changeLog: { bytes: changeLog.bytes, gaps: changeLog.gaps },
    counts: { ...machine.sizes, leasedKeys: leases.keyCount, ttlKeys: keyDeadlines.count },
    nextDeadline: deadlines.next,
    sessions: describeSessions(machine),
    counters: catalog.counters,
    queues: catalog
      .list('', Infinity)
      .map((queue) => ({ ...queue, ...UNSTORED_FIELDS, deadLetterQueue: queue.deadLetterQueue })),
  };
}

function describeSessions({ context }: KvStateMachine): readonly object[] {
  const { sessions } = context.database;
  return [...sessions.rows()].map(({ key }) => {
    const session = sessions.find(readU48BE(key, 0));
    assert.ok(session);
    // `find` has set the flag, which would make the next entry store the session in any case.
    session.isDirty = false;
    const { floor, newest, items } = session.replies;
    return { ...session, replies: { floor, newest, items: Buffer.from(items) } };
  });
}
