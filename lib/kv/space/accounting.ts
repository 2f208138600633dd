import type { EntryId } from '../../raft/types.ts';
import type { DatabaseFork, SpaceAccounting } from '../../storage/space/managed-storage.ts';
import type { KvDatabase } from '../apply/expiry.ts';
import type { Tables } from '../engine/store.ts';
import { KvFork } from './fork.ts';

/** The part of `KvContext` that accounting uses. */
type Context = {
  readonly tables: Tables;
  readonly database: KvDatabase;
  readonly applied: EntryId;
};

/**
 * Measures what the database holds, and what a write would add. The size of the keys is the one
 * part that it does not keep, because counting it slows down every put (`CountedTable`).
 */
export class KvAccounting implements SpaceAccounting {
  readonly context: Context;

  constructor(context: Context) {
    this.context = context;
  }

  get hasKeys(): boolean {
    const [first] = this.context.database.state.values.keys(null, null);
    return first !== undefined;
  }

  get queueBytes(): number {
    return this.context.database.queues.catalog.totals.storedBytes;
  }

  get replyBytes(): number {
    return this.context.database.sessions.storedBytes;
  }

  fork(): DatabaseFork {
    const { tables, database, applied } = this.context;
    return new KvFork(tables, database, applied.index);
  }

  /**
   * Counts the sizes that are kept only in memory, and yields between steps. A quota needs this once,
   * after the database is opened and before it applies an entry.
   */
  *count(): Iterable<undefined> {
    const { queues, sessions } = this.context.database;
    yield* queues.count();
    yield* sessions.countReplies();
  }
}
