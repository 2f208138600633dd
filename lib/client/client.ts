import { Raw } from '../protocol/msgpack/raw.ts';
import { ConfigError } from '../util/errors.ts';
import { type CasRequests, casByValue, expectsContainer } from './cas-by-value.ts';
import { RaftmqError } from './error.ts';
import type * as Op from './operations.ts';
import { type ClientOptions, resolveClientOptions, type WatchOptions } from './options.ts';
import { Election } from './recipes/election.ts';
import { KeepAliveLease } from './recipes/keep-alive-lease.ts';
import type { Lock } from './recipes/lock.ts';
import { type Mirror, MirrorMap } from './recipes/mirror.ts';
import { type WaitOptions, WaitQueue } from './recipes/wait-queue.ts';
import {
  type Arguments,
  clientError,
  NO_OPTIONS,
  type RequestOptions,
  type Result,
} from './request.ts';
import { ClientTransport } from './transport.ts';
import type { AnyItem, Ready, Reread, WatchItem } from './watch/items.ts';
import type { Watch, WatchObserver } from './watch/watch.ts';

export type * from './operations.ts';
export type { Election, ElectionLeader as Elected } from './recipes/election.ts';
export type {
  Arguments,
  ClientOptions,
  KeepAliveLease as KeptLease,
  Lock,
  Mirror,
  Ready,
  RequestOptions,
  Reread,
  Result,
  WaitOptions,
  Watch,
  WatchItem,
  WatchObserver,
  WatchOptions,
};
export { ConfigError, RaftmqError, Raw };

/**
 * Connects to a cluster. Returns at once: connections are made in the background, and requests wait
 * for them.
 * @example
 * const client = connect({ endpoints: ['tcp://127.0.0.1:7201'] });
 * await client.put('greeting', 'hello');
 * const { value } = await client.get('greeting'); // 'hello'
 * await client.close();
 */
export function connect(options: ClientOptions): Client {
  return new Client(options);
}

/**
 * A client of a cluster, through one connection to each of its nodes. What is asked together leaves
 * together, so make many requests before awaiting any: these may take effect in any order.
 * What is safe to repeat is repeated until the deadline, and writes take effect once. Every
 * rejection is a RaftmqError, and its `outcome` says whether the request may have had an effect. It
 * keeps its process alive until it is closed.
 */
export class Client {
  readonly #transport: ClientTransport;
  #closed: Promise<void> | null = null;

  constructor(options: ClientOptions) {
    this.#transport = new ClientTransport(resolveClientOptions(options));
  }

  /**
   * Writes `value`, anything that msgpack can hold, under `key`. With `ttlMs` the key ends by
   * itself after that time.
   * @example
   * await client.put('orders/7', { item: 'tea', count: 2 });
   * await client.put('online/7', true, { ttlMs: 30_000 });
   */
  put(
    key: string,
    value: unknown,
    options: Op.PutOptions & Op.TtlOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Op.PutResult> {
    if (options.ttlMs === undefined)
      return this.#call<Op.PutResult>('put', { key, value }, options);
    return this.#putWithTtl(key, value, options.ttlMs, { ...options, ttlMs: undefined });
  }

  async #putWithTtl(
    key: string,
    value: unknown,
    ttlMs: number,
    options: Op.PutOptions & Op.TtlOptions & RequestOptions,
  ): Promise<Op.PutResult> {
    if (options.lease !== undefined) {
      throw clientError('put', 'BAD_REQUEST', 'a key ends with its lease or after ttlMs, not both');
    }
    const { lease } = await this.grantLease(ttlMs, options);
    return await this.#call<Op.PutResult>('put', { key, value, lease }, options);
  }

  /**
   * What is under `key`: `value` is undefined if there is nothing.
   * @example
   * const { found, value = 'blue', rev } = await client.get('settings/colour');
   */
  get<Value = unknown>(key: string, options: Op.ReadOptions & RequestOptions = NO_OPTIONS) {
    return this.#call<Op.GetResult<Value> | Op.MissingKeyResult>('get', { key }, options);
  }

  /**
   * Removes a key; `deleted` says whether it was there.
   * @example
   * const { deleted } = await client.delete('orders/7');
   */
  delete(key: string, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.DeleteResult>('delete', { key }, options);
  }

  /**
   * Writes `value` if the key is what `expect` says; else says what it is.
   * @example
   * const { swapped } = await client.cas('owner', { absent: true }, 'me');
   * const { rev } = await client.put('stock', 5);
   * await client.cas('stock', { rev }, 4);
   */
  cas<Value = unknown>(
    key: string,
    expect: Op.Expect,
    value: unknown,
    options: Op.CasOptions & RequestOptions = NO_OPTIONS,
  ) {
    const requests: CasRequests<Value> = {
      cas: (expect, value) => this.#call('cas', { key, expect, value }, options),
      get: () => this.get(key, { timeoutMs: options.timeoutMs, signal: options.signal }),
    };
    return expectsContainer(expect)
      ? casByValue(requests, expect, value)
      : requests.cas(expect, value);
  }

