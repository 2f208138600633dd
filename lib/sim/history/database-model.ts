import { isDeepStrictEqual } from 'node:util';
import { idForEntry } from '../../kv/session-ids.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { Ask, Condition, Freshness, Members, Replay } from './operation.ts';

type Kept = { value: unknown; rev: number; created: number; version: number };
type Change = { readonly rev: number; readonly key: string; readonly [more: string]: unknown };
/** A session or a lease: when it ends, and when it is looked at next whether it has. */
type Expiring = { readonly ttl: number; endsAt: number; lookAt: number };
type Session = Expiring & { floor: number; newest: number; readonly replies: Map<number, Members> };

const REPLIES_MAX = 1024;

/** The database as docs/protocol.md describes it, in the simplest way there is: a few maps, and a list of changes. */
export class DatabaseModel implements Replay<Ask> {
  readonly keys = new Map<string, Kept>();
  readonly changes: Change[] = [];
  readonly #sessions = new Map<number, Session>();
  readonly #leases = new Map<number, Expiring>();
  readonly #leaseOf = new Map<string, number>();
  #now = 0;
  #history = 0;

  get rev(): number {
    return this.changes.length;
  }

  freshness({ op, read, atLeast = 0 }: Ask): Freshness | null {
    const isRead = op === 'get' || op === 'range' || op === 'changes';
    return isRead ? { isStale: read === 'stale', atLeast } : null;
  }

  mayRepeat({ seq }: Ask): boolean {
    return seq !== undefined;
  }

  /** Another history than the first ends the sessions of the one before. */
  begin(history: number): void {
    if (this.#history !== 0 && this.#history !== history) this.#sessions.clear();
    this.#history = history;
  }

  pass(ms: number): void {
    this.#now += ms;
    // each has the number of its entry, so no session is called as a lease is
    const due = [...this.#sessions, ...this.#leases].filter(([, one]) => one.lookAt <= this.#now);
    for (const [id, one] of due.sort(([, a], [, b]) => a.lookAt - b.lookAt)) {
      one.lookAt = one.endsAt;
      if (one.endsAt > this.#now) continue;
      if (!this.#sessions.delete(id)) this.#end(id);
    }
  }

  /** What a client is told by a write that is the entry at `index`, but for `ok`. */
  apply(ask: Ask, index: number): Members {
    const { session: id, seq, acked = 0 } = ask;
    if (id === undefined || seq === undefined) return this.#apply(ask, index);
    const session = this.#sessions.get(id);
    if (!session) return refused('SESSION_EXPIRED');
    session.endsAt = this.#endOf(session.ttl);
    session.floor = Math.max(session.floor, acked);
    if (seq <= session.floor) return refused('TIMEOUT');
    const reply = session.replies.get(seq) ?? this.#apply(ask, index);
    session.replies.set(seq, reply);
    session.newest = Math.max(session.newest, seq);
    session.floor = Math.max(session.floor, session.newest - REPLIES_MAX);
    return reply;
  }

  #apply(ask: Ask, index: number): Members {
    const { op, session: id = 0, lease = 0 } = ask;
    if (op === 'session.open' || op === 'lease.grant') return this.#open(ask, index);
    if (op === 'session.close') {
      const session = this.#sessions.get(id);
      this.#sessions.delete(id);
      return session ? { session: id, ttl: session.ttl, index } : refused('SESSION_EXPIRED');
    }
    const found = this.#leases.get(lease);
    if (!found && ask.lease !== undefined) return refused('LEASE_EXPIRED');
    if (op === 'lease.keep' && found) found.endsAt = this.#endOf(found.ttl);
    if (op === 'lease.revoke') this.#end(lease);
    if (op.startsWith('lease.')) return { lease, ttl: found?.ttl, rev: this.rev, index };
    const { rev } = this;
    const reply = { ...this.#write(ask), index };
    for (const { key } of this.changes.slice(rev)) this.#leaseOf.delete(key);
    if (found) this.#leaseOf.set(ask.key as string, lease);
    return reply;
  }

  #open({ op, ttl = 0 }: Ask, index: number): Members {
    const id = idForEntry(this.#history, index);
    const endsAt = this.#endOf(ttl);
    const one = { ttl, endsAt, lookAt: endsAt };
    if (op === 'lease.grant') {
      this.#leases.set(id, one);
      return { lease: id, ttl, index };
    }
    this.#sessions.set(id, { ...one, floor: 0, newest: 0, replies: new Map() });
    return { session: id, ttl, index };
  }

  #endOf(ttl: number): number {
    return this.#now + ttl + CLOCK_STEP_MS;
  }

  #end(lease: number): void {
    this.#leases.delete(lease);
    const keys = [...this.#leaseOf].filter(([, of]) => of === lease).map(([key]) => key);
    for (const key of keys.sort(byteOrder)) {
      this.#leaseOf.delete(key);
      this.#write({ op: 'delete', key });
    }
  }

  #write(ask: Ask): Members {
    const { op, key = '', value } = ask;
    const found = this.keys.get(key);
    if (op === 'put') {
      this.#put(key, value);
      return { rev: this.rev };
    }
    if (op === 'delete') {
      this.keys.delete(key);
      if (found) this.changes.push({ rev: this.rev + 1, key, deleted: true });
      return { deleted: found !== undefined, rev: this.rev };
    }
    if (op === 'cas') {
      const swapped = this.#holds(ask as Condition);
      if (swapped) this.#put(key, value);
      const current = swapped || !found ? {} : { current: found.value };
      return { swapped, ...current, rev: this.rev };
    }
    const succeeded = (ask.if ?? []).every((condition) => this.#holds(condition));
    const results = ((succeeded ? ask.then : ask.else) ?? []).map((step) =>
      this.freshness(step) ? this.read(step) : this.#write(step),
    );
    return { succeeded, results, rev: this.rev };
  }

  #holds({ key, expect }: Condition): boolean {
    const found = this.keys.get(key);
    if (expect.absent) return found === undefined;
    if (expect.rev !== undefined) return found?.rev === expect.rev;
    return found !== undefined && isDeepStrictEqual(found.value, expect.value);
  }

  #put(key: string, value: unknown): void {
    const rev = this.rev + 1;
    const { created, version } = this.keys.get(key) ?? { created: rev, version: 0 };
    this.keys.set(key, { value, rev, created, version: version + 1 });
    this.changes.push({ rev, key, value });
  }

  read({ op, key = '', since = 0, prefix = '', from, to, limit = 100 }: Ask): Members {
    const at = this.rev;
    if (op === 'get') {
      const found = this.keys.get(key);
      return { found: found !== undefined, ...found, at };
    }
    if (op === 'changes') {
      const after = this.changes.slice(since).filter((change) => change.key.startsWith(prefix));
      return { changes: after.slice(0, limit), at, more: after.length > limit };
    }
    const entries = [...this.keys]
      .filter(([name]) => from === undefined || byteOrder(name, from) >= 0)
      .filter(([name]) => to === undefined || byteOrder(name, to) < 0)
      .filter(([name]) => name.startsWith(prefix))
      .sort(([a], [b]) => byteOrder(a, b))
      .map(([name, kept]) => ({ key: name, ...kept }));
    return { entries: entries.slice(0, limit), more: entries.length > limit, at };
  }
}

function refused(code: string): Members {
  return { ok: false, code };
}

function byteOrder(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
