import { isDeepStrictEqual } from 'node:util';
import { idForEntry } from '../../../lib/kv/sessions/sessions.ts';
import { CLOCK_STEP_MS } from '../../../lib/raft/log-clock.ts';
import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type {
  DecodedEntry,
  Freshness,
  ReplayModel,
  ReplyFields,
} from '../../../lib/sim/history/operation.ts';
import { ClusterTimeModel } from './cluster-time.ts';
import type { KvCondition, KvRequest } from './kv-request.ts';
import { QueueModel } from './queue-model.ts';

/** The lease of a key, or the cluster time at which its own TTL expires. */
type Lifetime = { readonly lease?: number | undefined; readonly expiresAt?: number | undefined };
type StoredValue = Lifetime & {
  readonly value: unknown;
  readonly rev: number;
  readonly created: number;
  readonly version: number;
};
type Change = { readonly rev: number; readonly key: string; readonly [more: string]: unknown };
/** The details that cluster version 4 adds to a change. `entry` identifies its log entry. */
type ChangeDetails = { readonly entry: number; readonly lease: number | undefined };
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
const AHEAD_KEYS_MAX = 8;
const READS: readonly string[] = [
  'get',
  'range',
  'changes',
  'lease.get',
  'lease.list',
  'lock.wait',
];

/**
 * A reference model of the database in docs/protocol.md, built from maps and a list of changes. It
 * has no size limits, and its counters are safe integers.
 */
export class DatabaseModel implements ReplayModel<KvRequest> {
  readonly keys = new Map<string, StoredValue>();
  readonly changes: Change[] = [];
  readonly queues = new QueueModel();
  /** By rev. Changes from before cluster version 4 have no details. */
  readonly #details = new Map<number, ChangeDetails>();
  readonly #sessions = new Map<number, Session>();
  readonly #leases = new Map<number, Expiring>();
  readonly #gaps: (readonly [from: number, to: number])[] = [];
  readonly #time = new ClusterTimeModel();
  #now = 0;
  #clusterId = 0;
  #isVersion4 = false;
  #isVersion7 = false;
  /** The number of log entries so far. */
  #entry = 0;