  /**
   * Reads a key, and writes what `change` makes of its value, again while somebody else writes it
   * in between. `change` is given undefined for a key that is not there, and may return undefined
   * to leave it as it is.
   * @example
   * const visits = await client.update('visits', (count = 0) => count + 1);
   */
  async update<Value>(
    key: string,
    change: (value: Value | undefined) => Value | undefined | Promise<Value | undefined>,
    options: Op.CasOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Value | undefined> {
    const { lease, ...readOptions } = options;
    for (;;) {
      const current = await this.get<Value>(key, readOptions);
      const next = await change(current.value);
      if (next === undefined) return current.value;
      const expect: Op.Expect = current.found ? { rev: current.rev } : { absent: true };
      const { swapped } = await this.cas(key, expect, next, { ...readOptions, lease });
      if (swapped) return next;
    }
  }

  /**
   * Keys from `from` on and before `to`, in the order of their bytes; null is an open end.
   * @example
   * const { entries, more } = await client.range('orders/100', 'orders/200', { limit: 10 });
   */
  range(
    from: string | null,
    to: string | null,
    options: Op.RangeOptions & RequestOptions = NO_OPTIONS,
  ) {
    const bounds = { from: from ?? undefined, to: to ?? undefined };
    return this.#call<Op.RangeResult>('range', bounds, options);
  }

  /**
   * Keys that start with `prefix`. For the next page give `from`: the last key and a zero
   * character.
   * @example
   * for (const { key, value } of (await client.prefix('orders/')).entries) console.log(key, value);
   */
  prefix(prefix: string, options: Op.PrefixOptions & RequestOptions = NO_OPTIONS) {
    return this.#call<Op.RangeResult>('range', { prefix }, options);
  }

  /**
   * Several steps as one, if all conditions hold: nobody ever sees a part of them.
   * @example
   * const { succeeded } = await client.txn({
   *   if: [{ key: 'stock/tea', expect: { value: 1 } }],
   *   then: [{ op: 'delete', key: 'stock/tea' }, { op: 'put', key: 'orders/8', value: 'tea' }],
   * });
   */
  txn(txn: Op.Txn, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.TxnResult>('txn', txn, options);
  }

  /**
   * Grants a lease: keys that are put with it go when nobody has kept it for `ttlMs`. Without a
   * leader that time does not count.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.put('online/7', true, { lease });
   */
  grantLease(ttlMs: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.LeaseResult>('lease.grant', { ttl: ttlMs }, options);
  }

  /**
   * Lets a lease live for its ttl again. LEASE_EXPIRED if it has ended.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.keepLease(lease);
   */
  renewLease(lease: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.LeaseResult>('lease.keep', { lease }, options);
  }

  /**
   * Ends a lease and deletes its keys now.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.revokeLease(lease);
   */
  revokeLease(lease: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.RevokeResult>('lease.revoke', { lease }, options);
  }

  /**
   * Grants a lease and keeps it, until it is closed; `signal` of it aborts once it may have ended.
   * @example
   * const lease = await client.lease(10_000);
   * await client.put('workers/7', 'here', { lease: lease.id });
   * await lease.close(); // and the key goes with it
   */
  lease(ttlMs: number, options: RequestOptions = NO_OPTIONS): Promise<KeepAliveLease> {
    return KeepAliveLease.open(this, ttlMs, options);
  }

  /**
   * Waits until nobody else has the lock `name`. Those who wait get it in the order in which they came.
   * @example
   * const lock = await client.lock('reports');
   * try {
   *   if (!lock.signal.aborted) console.log(`writes reports, fence ${lock.fence}`);
   * } finally {
   *   await lock.release();
   * }
   */
  async lock(name: string, options: WaitOptions = {}): Promise<Lock> {
    return await new WaitQueue(this, 'locks', name).acquire(null, options);
  }

  /**
   * One leader at a time among programs that do the same work.
   * @example
   * const election = client.election('reports');
   * await election.campaign('host-7'); // waits until it leads
   * console.log(await election.leader());
   * await election.resign();
   */
  election<Value = unknown>(name: string): Election<Value> {
    return new Election<Value>(this, name);
  }

  /**
   * The keys that start with `prefix` as a Map that stays as the cluster has them. Resolves when
   * all are there.
   * @example
   * const settings = await client.mirror('settings/');
   * const colour = settings.get('settings/colour') ?? 'blue';
   * settings.close();
   */
  mirror<Value = unknown>(
    prefix: string,
    options: Pick<RequestOptions, 'signal'> = {},
  ): Promise<Mirror<Value>> {
    return MirrorMap.open<Value>(this, prefix, options);
  }

  /**
   * What was written after the rev `since`; COMPACTED if that is no longer known.
   * @example
   * const { changes, at } = await client.changes(0, { prefix: 'orders/' });
   */
  changes<Value = unknown>(
    since: number,
    options: Op.ChangesOptions & RequestOptions = NO_OPTIONS,
  ) {
    return this.#call<Op.ChangesResult<Value>>('changes', { since }, options);
  }

  /**
   * Every change of the keys with a prefix, or of one key, once and in order, from now or from a
   * rev on.
   * @example
   * await client.put('orders/9', 'tea');
   * for await (const { rev, key, value } of client.watch({ prefix: 'orders/', since: 0 })) {
   *   console.log(rev, key, value);
   *   break; // which ends the watch
   * }
   */
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true; readonly onCompacted: 'reread' },
  ): Watch<AnyItem<Value>>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true },
  ): Watch<Op.Change<Value> | Ready>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly onCompacted: 'reread' },
  ): Watch<WatchItem<Value>>;
  watch<Value = unknown>(options?: WatchOptions): Watch<Op.Change<Value>>;
  watch(options: WatchOptions = {}): Watch<Op.Change> | Watch<AnyItem> {
    return this.#transport.watches.open(options);
  }

  /**
   * What the node that is asked, the leader if possible, says of itself.
   * @example
   * const { node, role, leader, rev } = await client.status();
   */
  status(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.Status>('status', {}, options);
  }

  /**
   * The nodes of the cluster, and where they are.
   * @example
   * for (const { id, role, client: endpoint } of (await client.members()).members) {
   *   console.log(id, role, endpoint);
   * }
   */
  members(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('members', {}, options);
  }

  /**
   * Makes one node, the leader if possible, take a snapshot of its database. Takes as long as
   * copying it.
   * @example
   * const { index, bytes } = await client.snapshot({ timeoutMs: 60_000 });
   */
  snapshot(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.SnapshotResult>('snapshot', {}, options);
  }

  /**
   * Adds a node, as a learner; it votes once it has caught up, unless `learner` says that it is to
   * stay one.
   * @example
   * const at = (port) => `tcp://127.0.0.1:${port}`;
   * await client.addMember({ id: 4, peer: at(7104), client: at(7204), events: at(7304) });
   */
  addMember(
    node: Op.NodeToAdd,
    options: { readonly learner?: boolean | undefined } & RequestOptions = NO_OPTIONS,
  ) {
    return this.#call<Op.MembersResult>('member.add', { node }, options);
  }

  /**
   * Lets a learner vote that has caught up; NOT_READY if it has not.
   * @example
   * await client.promoteMember(4);
   */
  promoteMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.promote', { node: id }, options);
  }

  /**
   * Makes a learner of a voter.
   * @example
   * await client.demoteMember(4);
   */
  demoteMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.demote', { node: id }, options);
  }

  /**
   * Removes a node, which stops; the leader as well, which then hands over.
   * @example
   * await client.removeMember(4);
   */
  removeMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.remove', { node: id }, options);
  }

  /**
   * Writes down where a member is now. A member that runs says so itself.
   * @example
   * const at = (port) => `tcp://10.0.0.4:${port}`;
   * await client.updateMember({ id: 4, peer: at(7104), client: at(7204), events: at(7304) });
   */
  updateMember(node: Op.NodeToAdd, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.update', { node }, options);
  }

  /**
   * Several changes as one step: all of them are made, or none.
   * @example
   * await client.changeMembers([{ op: 'promote', id: 4 }, { op: 'remove', id: 3 }]);
   */
  changeMembers(changes: readonly Op.MemberChange[], options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.change', { changes }, options);
  }

  /**
   * Makes another voter the leader: the node `to`, or the first that is ready. With TIMEOUT it may
   * lead yet.
   * @example
   * const { leader } = await client.transfer();
   */
  transfer(to?: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.TransferResult>('transfer', { to }, options);
  }

  /**
   * Any operation by its name on the wire, for those that have no method here.
   * @example
   * const { found } = await client.request('get', { key: 'greeting' });
   * @returns the reply as it came, without its id.
   */
  request(
    op: Op.AnyOperation,
    args: Arguments = {},
    options: RequestOptions = NO_OPTIONS,
  ): Promise<Result> {
    return this.#transport.submit(op, args, options);
  }

  /**
   * Rejects what is unanswered, after `waitMs` if given, and closes every socket. A worker thread
   * has to wait for that before it ends.
   * @example
   * client.put('last/words', 'goodbye');
   * await client.close({ waitMs: 1000 });
   */
  async close({ waitMs = 0 }: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    if (waitMs > 0) await this.#transport.drain(waitMs);
    this.#closed ??= this.#transport.close();
    await this.#closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #call<T>(op: string, args: Arguments, options: object & RequestOptions): Promise<T> {
    return this.#transport.call(op, args, options) as Promise<T>;
  }
}
