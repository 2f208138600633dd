/** Measures the database and its writes for the quota and the disk limits. growth.ts classifies the writes. */

import type { Request } from '../../protocol/client/request.ts';
import type { EntryId, Index } from '../../raft/types.ts';
import type {
  DatabaseFork,
  SpaceAccounting,
  WriteCost,
} from '../../storage/space/managed-storage.ts';
import { applyAhead, applyDecoded } from '../apply/apply.ts';
import type { KvDatabase } from '../database/database.ts';
import { ScratchTable, ScratchTables } from '../engine/scratch-tables.ts';
import type { Tables } from '../engine/store.ts';
import { ChangeLog } from '../keys/change-log.ts';
import { KEY_METADATA_BYTES, KeyTable } from '../keys/key-table.ts';
import { LeaseTable } from '../keys/leases.ts';
import { KvState } from '../keys/state.ts';
import { QueueStore } from '../queues/store.ts';
import { CatalogFork } from '../queues/tables/catalog.ts';
import { SessionTable } from '../sessions/sessions.ts';
import { ExpiryIndex, KeyDeadlines } from '../time/expiry-index.ts';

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

/** The space that a row takes in the database file besides its key and value. */
const ROW_OVERHEAD_BYTES = 16;

/** A change history that records nothing, for dry runs. No write reads the history, and its size is limited. */
class DiscardingChangeLog extends ChangeLog {
  override add(): void {}
}

const NO_CHANGE_LOG = new DiscardingChangeLog(new ScratchTable(null), { revs: 0, bytes: 0 }, 0);

/**
 * A copy-on-write view of the database, for dry runs. It runs the same code as a log entry does, so
 * the cost that it reports cannot differ from the real one.
 */
class KvFork implements DatabaseFork {
  readonly #base: KvDatabase;
  readonly #tables: ScratchTables;
  readonly #catalog: CatalogFork;
  readonly #database: KvDatabase;
  #applied: Index;

  constructor(tables: Pick<Tables, 'open'>, base: KvDatabase, applied: Index) {
    this.#base = base;
    this.#tables = new ScratchTables(tables);
    this.#catalog = new CatalogFork(base.queues.catalog);
    this.#database = forkDatabase(this.#tables, base, this.#catalog);
    this.#applied = applied;
  }

  apply(request: Request, isAhead = false): void {
    this.#applied += 1;
    if (isAhead) applyAhead(this.#database, request, this.#applied);
    else applyDecoded(this.#database, request, this.#applied);
    this.#database.state.drainChanges();
  }

  fork(): KvFork {
    return new KvFork(this.#tables, this.#database, this.#applied);
  }

  get cost(): WriteCost {
    const tables = this.#tables;
    const keys = tables.open('keys');
    const keyGrowth = keys.addedBytes - keys.addedRows * KEY_METADATA_BYTES;
    const replyGrowth = this.#database.sessions.storedBytes - this.#base.sessions.storedBytes;
    return {
      growth: keyGrowth + this.#catalog.growth + replyGrowth,
      finishedBytes: this.#database.queues.finishedBytes,
      rowGrowth: tables.sum('addedBytes') + tables.sum('addedRows') * ROW_OVERHEAD_BYTES,
      writtenBytes: tables.sum('writtenBytes'),
      accesses: tables.sum('accesses'),
    };
  }
}

function forkDatabase(tables: ScratchTables, base: KvDatabase, catalog: CatalogFork): KvDatabase {
  const { state: baseState, now, entries, lagMs, clusterId, appliedVersion, digests } = base;
  const deadlines = new ExpiryIndex(tables.open('deadlines'));
  const state = new KvState(
    new KeyTable(tables.open('keys')),
    NO_CHANGE_LOG,
    new LeaseTable(tables.open('leases'), tables.open('leased'), deadlines, baseState.leases),
    new KeyDeadlines(tables.open('deadlines'), baseState.keyDeadlines.count),
    baseState.rev,
  );
  state.version4Rev = baseState.version4Rev;
  return {
    deadlines,
    sessions: new SessionTable(tables.open('sessions'), deadlines, base.sessions),
    state,
    queues: new QueueStore(tables, base.queues.rules, { base: base.queues, catalog }),
    now,
    entries,
    wallClockIndex: 0,
    lagMs,
    clusterId,
    appliedVersion,
    digests,
    next: null,
    isTimed: base.isTimed,
  };
}