  get rev(): number {
    return Math.max(this.changes.at(-1)?.rev ?? 0, this.#gaps.at(-1)?.[1] ?? 0);
  }

  /** The log time. */
  get now(): number {
    return this.#now;
  }

  /** The time that keys and jobs follow. */
  get clusterTime(): number {
    return this.#now + this.#time.downtime;
  }

  freshness({ op, read, atLeast = 0 }: KvRequest): Freshness | null {
    return READS.includes(op) ? { isStale: read === 'stale', atLeast } : null;
  }

  mayRepeat({ op, seq }: KvRequest): boolean {
    return seq !== undefined || op === 'queue.take';
  }

  /** Sets the cluster ID. Changing it ends all sessions of the previous cluster. */
  begin(clusterId: number): void {
    if (this.#clusterId !== 0 && this.#clusterId !== clusterId) this.#sessions.clear();
    this.#clusterId = clusterId;
  }

  skipTo(rev: number): void {
    if (rev > this.rev) this.#gaps.push([this.rev, rev]);
    this.queues.onRestored();
  }

  enable(version: number): void {
    if (version >= 4) this.#isVersion4 = true;
    if (version >= 7) this.#isVersion7 = true;
    this.queues.enable(version);
  }

  pass(ms: number, wallMs?: number, latestWallMs?: number): void {
    this.#now += ms;
    this.#entry += 1;
    const expiredLeases: number[] = [];
    // IDs are derived from log indexes, so a session and a lease never share one.
    const due = [...this.#sessions, ...this.#leases].filter(
      ([, item]) => item.checkAt <= this.#now,
    );
    for (const [id, item] of due.sort(([, a], [, b]) => a.checkAt - b.checkAt)) {
      item.checkAt = item.expiresAt;
      if (item.expiresAt > this.#now) continue;
      if (this.#sessions.delete(id)) continue;
      this.#removeLease(id);
      expiredLeases.push(id);
    }
    const hasClusterTime = hasFeature(this.queues.state.version, 'clusterTime');
    if (hasClusterTime && wallMs !== undefined)
      this.#time.record(this.#now, wallMs, latestWallMs ?? wallMs);
    const { offset } = this.#time;
    const confirmedMs = offset === null ? undefined : this.#now + offset;
    const { isCorrected } = this.#time;
    this.#time.isCorrected = false;
    this.queues.pass(this.clusterTime, hasClusterTime ? confirmedMs : wallMs, expiredLeases, {
      isCorrected,
      mayBeBehind: this.#time.mayBeBehind(this.clusterTime),
    });
    const expired = [...this.keys]
      .filter(([, { expiresAt = Number.POSITIVE_INFINITY }]) => expiresAt <= this.clusterTime)
      .sort(([a, x], [b, y]) => Number(x.expiresAt) - Number(y.expiresAt) || byteOrder(a, b));
    for (const [key] of expired) this.#delete(key);
  }

  /** Applies a log entry of any kind. Returns the reply if it is a request, and otherwise null. */
  replay(entry: DecodedEntry): ReplyFields | null {
    const { index, ask, clockMs, wallMs, history, version, skipsToRev } = entry;
    if (skipsToRev !== undefined) this.skipTo(skipsToRev);
    if (clockMs !== undefined) this.pass(clockMs, wallMs, entry.latestWallMs);
    if (history !== undefined) this.begin(history);
    if (version !== undefined) this.enable(version);
    return ask === null ? null : this.apply(ask as KvRequest, index);
  }

  /** Applies the write at `index`, and returns its reply without the `ok` field. */
  apply(request: KvRequest, index: number): ReplyFields {
    this.#entry += 1;
    const { session: id, seq, acked = 0, follows } = request;
    if (id === undefined || seq === undefined) return this.#apply(request, index);
    const session = this.#sessions.get(id);
    if (!session) return errorReply('SESSION_EXPIRED');
    session.expiresAt = this.#expiryTime(session.ttl);
    session.floor = Math.max(session.floor, acked);
    if (seq <= session.floor) return errorReply('TIMEOUT');
    const isMissing = (it: number): boolean => it <= session.floor || !session.replies.has(it);
    const behind = listBehind(request).find(isMissing);
    if (behind && isMissing(seq)) return { skipped: true, behind, index };
    const earlier = follows && follows > session.floor ? session.replies.get(follows) : undefined;
    const isSkipped =
      follows !== undefined && (!earlier || 'code' in earlier || 'skipped' in earlier);
    const reply =
      session.replies.get(seq) ??
      (isSkipped ? { skipped: true, index } : this.#apply(request, index));
    session.replies.set(seq, reply);
    session.newest = Math.max(session.newest, seq);
    session.floor = Math.max(session.floor, session.newest - REPLIES_MAX);
    return reply;
  }

  #apply(request: KvRequest, index: number): ReplyFields {
    const { op, session: id = 0 } = request;
    if (op === 'session.open' || op === 'lease.grant') return this.#open(request, index);
    if (op === 'lock.join') return this.#joinLock(request, index);
    if (op === 'get.logged')
      return { ...this.read({ ...request, op: 'get', withTtl: true }), index };
    if (op === 'session.keep' || op === 'session.close') {
      const session = this.#sessions.get(id);
      if (!session) return errorReply('SESSION_EXPIRED');
      if (op === 'session.keep') session.expiresAt = this.#expiryTime(session.ttl);
      else this.#sessions.delete(id);
      return { session: id, ttl: session.ttl, index };
    }
    if (this.#namesExpiredLease(request)) return errorReply('LEASE_EXPIRED');
    if (op === 'lease.keep' || op === 'lease.revoke') {
      const lease = Number(request.lease);
      const found = this.#leases.get(lease) as Expiring;
      if (op === 'lease.keep') found.expiresAt = this.#expiryTime(found.ttl);
      else {
        const end = request.unused ? 'unused' : 'revoked';
        this.queues.endLease(lease, request.crashed ? 'expired' : end);
        this.#removeLease(lease);
        if (request.deleteKey) this.#write({ op: 'delete', key: request.deleteKey });
      }
      return { lease, ttl: found.ttl, rev: this.rev, index };
    }
    const reply = op === 'txn' ? this.#txn(request) : this.#write(request, index);
    return reply['ok'] === false ? reply : { ...reply, index };
  }

  #namesExpiredLease({ lease }: KvRequest): boolean {
    return typeof lease === 'number' && !this.#leases.has(lease);
  }

  #open({ op, ttl = 0, offer, offeredAt = this.#now }: KvRequest, index: number): ReplyFields {
    const id = offer ?? idForEntry(this.#clusterId, index);
    if (this.#sessions.has(id)) return this.#apply({ op: 'session.keep', session: id }, index);
    if (offer && this.#now >= offeredAt + ttl) return errorReply('SESSION_EXPIRED');
    const expiresAt = this.#expiryTime(ttl) + Math.max(0, offeredAt - this.#now);
    const item = { ttl, expiresAt, checkAt: expiresAt };
    if (op === 'lease.grant') {
      this.#leases.set(id, item);
      return { lease: id, ttl, index };
    }
    this.#sessions.set(id, { ...item, floor: 0, newest: 0, replies: new Map() });
    return { session: id, ttl, index };
  }

  #joinLock({ prefix = '', value, ttl = 0, ifFree }: KvRequest, index: number): ReplyFields {
    const keys = this.#keysIn({ prefix }).reverse();
    const queue = { ahead: keys.slice(0, AHEAD_KEYS_MAX), more: keys.length > AHEAD_KEYS_MAX };
    if (ifFree && keys.length > 0) return { ...queue, rev: this.rev, index };
    const granted = this.#open({ op: 'lease.grant', ttl }, index);
    const lease = Number(granted['lease']);
    this.#put(`${prefix}${lease}`, value, { lease });
    return { ...granted, ...queue, rev: this.rev };
  }

  #expiryTime(ttl: number): number {
    return this.#now + ttl + CLOCK_STEP_MS;
  }

  #removeLease(lease: number): void {
    this.#leases.delete(lease);
    for (const key of this.#keysOf(lease)) this.#delete(key);
  }

  #keysOf(lease: number): readonly string[] {
    return this.#keysIn({}).filter((key) => this.keys.get(key)?.lease === lease);
  }

  #keysIn({ prefix = '', from, to }: Omit<KvRequest, 'op'>): string[] {
    return [...this.keys.keys()]
      .filter((key) => from === undefined || byteOrder(key, from) >= 0)
      .filter((key) => to === undefined || byteOrder(key, to) < 0)
      .filter((key) => key.startsWith(prefix))
      .sort(byteOrder);
  }

  /** Runs the steps, and rolls them back if one fails. */
  #txn(request: KvRequest): ReplyFields {
    const succeeded = (request.if ?? []).every((condition) => this.#evaluate(condition));
    const steps = (succeeded ? request.then : request.else) ?? [];
    if (steps.some((step) => this.#namesExpiredLease(step))) return errorReply('LEASE_EXPIRED');
    const undoQueues = steps.some(({ op }) => op.startsWith('queue.')) && this.queues.checkpoint();
    const [keysBefore, changeCount] = [[...this.keys], this.changes.length];
    const results = steps.map((step) =>
      this.freshness(step) ? this.#readKeys(step, this.#isVersion4) : this.#write(step),
    );
    const error = results.map(toStepError).find((found) => found !== null);
    if (!error) return { succeeded, results, rev: this.rev };
    this.keys.clear();
    for (const [key, stored] of keysBefore) this.keys.set(key, stored);
    this.changes.length = changeCount;
    if (undoQueues) undoQueues();
    const lostAcks = steps.filter(({ op }) => op === 'queue.ack' && error['code'] === 'JOB_LOST');
    const removed = lostAcks.flatMap((step) => this.queues.settleRemoved(step));
    return removed.length > 0 ? { ...error, removed } : error;
  }

  #write(request: KvRequest, index = 0): ReplyFields {
    const { op, key = '', value, by = 1 } = request;
    if (op.startsWith('queue.'))
      return this.queues.write(request, idForEntry(this.#clusterId, index));
    const found = this.keys.get(key);
    if (op === 'put') {
      this.#put(key, value, request);
      return { rev: this.rev };
    }
    if (op === 'delete') {
      if (found) this.#delete(key);
      return { deleted: found !== undefined, rev: this.rev };
    }
    if (op === 'delete.range') {
      const keys = this.#keysIn(request);
      for (const name of keys) this.#delete(name);
      return { deleted: keys.length, rev: this.rev };
    }
    if (op === 'increment') {
      if (found && !Number.isInteger(found.value)) return errorReply('BAD_REQUEST');
      const sum = Number(found?.value ?? 0) + by;
      this.#put(key, sum, found ? { lease: 'keep' } : request);
      const reportsTtl = this.#isVersion7 && request.ttl != null;
      return { value: sum, ...(reportsTtl && this.#describeTtl(key)), rev: this.rev };
    }
    if (op === 'expire') {
      if (found) this.#put(key, found.value, request);
      return { found: found !== undefined, rev: this.rev };
    }
    const swapped = this.#evaluate(request as KvCondition);
    if (swapped) this.#put(key, value, request);
    const current = swapped || !found ? {} : { current: found.value };
    return { swapped, ...current, rev: this.rev };
  }

  #evaluate({ key, expect }: KvCondition): boolean {
    const found = this.keys.get(key);
    if (expect.absent) return found === undefined;
    if (expect.rev !== undefined) return found?.rev === expect.rev;
    if (expect.created !== undefined) return found?.created === expect.created;
    return found !== undefined && isDeepStrictEqual(found.value, expect.value);
  }

  #put(key: string, value: unknown, { lease, ttl }: Omit<KvRequest, 'op'>): void {
    const rev = this.rev + 1;
    const found = this.keys.get(key);
    const lifetime: Lifetime =
      lease === 'keep'
        ? { lease: found?.lease, expiresAt: found?.expiresAt }
        : {
            lease,
            expiresAt: ttl === undefined ? undefined : this.#expiryTime(ttl) + this.#time.downtime,
          };
    const { created, version } = found ?? { created: rev, version: 0 };
    this.keys.set(key, { value, rev, created, version: version + 1, ...lifetime });
    this.#addChange({ rev, key, value }, lifetime.lease);
  }

  #delete(key: string): void {
    this.keys.delete(key);
    this.#addChange({ rev: this.rev + 1, key, deleted: true }, undefined);
  }

  #addChange(change: Change, lease: number | undefined): void {
    this.changes.push(change);
    if (this.#isVersion4) this.#details.set(change.rev, { entry: this.#entry, lease });
  }

  /** Matches reads of leases and TTLs, whose results can change while the rev stays the same. */
  matcher(request: KvRequest, { ok: _, ...reply }: ReplyFields): (() => boolean) | null {
    if (!request.op.startsWith('lease.') && !request.withTtl) return null;
    return () => matchesModelReply(reply, this.read(request));
  }

  read(request: KvRequest): ReplyFields {
    const { op, key = '', limit = 10_000 } = request;
    const at = this.rev;
    if (op === 'changes') return this.#readChanges(request);
    if (op === 'lock.wait') return { ...this.#readLockTurn(request), at };
    if (op === 'lease.get') {
      const lease = Number(request.lease);
      if (!this.#leases.has(lease)) return errorReply('LEASE_EXPIRED');
      return { ...this.#describeLease(lease), keys: this.#keysOf(lease), at };
    }
    if (op === 'lease.list') {
      const ids = [...this.#leases.keys()].sort((a, b) => a - b);
      const leases = ids.slice(0, limit).map((id) => this.#describeLease(id));
      return { leases, more: ids.length > limit, at };
    }
    return { ...this.#readKeys(request, true), ...(request.withTtl && this.#describeTtl(key)) };
  }

  #readLockTurn(request: KvRequest): ReplyFields {
    const own = this.keys.get(request.key ?? '');
    if (!own || own.rev !== request.rev) return { held: false };
    const ahead = this.#keysIn(request).findLast(
      (key) => (this.keys.get(key) as StoredValue).created < own.created,
    );
    return ahead === undefined ? { held: true } : { held: false, ahead };
  }

  #describeTtl(key: string): ReplyFields {
    const found = this.keys.get(key);
    const ownEnd = found?.expiresAt && found.expiresAt - this.#time.downtime;
    const expiresAt = ownEnd ?? this.#leases.get(found?.lease ?? 0)?.expiresAt;
    return expiresAt === undefined ? {} : { remaining: this.#remaining(expiresAt) };
  }

  #describeLease(lease: number): ReplyFields {
    const { ttl, expiresAt } = this.#leases.get(lease) as Expiring;
    return { lease, ttl, remaining: this.#remaining(expiresAt) };
  }

  #remaining(expiresAt: number): number {
    return Math.max(0, expiresAt - CLOCK_STEP_MS - this.#now);
  }

  #readKeys(request: KvRequest, withLease: boolean): ReplyFields {
    const { op, key = '', limit = 100, reverse, keysOnly, countOnly } = request;
    const at = this.rev;
    const describe = (name: string): ReplyFields => {
      const { value, rev, created, version, lease } = this.keys.get(name) as StoredValue;
      const leaseField = withLease && lease !== undefined && { lease };
      return { ...(!keysOnly && { value }), rev, created, version, ...leaseField };
    };
    if (op === 'get')
      return this.keys.has(key) ? { found: true, ...describe(key), at } : { found: false, at };
    const keys = this.#keysIn(request);
    if (countOnly) return { count: keys.length, at };
    const page = (reverse ? keys.toReversed() : keys).slice(0, limit);
    const entries = page.map((name) => ({ key: name, ...describe(name) }));
    return { entries, more: keys.length > limit, at };
  }

  #readChanges({ since = 0, prefix = '', limit = 100, withLeases }: KvRequest): ReplyFields {
    const after = this.changes.filter(({ rev, key }) => rev > since && key.startsWith(prefix));
    const detailsAt = (i: number) => this.#details.get(after[i]?.rev ?? 0);
    const changes = after.slice(0, limit).map((change, i) => {
      const { entry, lease } = detailsAt(i) ?? {};
      const continues = entry !== undefined && entry === detailsAt(i + 1)?.entry;
      return { ...change, ...(withLeases && lease && { lease }), ...(continues && { continues }) };
    });
    const boundaries = detailsAt(0) && { boundaries: true };
    const gaps = this.#gaps.filter(([, to]) => to > since);
    return {
      changes,
      at: this.rev,
      more: after.length > limit,
      ...boundaries,
      ...(gaps.length > 0 && { gaps }),
    };
  }
}

/** Compares a reply with the model's, except that any `remaining` in it may be lower. */
function matchesModelReply(actual: unknown, expected: unknown, name = ''): boolean {
  if (name === 'remaining') return Number(actual) >= 0 && Number(actual) <= Number(expected);
  if (!isContainer(actual) || !isContainer(expected)) return actual === expected;
  const names = Object.keys({ ...actual, ...expected });
  return names.every((field) => matchesModelReply(actual[field], expected[field], field));
}

function listBehind({ behind = [] }: KvRequest): readonly number[] {
  const [first = 0, bits] = [behind].flat();
  if (!(bits instanceof Uint8Array)) return [behind].flat() as number[];
  const flags = [...bits].flatMap((byte) => [...byte.toString(2).padStart(8, '0')].reverse());
  return flags.flatMap((flag, i) => (flag === '1' ? Number(first) + i : []));
}

function isContainer(value: unknown): value is ReplyFields {
  return typeof value === 'object' && value !== null;
}

/** Returns the error with which the result of a step rejects its transaction, or null. */
function toStepError(result: ReplyFields): ReplyFields | null {
  const { ok, lost } = result;
  if (Array.isArray(lost) && lost.length > 0) return errorReply('JOB_LOST');
  return ok === false ? result : null;
}

function errorReply(code: string): ReplyFields {
  return { ok: false, code };
}

function byteOrder(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
