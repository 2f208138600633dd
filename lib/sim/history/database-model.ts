import { isDeepStrictEqual } from 'node:util';
import { idForEntry } from '../../kv/session-ids.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { Freshness, KvCondition, KvRequest, ReplayModel, ReplyFields } from './operation.ts';

type StoredValue = { value: unknown; rev: number; created: number; version: number };
type Change = { readonly rev: number; readonly key: string; readonly [more: string]: unknown };
/** A session or lease, with its expiry time and the time at which its expiry is next checked. */
type Expiring = { readonly ttl: number; expiresAt: number; checkAt: number };
type Session = Expiring & {
  /** Replies up to this sequence number are no longer available. */
  floor: number;
  /** The highest sequence number that has been applied. */
  newest: number;
  readonly replies: Map<number, ReplyFields>;
};

const REPLIES_MAX = 1024;

/** A reference model of the database in docs/protocol.md, built from maps and a list of changes. */
export class DatabaseModel implements ReplayModel<KvRequest> {
  readonly keys = new Map<string, StoredValue>();
  readonly changes: Change[] = [];
  readonly #sessions = new Map<number, Session>();
  readonly #leases = new Map<number, Expiring>();
  readonly #leaseByKey = new Map<string, number>();
  #now = 0;
  #clusterId = 0;

  get rev(): number {
    return this.changes.length;
  }

  freshness({ op, read, atLeast = 0 }: KvRequest): Freshness | null {
    const isRead = op === 'get' || op === 'range' || op === 'changes';
    return isRead ? { isStale: read === 'stale', atLeast } : null;
  }

  mayRepeat({ seq }: KvRequest): boolean {
    return seq !== undefined;
  }

  /** Sets the cluster ID. Changing it ends all sessions of the previous cluster. */
  begin(clusterId: number): void {
    if (this.#clusterId !== 0 && this.#clusterId !== clusterId) this.#sessions.clear();
    this.#clusterId = clusterId;
  }

  pass(ms: number): void {
    this.#now += ms;
    // IDs are derived from log indexes, so a session and a lease never share one.
    const due = [...this.#sessions, ...this.#leases].filter(
      ([, item]) => item.checkAt <= this.#now,
    );
    for (const [id, item] of due.sort(([, a], [, b]) => a.checkAt - b.checkAt)) {
      item.checkAt = item.expiresAt;
      if (item.expiresAt > this.#now) continue;
      if (!this.#sessions.delete(id)) this.#revokeLease(id);
    }
  }

  /** Applies the write at `index`, and returns its reply without the `ok` field. */
  apply(request: KvRequest, index: number): ReplyFields {
    const { session: id, seq, acked = 0 } = request;
    if (id === undefined || seq === undefined) return this.#apply(request, index);
    const session = this.#sessions.get(id);
    if (!session) return errorReply('SESSION_EXPIRED');
    session.expiresAt = this.#expiryTime(session.ttl);
    session.floor = Math.max(session.floor, acked);
    if (seq <= session.floor) return errorReply('TIMEOUT');
    const reply = session.replies.get(seq) ?? this.#apply(request, index);
    session.replies.set(seq, reply);
    session.newest = Math.max(session.newest, seq);
    session.floor = Math.max(session.floor, session.newest - REPLIES_MAX);
    return reply;
  }

  #apply(request: KvRequest, index: number): ReplyFields {
    const { op, session: id = 0, lease = 0 } = request;
    if (op === 'session.open' || op === 'lease.grant') return this.#open(request, index);
    if (op === 'session.close') {
      const session = this.#sessions.get(id);
      this.#sessions.delete(id);
      return session ? { session: id, ttl: session.ttl, index } : errorReply('SESSION_EXPIRED');
    }
    const found = this.#leases.get(lease);
    if (!found && request.lease !== undefined) return errorReply('LEASE_EXPIRED');
    if (op === 'lease.keep' && found) found.expiresAt = this.#expiryTime(found.ttl);
    if (op === 'lease.revoke') this.#revokeLease(lease);
    if (op.startsWith('lease.')) return { lease, ttl: found?.ttl, rev: this.rev, index };
    const { rev } = this;
    const reply = { ...this.#write(request), index };
    for (const { key } of this.changes.slice(rev)) this.#leaseByKey.delete(key);
    if (found) this.#leaseByKey.set(request.key as string, lease);
    return reply;
  }

  #open({ op, ttl = 0 }: KvRequest, index: number): ReplyFields {
    const id = idForEntry(this.#clusterId, index);
    const expiresAt = this.#expiryTime(ttl);
    const item = { ttl, expiresAt, checkAt: expiresAt };
    if (op === 'lease.grant') {
      this.#leases.set(id, item);
      return { lease: id, ttl, index };
    }
    this.#sessions.set(id, { ...item, floor: 0, newest: 0, replies: new Map() });
    return { session: id, ttl, index };
  }

  #expiryTime(ttl: number): number {
    return this.#now + ttl + CLOCK_STEP_MS;
  }

  #revokeLease(lease: number): void {
    this.#leases.delete(lease);
    const keys = [...this.#leaseByKey].filter(([, owner]) => owner === lease).map(([key]) => key);
    for (const key of keys.sort(byteOrder)) {
      this.#leaseByKey.delete(key);
      this.#write({ op: 'delete', key });
    }
  }

  #write(request: KvRequest): ReplyFields {
    const { op, key = '', value } = request;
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
      const swapped = this.#evaluate(request as KvCondition);
      if (swapped) this.#put(key, value);
      const current = swapped || !found ? {} : { current: found.value };
      return { swapped, ...current, rev: this.rev };
    }
    const succeeded = (request.if ?? []).every((condition) => this.#evaluate(condition));
    const results = ((succeeded ? request.then : request.else) ?? []).map((step) =>
      this.freshness(step) ? this.read(step) : this.#write(step),
    );
    return { succeeded, results, rev: this.rev };
  }

  #evaluate({ key, expect }: KvCondition): boolean {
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

  read({ op, key = '', since = 0, prefix = '', from, to, limit = 100 }: KvRequest): ReplyFields {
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
      .map(([name, stored]) => ({ key: name, ...stored }));
    return { entries: entries.slice(0, limit), more: entries.length > limit, at };
  }
}

function errorReply(code: string): ReplyFields {
  return { ok: false, code };
}

function byteOrder(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
