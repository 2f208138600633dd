/**
 * The entry point of the database. `KvStateMachine` checks a command before it is proposed
 * (check-command.ts), applies committed entries (apply/apply.ts), and answers reads (reads.ts).
 */

import { createHash } from 'node:crypto';
import {
  classifyOperation,
  isWrite,
  outlineSteps,
  parseCommand,
  parseOperation,
} from '../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { EntryId, Index, Term } from '../raft/types.ts';
import type { QueueHooks } from '../storage/queue-hooks.ts';
import type { Applied, ApplyBudget, LogTime, NodeStateMachine } from '../storage/state-machine.ts';
import type {
  DigestTracker,
  FastPath,
  ReadSteps,
  StateMachineSizes,
} from '../storage/state-machine-hooks.ts';
import { assert } from '../util/assert.ts';
import { applyEntries } from './apply/apply.ts';
import {
  describeClusterTime,
  isTimed,
  nextExpiry,
  readsClock,
  skipRenewed,
} from './apply/expiry.ts';
import { completeReply } from './apply/session-replies.ts';
import type { KvDatabase } from './database/database.ts';
import { Digests } from './database/digests.ts';
import { readMeta, writeMeta } from './database/meta.ts';
import type { Table, Tables } from './engine/store.ts';
import { u48 } from './engine/u48.ts';
import { ChangeLog, type ChangeLogLimits } from './keys/change-log.ts';
import { readChanges } from './keys/changes-read.ts';
import { KEY_DRAFT_MERGER, KeyTable } from './keys/key-table.ts';
import { LeaseTable } from './keys/leases.ts';
import { countInSteps } from './keys/range-page.ts';
import { KvState } from './keys/state.ts';
import { checkCommand } from './operations/check-command.ts';
import { executeRead } from './operations/reads.ts';
import { createQueueHooks } from './queues/hooks.ts';
import { listJobsInSteps } from './queues/listing/job-records.ts';
import { QueueStore } from './queues/store.ts';
import { SessionTable } from './sessions/sessions.ts';
import { KvAccounting } from './space/accounting.ts';
import { measureExpires } from './space/growth.ts';
import { parsingVersion } from './stored-entries/applied-version.ts';
import { chooseRules } from './stored-entries/queue-rules.ts';
import { ExpiryIndex, KeyDeadlines } from './time/expiry-index.ts';

export type KvLimits = {
  /** The maximum size of a value. See `RequestLimits`. */
  readonly valueBytes: number;
  readonly history: ChangeLogLimits;
  /** The maximum numbers of sessions and leases. They are checked before a request is proposed. */
  readonly sessions: number;
  readonly leases: number;
  /**
   * The number of entries between digests. It must be the same on all nodes.
   * @default 4096
   */
  readonly digestEvery?: number;
};

/**
 * Opens the key-value state machine, which implements the operations in docs/api/operations.md. It uses
 * these tables:
 *
 * - `keys`: the current keys and values (`KeyTable`)
 * - `history`: recent changes (`ChangeLog`)
 * - `sessions`: client sessions and their cached replies (`SessionTable`)
 * - `leases` and `leased`: leases and their keys (`LeaseTable`)
 * - `deadlines`: expiry times (`ExpiryIndex` and `KeyDeadlines`)
 * - `queues` and `jobs`: work queues (`QueueStore`)
 * - `meta`: the applied index and other counters (`writeMeta`)
 *
 * All tables change in one transaction per batch of entries, so they are always consistent.
 *
 * @param tables Owned by the state machine, which closes them when it is closed.
 * @param countedKeys A wrapper of the table `keys`, through which all writes to it must pass.
 * @throws {StorageError} CORRUPT if the tables do not hold a valid state.
 */
