import { createHash } from 'node:crypto';
import {
  type Command,
  classifyOperation,
  isWrite,
  parseCommand,
} from '../protocol/client/command.ts';
import { findOperation } from '../protocol/client/operations.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import type { Entry } from '../raft/log/entry.ts';
import type { EntryId, Index, Term } from '../raft/types.ts';
import type {
  Applied,
  DigestTracker,
  FastPath,
  LogTime,
  StateMachine,
  StateMachineSizes,
} from '../storage/state-machine.ts';
import { assert } from '../util/assert.ts';
import { readAppliedVersion, writeAppliedVersion } from './applied-version.ts';
import { applyEntries } from './apply.ts';
import { checkStoredNumbers } from './check-numbers.ts';
import { Digests } from './digests.ts';
import type { Table, Tables } from './engine/store.ts';
import { u48 } from './engine/u48.ts';
import type { Expiring } from './expiry.ts';
import { answerRead } from './reads.ts';
import { KeyValueState } from './state.ts';
import { History, type HistoryLimits } from './tables/change-log.ts';
import { Deadlines } from './tables/expiry-index.ts';
import { DRAFTS, KeyValues } from './tables/keys.ts';
import { Leases } from './tables/leases.ts';
import { readMeta, writeMeta } from './tables/meta.ts';
import { Sessions } from './tables/sessions.ts';

export type MachineLimits = {
  /** Largest value of a key, in bytes; see `RequestLimits`. */
  readonly valueBytes: number;
  readonly history: HistoryLimits;
  /** Sessions, and leases, beyond which no more are opened; checked when a request comes in. */
  readonly sessions: number;
  readonly leases: number;
  /** A digest is taken every so many entries: the same number on all nodes. Left out, 4096. */
  readonly digestEvery?: number;
};

/**
 * Opens the key-value database, a function of the log (docs/protocol.md). Its tables are `keys` (see
 * `KeyValues`), `history`, `sessions`, `leases` and `leased` (see `Leases`), `deadlines`, and `meta`,
 * which says how far they are (see `writeMeta`). All of them change in one transaction, that of a batch of
 * entries or of many, so they never disagree.
 *
 * @param tables used by nobody else; closing the machine closes them.
 * @throws {StorageError} CORRUPT if the tables do not hold what a machine left there.
 */
export function openMachine(tables: Tables, limits: MachineLimits): KeyValueMachine {
  const keys = tables.open('keys', DRAFTS);
  const meta = tables.open('meta');
  const { applied, rev, historyBytes, logTime, clusterHistory, digests } = readMeta(meta, keys);
  const deadlines = new Deadlines(tables.open('deadlines'));
  const leases = new Leases(tables.open('leases'), tables.open('leased'), deadlines);
  const sessions = new Sessions(tables.open('sessions'), deadlines);
  const history = new History(tables.open('history'), limits.history, historyBytes, digests.sum);
  const state = new KeyValueState(new KeyValues(keys), history, leases, rev);
  const expiring: Expiring = {
    deadlines,
    sessions,
    state,
    now: logTime,
    entries: 0,
    clusterHistory,
    appliedVersion: readAppliedVersion(meta),
    digests: new Digests(state, digests, limits.digestEvery),
    get next() {
      return deadlines.next;
    },
    isTimed: ({ op, session }) => session !== null || findOperation(op)?.renewsTtl === true,
  };
  return new KeyValueMachine({ tables, meta, limits, applied, expiring });
}

/** What a machine works with. */
export type OpenTables = {
  readonly tables: Tables;
  readonly meta: Table;
  readonly limits: MachineLimits;
  applied: EntryId;
  readonly expiring: Expiring;
};

/** The key-value database; see `openMachine`. */
export class KeyValueMachine implements StateMachine {
  open: OpenTables;

  constructor(open: OpenTables) {
    this.open = open;
  }

  get #expiring(): Expiring {
    return this.open.expiring;
  }

  get #state(): KeyValueState {
    return this.open.expiring.state;
  }

  get applied(): Index {
    return this.open.applied.index;
  }

  /** Term of the entry at `applied`. */
  get appliedTerm(): Term {
    return this.open.applied.term;
  }

  get rev(): number {
    return this.#state.rev;
  }

  get logTime(): LogTime {
    return this.#expiring;
  }

  get digests(): DigestTracker {
    return this.#expiring.digests;
  }

  get sizes(): StateMachineSizes {
    return { sessions: this.#expiring.sessions.count, leases: this.#state.leases.count };
  }

  get keys(): FastPath {
    return this.#state;
  }

  route(op: string): 'write' | 'read' | null {
    return classifyOperation(op);
  }

  check(request: Request, version?: number): ErrorReply | null {
    const command = parseCommand(request, this.open.limits, version);
    if ('ok' in command) return command;
    return checkStoredNumbers(request, command) ?? this.#objection(command);
  }

  apply(entries: readonly Entry[]): readonly Applied[] {
    let last = this.open.applied;
    for (const entry of entries) {
      if (entry.index !== last.index + 1) {
        assert(false, `entry ${entry.index} does not follow ${last.index}`);
      }
      last = entry;
    }
    let done: readonly Applied[] = [];
    this.open.tables.transaction(() => {
      done = applyEntries(this.#expiring, entries);
      this.open.applied = { index: last.index, term: last.term };
      this.#expiring.sessions.flushMany();
    }, this.#settle);
    return done;
  }

  /** Writes down what is in memory only. */
  readonly #settle = (): undefined => {
    const { state, sessions, now: logTime, clusterHistory, digests } = this.#expiring;
    const { rev, history } = state;
    history.flush(rev);
    sessions.flush();
    const place = { logTime, clusterHistory, digests: digests.toKeep() };
    writeMeta(this.open.meta, {
      applied: this.open.applied,
      rev,
      historyBytes: history.bytes,
      ...place,
    });
    writeAppliedVersion(this.open.meta, this.#expiring.appliedVersion);
  };

  read(request: Request): Reply | ErrorReply {
    const command = parseCommand(request);
    if ('ok' in command) return command;
    if (isWrite(command)) return errorReply('BAD_REQUEST', `${command.op} is not a read`);
    return answerRead(this.#state, command);
  }

  /**
   * A name for all keys, sessions and leases with what is known of them: equal on nodes that have
   * applied the same.
   */
  digest(): string {
    this.open.tables.transaction(() => this.#expiring.sessions.flush());
    const { state, sessions, deadlines, now } = this.#expiring;
    const hash = createHash('sha256').update(u48(this.rev)).update(u48(now));
    for (const part of [state.values, state.leases, sessions, deadlines]) {
      for (const { key, value: row } of part.rows()) {
        hash.update(u48(key.length)).update(key).update(u48(row.length)).update(row);
      }
    }
    return hash.digest('hex');
  }

  close(): Promise<void> {
    return this.open.tables.close();
  }

  /** As many are open as may be. Those that are under way already may still make it some more. */
  #objection({ op }: Command): ErrorReply | null {
    const { sessions, leases } = this.open.limits;
    if (op === 'session.open' && this.#expiring.sessions.count >= sessions) {
      return errorReply('BUSY', `${sessions} sessions are open, which is client.sessions`);
    }
    if (op === 'lease.grant' && this.#state.leases.count >= leases) {
      const message = `${leases} leases are granted, which is client.leases: revoke some, or raise it`;
      return { ...errorReply('BUSY', message), limit: 'client.leases' };
    }
    return null;
  }
}