export function openKvStateMachine(
  tables: Tables,
  limits: KvLimits,
  countedKeys: Table | null = null,
): KvStateMachine {
  const keys = countedKeys ?? tables.open('keys', KEY_DRAFT_MERGER);
  const meta = tables.open('meta');
  const hasKeys = (): boolean => {
    const [first] = keys.keys(null, null);
    return first !== undefined;
  };
  const stored = readMeta(meta, hasKeys);
  const { applied, rev, changeLogBytes, logTime, clusterId, digests, appliedVersion } = stored;
  const deadlineTable = tables.open('deadlines');
  const deadlines = new ExpiryIndex(deadlineTable);
  const keyDeadlines = new KeyDeadlines(deadlineTable, stored.ttlKeys);
  const leases = new LeaseTable(tables.open('leases'), tables.open('leased'), deadlines);
  const sessions = new SessionTable(tables.open('sessions'), deadlines);
  const changeLog = new ChangeLog(
    tables.open('history'),
    limits.history,
    changeLogBytes,
    digests.sum,
    stored.gaps,
  );
  const state = new KvState(new KeyTable(keys), changeLog, leases, keyDeadlines, rev);
  state.version4Rev = stored.version4Rev;
  const database: KvDatabase = {
    deadlines,
    sessions,
    state,
    queues: new QueueStore(tables, chooseRules(appliedVersion)),
    now: logTime,
    entries: 0,
    wallClockIndex: 0,
    lagMs: () => 0,
    clusterId,
    appliedVersion,
    digests: new Digests(state, digests, limits.digestEvery),
    get next() {
      return nextExpiry(database);
    },
    skipRenewed: () => skipRenewed(database),
    isTimed,
    readsClock,
    setLagSource(lagMs) {
      database.lagMs = lagMs;
    },
  };
  database.clusterTime = describeClusterTime(database);
  const queueHooks = createQueueHooks(database);
  return new KvStateMachine({ tables, meta, limits, applied, database, queueHooks });
}

/** The open tables and state of a state machine. Restoring a snapshot replaces all of it. */
export type KvContext = {
  readonly tables: Tables;
  readonly meta: Table;
  readonly limits: KvLimits;
  applied: EntryId;
  readonly database: KvDatabase;
  readonly queueHooks: QueueHooks;
};

/** The key-value state machine. See `openKvStateMachine`. */
export class KvStateMachine implements NodeStateMachine {
  readonly isKeyValueDatabase = true;
  context: KvContext;
  #accounting: KvAccounting | null = null;

  constructor(context: KvContext) {
    this.context = context;
  }

  get #database(): KvDatabase {
    return this.context.database;
  }

  get #state(): KvState {
    return this.context.database.state;
  }

  get applied(): Index {
    return this.context.applied.index;
  }

  /** The term of the entry at `applied`. */
  get appliedTerm(): Term {
    return this.context.applied.term;
  }

  get rev(): number {
    return this.#state.rev;
  }

  get parsingVersion(): number {
    return parsingVersion(this.#database);
  }

  get logTime(): LogTime {
    return this.#database;
  }

  get digests(): DigestTracker {
    return this.#database.digests;
  }

  get sizes(): StateMachineSizes {
    return { sessions: this.#database.sessions.count, leases: this.#state.leases.count };
  }

  get keys(): FastPath {
    return this.#state;
  }

  get queues(): QueueHooks {
    return this.context.queueHooks;
  }

  /** Measures the database. Installing a snapshot replaces it, together with `context`. */
  get accounting(): KvAccounting {
    if (this.#accounting?.context !== this.context) {
      this.#accounting = new KvAccounting(this.context);
    }
    return this.#accounting;
  }

  get applyPausedUntil(): Promise<unknown> | null {
    return this.context.tables.busyUntil ?? null;
  }

  route(op: string): 'write' | 'read' | null {
    return classifyOperation(op);
  }

  check(request: Request, version?: number): ErrorReply | null {
    const command = parseCommand(request, this.context.limits, version);
    if ('ok' in command) return command;
    // The later checks of a txn use the remembered outline.
    outlineSteps(request, command);
    return checkCommand(this.#database, this.context.limits, request, command);
  }

  apply(entries: readonly Entry[], budget?: ApplyBudget): readonly Applied[] {
    let last = this.context.applied;
    for (const entry of entries) {
      if (entry.index !== last.index + 1) {
        assert(false, `cannot apply entry ${entry.index} after entry ${last.index}`);
      }
      last = entry;
    }
    let results: readonly Applied[] = [];
    const { activity, interruptions, leasesWithRemovals } = this.#database.queues;
    if (activity.size > 0) activity.clear();
    if (leasesWithRemovals.size > 0) leasesWithRemovals.clear();
    if (interruptions.length > 0) interruptions.length = 0;
    this.context.tables.transaction(() => {
      results = applyEntries(this.#database, entries, budget);
      const count = results.reduce((sum, result) => sum + (result.count ?? 1), 0);
      const { index, term } = entries[count - 1] ?? last;
      this.context.applied = { index, term };
      this.#database.sessions.flushIfLarge();
    }, this.#flush);
    return results;
  }

  /** Writes the state that is held only in memory to the tables. */
  readonly #flush = (): undefined => {
    const { state, sessions, queues, now, clusterId, digests, appliedVersion } = this.#database;
    const { rev, changeLog, version4Rev } = state;
    changeLog.flush(rev);
    sessions.flush();
    queues.flush();
    writeMeta(this.context.meta, {
      applied: this.context.applied,
      rev,
      changeLogBytes: changeLog.bytes,
      logTime: now,
      clusterId,
      digests: digests.persistentState(),
      appliedVersion,
      version4Rev,
      gaps: changeLog.gaps,
      ttlKeys: state.keyDeadlines.count,
    });
  };

  measureExpires(request: Request): number | null {
    return measureExpires(this.#state, request);
  }

  completeReply(request: Request, reply: Reply | ErrorReply): Reply | ErrorReply {
    return completeReply(this.#database, request, reply);
  }

  read(request: Request): Reply | ErrorReply {
    const command = parseCommand(request);
    if ('ok' in command) return command;
    if (isWrite(command)) return errorReply('BAD_REQUEST', `${command.op} is not a read operation`);
    return executeRead(this.#database, command);
  }

  readInSteps(request: Request): ReadSteps | null {
    const { op, args } = request;
    if (op === 'queue.jobs' && args.has('offset')) return this.#listJobsInSteps(request);
    const waits = op === 'range' && this.context.tables.isCatchingUp === true;
    const skipsChanges =
      op === 'changes' && ['prefix', 'keys', 'prefixes'].some((it) => args.has(it));
    if (!waits && !args.has('countOnly') && !skipsChanges) return null;
    const command = parseCommand(request);
    if ('ok' in command) return null;
    if (command.op === 'range' && command.countOnly) {
      const mustWait = (): boolean => this.context.tables.isCatchingUp === true;
      return this.#readOneState((state) => countInSteps(state, command, mustWait));
    }
    if (waits) return this.#readAfterCatchUp(request);
    const isLong = command.op === 'changes' && !this.#state.changeLog.isRecent(command.since + 1);
    return isLong ? this.#readOneState((state) => readChanges(state, command)) : null;
  }

  *#listJobsInSteps(request: Request): ReadSteps {
    const command = parseOperation<'queue.jobs'>(request);
    if ('ok' in command || command.offset === 0) return this.read(request);
    return { ok: true, ...(yield* listJobsInSteps(() => this.#database, command)) };
  }

  /** Reads once the store has caught up. After a large range delete, even a short range may pass many tombstones. */
  *#readAfterCatchUp(request: Request): ReadSteps {
    while (this.context.tables.isCatchingUp) yield;
    return this.read(request);
  }

  /** Runs a read in steps, and starts it again if a snapshot replaces the state between them. */
  *#readOneState(start: (state: KvState) => ReadSteps): ReadSteps {
    for (;;) {
      const state = this.#state;
      const steps = start(state);
      try {
        for (; state === this.#state; yield) {
          const step = steps.next();
          if (step.done) return step.value;
        }
      } finally {
        steps.return(undefined);
      }
    }
  }

  /**
   * Returns a hash of all keys, sessions, leases and queues. It is equal on nodes that have applied the
   * same entries. Unlike the incremental `digests`, it reads the whole database.
   */
  digest(): string {
    const { state, sessions, deadlines, queues, now } = this.#database;
    this.context.tables.transaction(() => {
      sessions.flush();
      queues.flush();
    });
    const hash = createHash('sha256').update(u48(this.rev)).update(u48(now));
    for (const part of [state.values, state.leases, sessions, deadlines, queues]) {
      for (const { key, value: row } of part.rows()) {
        hash.update(u48(key.length)).update(key).update(u48(row.length)).update(row);
      }
    }
    return hash.digest('hex');
  }

  close(): Promise<void> {
    return this.context.tables.close();
  }
}
