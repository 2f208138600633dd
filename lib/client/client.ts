import '../util/require-node.ts';
import { Rejection } from '../machine/rejection.ts';
import type { OperationName } from '../protocol/client/operations.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { brand } from '../util/brand.ts';
import { ConfigError } from '../util/errors.ts';
import { checkClientRuntime } from '../util/platform.ts';
import { Calls } from './calls/calls.ts';
import { createRemote, type RemoteOf } from './calls/remote-machine.ts';
import { checkCloseOptions } from './calls/validate.ts';
import { Closure, JOBS_WAIT_MS } from './common/closure.ts';
import { RaftmqError } from './common/error.ts';
import { PRIVATE_LINK } from './common/internal-options.ts';
import type { ItemStream, WatchObserver } from './common/item-stream.ts';
import type * as Op from './common/operations.ts';
import {
  type ClientOptions,
  type EventsOptions,
  type LocalOptions,
  resolveClientOptions,
  type SubscribeOptions,
  type WatchOptions,
} from './common/options.ts';
import {
  type Arguments,
  NO_OPTIONS,
  type RawRequestOptions,
  type RequestOptions,
  type Result,
} from './common/request.ts';
import type { ClientState } from './connections/state.ts';
import { Channel } from './features/channels/channel.ts';
import { Channels } from './features/channels/channels.ts';
import type { ChannelSubscription } from './features/channels/subscription.ts';
import { HeldLeases } from './features/leases/held-leases.ts';
import type { KeepAliveLease } from './features/leases/keep-alive-lease.ts';
import type { RegisterOptions, Registration } from './features/leases/registration.ts';
import { UpkeepClient } from './features/leases/upkeep.ts';
import type { WaitOptions } from './features/leases/wait-options.ts';
import { Contenders } from './features/locks/contenders.ts';
import { Election } from './features/locks/election.ts';
import type { Lock } from './features/locks/lock.ts';
import { WaitQueue } from './features/locks/wait-queue.ts';
import { finishJobs } from './features/queues/finish-jobs.ts';
import { rejectQueueSettings } from './features/queues/options.ts';
import { listQueues, Queue, type QueueReadOptions } from './features/queues/queue.ts';
import { Queues } from './features/queues/queues.ts';
import type { QueueInfo } from './features/queues/types.ts';
import { EventFeeds } from './features/watch/event-feeds.ts';
import type { ClusterEvent, EventStream } from './features/watch/events.ts';
import type { AnyItem, Ready, Reread, WatchItem } from './features/watch/items.ts';
import { type Mirror, MirrorMap } from './features/watch/mirror.ts';
import { createWatchManager } from './features/watch/setup.ts';
import type { Watch } from './features/watch/watch.ts';
import type { WatchManager } from './features/watch/watches.ts';
import type { Platform } from './platform/platform.ts';
import { PrivateLink, type PrivateLinkEnds } from './platform/private-link.ts';
import { SYSTEM_PLATFORM } from './platform/system-platform.ts';
import { TestClock } from './platform/test-clock.ts';
import { Coordinator } from './requests/coordinator.ts';
import { findVersionError } from './requests/version-check.ts';

export type { CommandOptions, QueryOptions, Remote, RemoteOf } from './calls/remote-machine.ts';
export type * from './common/operations.ts';
export type { Election, ElectionLeader } from './features/locks/election.ts';
export type { LockState } from './features/locks/lock.ts';
export type * from './features/queues/types.ts';
export type { Worker } from './features/queues/worker.ts';
export type {
  Arguments,
  Channel,
  ChannelSubscription,
  ClientOptions,
  ClientState,
  ClusterEvent,
  EventStream,
  EventsOptions,
  ItemStream,
  KeepAliveLease,
  Lock,
  Mirror,
  Queue,
  RawRequestOptions,
  Ready,
  RegisterOptions,
  Registration,
  RequestOptions,
  Reread,
  Result,
  SubscribeOptions,
  WaitOptions,
  Watch,
  WatchItem,
  WatchObserver,
  WatchOptions,
};
export { ConfigError, RaftmqError, Raw, Rejection };

/**
 * Creates a client for a cluster. Returns immediately; connections are established in the
 * background, and requests wait for them.
 * @example
 * const client = connect({ endpoints: ['tcp://127.0.0.1:7201'] });
 * await client.put('greeting', 'hello');
 * const { value } = await client.get('greeting'); // 'hello'
 * await client.close();
 */
export function connect(options: ClientOptions | LocalOptions): Client {
  checkClientRuntime();
  return new Client(options);
}

/**
 * A raftmq client. It keeps one connection to each node, finds the leader and fails over
 * automatically.
 *
 * Concurrent requests are batched, so start many before awaiting them for the best throughput. Calls
 * for the same key or queue take effect in the order of the calls, and others in any order.
 *
 * The client retries a request until its deadline when that is safe,
 * and a retried write takes effect only once. A failed request rejects with a `RaftmqError`, whose
 * `outcome` indicates whether it may have taken effect.
 *
 * The client keeps the process alive until it is closed.
 */
export class Client {
  static {
    brand(Client, 'Client');
  }

  readonly #coordinator: Coordinator;
  readonly #calls: Calls;
  readonly #watches: WatchManager;
  readonly #events: EventFeeds;
  readonly #contenders: Contenders;
  readonly #leases: HeldLeases;
  readonly #queues: Queues;
  readonly #channels: Channels;
  /** Set by the first call to `close`. Resolves when the sockets have closed. */
  #closed: Promise<void> | null = null;

  /** Creates a client, as `connect` does. */
  constructor(options: ClientOptions | LocalOptions);
  /** @internal The simulator supplies its own clock, randomness and connections. */
  constructor(options: ClientOptions | LocalOptions, platform: Platform);
  constructor(options: ClientOptions | LocalOptions, ownPlatform?: Platform) {
    const settings = resolveClientOptions(options);
    const testClock = TestClock.find(settings.endpoints);
    const link = (options as { readonly [PRIVATE_LINK]?: PrivateLinkEnds })[PRIVATE_LINK];
    const system = link ? new PrivateLink(link).applyTo(SYSTEM_PLATFORM) : SYSTEM_PLATFORM;
    const platform = ownPlatform ?? testClock?.applyTo(system) ?? system;
    const closure = new Closure(this);
    this.#coordinator = new Coordinator(platform, settings, closure);
    this.#calls = new Calls(this.#coordinator);
    const { clock, stalls, dispatcher } = this.#coordinator;
    this.#watches = createWatchManager(this.#coordinator);
    this.#events = new EventFeeds(this.#coordinator);
    const client = new UpkeepClient(this.#coordinator, this.#watches);
    const context = {
      client,
      clock,
      stalls,
      jobContext: dispatcher.jobContext,
      closure,
      findVersionError: () => findVersionError(this.#coordinator.nodes),
      processName: platform.processName,
      omitsStackFrames: platform.omitsStackFrames,
      requestBytesMax: settings.requestBytesMax,
    };
    this.#contenders = new Contenders(context, settings.awaitStart);
    this.#leases = new HeldLeases(context);
    this.#queues = new Queues(this.#calls, context, settings, options.pendingMax);
    closure.finishJobs = (waitMs, scope) => finishJobs(this.#queues, waitMs, scope);
    this.#channels = new Channels(this.#coordinator, options.pendingMax);
    testClock?.listen(this.#queues, this.#queues.closed);
  }

  /**
   * The state of the connection to the cluster. It is accurate within seconds, even on an idle client.
   * @example
   * if (client.state === 'unavailable') console.log('mirrors and watches may be out of date');
   */
  get state(): ClientState {
    return this.#coordinator.monitor.states.state;
  }

  /**
   * Yields the current state, and then each change. The stream ends after `closed`.
   * @example
   * for await (const state of client.states()) {
   *   if (state === 'ready') break;
   * }
   */
  states(): ItemStream<ClientState> {
    return this.#coordinator.monitor.states.openStream();
  }

  /**
   * Writes a value under a key. The value can be anything that msgpack can represent. With `ttlMs`,
   * the key expires after that time.
   * @example
   * await client.put('orders/7', { item: 'tea', count: 2 });
   * await client.put('online/7', true, { ttlMs: 30_000 });
   */
  put(
    key: string,
    value: unknown,
    options: Op.PutOptions & Op.TtlOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Op.PutResult> {
    return this.#call('put', { key, value }, options);
  }

  /**
   * Reads a key. If it does not exist, `found` is false and `value` is undefined.
   * @example
   * const { found, value = 'blue', rev } = await client.get('settings/colour');
   */
  get<Value = unknown>(key: string, options: Op.GetOptions & RequestOptions = NO_OPTIONS) {
    return this.#call<Op.GetResult<Value> | Op.MissingKeyResult>('get', { key }, options);
  }

  /**
   * Deletes a key. `deleted` indicates whether it existed.
   * @example
   * const { deleted } = await client.delete('orders/7');
   */
  delete(key: string, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.DeleteResult>('delete', { key }, options);
  }

  /**
   * Atomically deletes the keys that start with `prefix`, of which there may be up to 10,000. With
   * `atomic: false`, it deletes any number in parts. An empty prefix requires `all: true`.
   * @example
   * const { deleted } = await client.deletePrefix('carts/7/');
   * await client.deletePrefix('cache/', { atomic: false });
   */
  deletePrefix(prefix: string, options: Op.DeleteRangeOptions & RequestOptions = NO_OPTIONS) {
    return this.#calls.deleteRange({ prefix }, options);
  }

  /**
   * Atomically deletes up to 10,000 keys from `from` (inclusive) to `to` (exclusive), or any
   * number in parts with `atomic: false`. A null bound is open. If both are null, `all: true` is
   * required.
   * @example
   * const { deleted } = await client.deleteRange('log/2024', 'log/2025');
   */
  deleteRange(
    from: string | null,
    to: string | null,
    options: Op.DeleteRangeOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Op.DeleteRangeResult> {
    return this.#calls.deleteRange({ from, to }, options);
  }

  /**
   * Atomically adds `by` to a 64-bit integer. A missing key counts as 0. An existing key keeps its TTL
   * or lease, so `ttlMs` gives a counter that restarts after a fixed window. The result then also has
   * the time `remaining` in that window.
   * @example
   * const { value } = await client.increment('downloads');
   * await client.increment('seats', -2);
   * const { remaining } = await client.increment('requests/ada', 1, { ttlMs: 60_000 });
   */
  increment<Value extends number | bigint = number>(
    key: string,
    by: number | bigint = 1,
    options: Op.IncrementOptions & RequestOptions = NO_OPTIONS,
  ) {
    return this.#call<Op.IncrementResult<Value>>('increment', { key, by }, options);
  }

  /**
   * Makes an existing key expire after `ttlMs`, or never if that is null. This replaces the key's TTL
   * or lease, and keeps its value.
   * @example
   * const { found } = await client.expire('sessions/7', 30 * 60_000);
   */
  expire(key: string, ttlMs: number | null, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.ExpireResult>('expire', { key, ttlMs }, options);
  }

  /**
   * Compares and swaps: writes `value` only if the key matches `expect`. Otherwise `swapped` is
   * false and `current` holds the existing value.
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
  ): Promise<Op.CasResult<Value>> {
    return this.#calls.cas(key, expect, value, options);
  }

  /**
   * Reads a key, applies `change` and writes the result, retrying if another client wrote the key
   * in between. `change` receives undefined for a missing key, and can return undefined to skip the
   * write. The key keeps its TTL or lease unless `options` gives another. `timeoutMs` and `signal`
   * apply to the whole call.
   * @example
   * const visits = await client.update('visits', (count = 0) => count + 1);
   */
  update<Value>(
    key: string,
    change: (value: Value | undefined) => Value | undefined | Promise<Value | undefined>,
    options: Op.CasOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Value | undefined> {
    return this.#calls.update(key, change, options);
  }

  /**
   * Reads the keys from `from` (inclusive) to `to` (exclusive) in byte order. A null bound is open.
   * Without `limit`, it returns all of them, as `prefix` does.
   * To type the values, cast the result to `RangeResult<Value>`, or use `readAll<Value>`.
   * @example
   * const { entries, more } = await client.range('orders/100', 'orders/200', { limit: 10 });
   */
  range(
    from: string | null,
    to: string | null,
    options: Op.RangeOptions & RequestOptions = NO_OPTIONS,
  ) {
    // `range` and `prefix` must not be generic or overloaded. TypeScript would then reject a loop
    // that computes `from` from the previous page, with TS7022.
    const bounds = { ...(from != null && { from }), ...(to != null && { to }) };
    return this.#calls.list('range', bounds, options) as Promise<Op.RangeResult>;
  }

  /**
   * Reads all keys that start with `prefix` as of one revision, or one page of them with `limit`. For the
   * next page, set `from` to the last key followed by `'\0'`. `timeoutMs` applies to each request.
   * To type the values, cast the result to `RangeResult<Value>`, or use `readAll<Value>`.
   * @example
   * for (const { key, value } of (await client.prefix('orders/')).entries) console.log(key, value);
   */
  prefix(prefix: string, options: Op.PrefixOptions & RequestOptions = NO_OPTIONS) {
    return this.#calls.list('range', { prefix }, options) as Promise<Op.RangeResult>;
  }

  /**
   * Counts the keys that start with `prefix`.
   * @example
   * const orders = await client.count('orders/');
   */
  async count(
    prefix = '',
    options: Op.CountOptions & RequestOptions = NO_OPTIONS,
  ): Promise<number> {
    return (await this.#call<{ count: number }>('range', { prefix, countOnly: true }, options))
      .count;
  }

  /**
   * Reads all keys that start with `prefix` as of one revision, however many pages that takes.
   * `timeoutMs` and `signal` apply to the whole call.
   * @example
   * const { entries, at } = await client.readAll({ prefix: 'orders/' });
   */
  readAll<Value = unknown>(
    options: Op.ReadAllOptions & RequestOptions = {},
  ): Promise<Op.ReadAllResult<Value>> {
    return this.#calls.readAll(options) as Promise<Op.ReadAllResult<Value>>;
  }

  /**
   * Runs an atomic transaction: `then` if all conditions hold, and `else` otherwise.
   * @example
   * const { succeeded } = await client.txn({
   *   if: [{ key: 'stock/tea', expect: { value: 1 } }],
   *   then: [{ op: 'delete', key: 'stock/tea' }, { op: 'put', key: 'orders/8', value: 'tea' }],
   * });
   */
  txn(txn: Op.Txn, options: RequestOptions = NO_OPTIONS): Promise<Op.TxnResult> {
    return this.#call('txn', txn, options);
  }

  /**
   * Grants a lease. Keys attached to it are deleted if it is not renewed within `ttlMs`. Time
   * during which the cluster has no leader counts too.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.put('online/7', true, { lease });
   */
  grantLease(ttlMs: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.LeaseResult>('lease.grant', { ttlMs }, options);
  }

  /**
   * Renews a lease for its full TTL. Fails with `LEASE_EXPIRED` if it has already expired.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.renewLease(lease);
   */
  renewLease(lease: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.LeaseResult>('lease.keep', { lease }, options);
  }

  /**
   * Revokes a lease and deletes its keys immediately.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * await client.revokeLease(lease);
   */
  revokeLease(lease: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.RevokeResult>('lease.revoke', { lease }, options);
  }

  /**
   * Returns the TTL of a lease, the time until it expires, and its keys. Fails with `LEASE_EXPIRED`
   * if it does not exist.
   * @example
   * const { lease } = await client.grantLease(30_000);
   * const { remaining, keys } = await client.leaseInfo(lease);
   */
  leaseInfo(lease: number, options: Op.ReadOptions & RequestOptions = NO_OPTIONS) {
    return this.#call<Op.LeaseInfo>('lease.get', { lease }, options);
  }

  /**
   * Lists all leases by ascending ID.
   * @example
   * for (const { lease, remaining } of await client.listLeases()) console.log(lease, remaining);
   */
  async listLeases(
    options: Op.ReadOptions & RequestOptions = NO_OPTIONS,
  ): Promise<Op.LeaseSummary[]> {
    return (await this.#calls.listAll('lease.list', options))['leases'] as Op.LeaseSummary[];
  }

  /**
   * Grants a lease and renews it automatically until it or the client is closed. Its `signal` aborts
   * as soon as the lease may have expired.
   * @example
   * const lease = await client.lease(10_000);
   * await client.put('workers/7', 'here', { lease: lease.id });
   * await lease.close(); // Also deletes the key.
   */
  lease(ttlMs: number, options: RequestOptions = NO_OPTIONS): Promise<KeepAliveLease> {
    return this.#leases.lease(ttlMs, options);
  }

  /**
   * Keeps a key present for as long as this process runs. The key expires `ttlMs` after the process
   * has died, and is written again if it was lost in an outage. `timeoutMs` and `signal` apply only to
   * the first write.
   * @example
   * const registration = await client.register('services/api/host-7', { port: 8080 });
   * await registration.close(); // Deletes the key.
   */
  register(key: string, value: unknown, options: RegisterOptions = {}): Promise<Registration> {
    return this.#leases.register(key, value, options);
  }

  /**
   * Acquires the distributed lock `name`. Waiters acquire it in order of arrival. Each
   * waiter, like each registration, counts against the setting `client.leases`.
   * @example
   * const lock = await client.lock('reports');
   * try {
   *   if (!lock.signal.aborted) console.log(`holding the lock, fence ${lock.fence}`);
   * } finally {
   *   await lock.release();
   * }
   */
  async lock(name: string, options: WaitOptions = {}): Promise<Lock> {
    return await new WaitQueue(this.#contenders, 'locks', name).acquire(null, options);
  }

  /**
   * Acquires the distributed lock `name` if it is free. Otherwise it returns null without waiting.
   * @example
   * const lock = await client.tryLock('reports');
   * if (lock === null) console.log('another process holds the lock');
   * else await lock.release();
   */
  async tryLock(name: string, options: WaitOptions = {}): Promise<Lock | null> {
    return await new WaitQueue(this.#contenders, 'locks', name).tryAcquire(options);
  }

  /**
   * Returns a handle for the leader election `name`, which elects one of several processes.
   * @example
   * const election = client.election('reports');
   * await election.campaign('host-7'); // Waits until this process is the leader.
   * console.log(await election.leader());
   * await election.resign();
   */
  election<Value = unknown>(name: string): Election<Value> {
    return new Election<Value>(this.#contenders, name);
  }

  /**
   * Returns a handle for the durable work queue `name`. The first publish creates the queue.
   * @example
   * const emails = client.queue('emails');
   * await emails.publish({ to: 'ada@example.com' });
   * const worker = emails.work(({ value }) => console.log(value), { concurrency: 8 });
   * await worker.close();
   */
  queue<Value = unknown>(name: string): Queue<Value>;
  queue<Value = unknown>(name: string, settings?: unknown): Queue<Value> {
    rejectQueueSettings(settings);
    return new Queue<Value>(this.#queues, name);
  }

  /**
   * Lists the work queues by name, with their counts.
   * @example
   * for (const { name, ready, dead } of await client.queues()) console.log(name, ready, dead);
   */
  queues(options: QueueReadOptions = NO_OPTIONS): Promise<QueueInfo[]> {
    return listQueues(this.#queues, options);
  }

  /**
   * Returns a handle for the channel `name`, whose messages reach its current subscribers on all
   * nodes. They are not stored.
   * @example
   * const news = client.channel('news');
   * const subscription = news.subscribe({ onGap: () => console.log('some news may be missing') });
   * await subscription.ready;
   * await news.send({ title: 'Tea is back' });
   * for await (const message of subscription) {
   *   console.log(message);
   *   break; // Leaving the loop closes the subscription.
   * }
   */
  channel<Value = unknown>(name: string): Channel<Value> {
    return new Channel<Value>(this.#channels, name);
  }

  /**
   * Returns a local `Map` of the keys under `prefix` that is kept up to date. Resolves once all
   * current keys are loaded. `signal` limits only that wait.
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
   * Reads all changes after revision `since`, or one page of them with `limit`. Fails with `COMPACTED`
   * if they are no longer kept.
   * @example
   * const { changes, at } = await client.changes(0, { prefix: 'orders/' });
   */
  changes<Value = unknown>(
    since: number,
    options: Op.ChangesOptions & RequestOptions = NO_OPTIONS,
  ) {
    return this.#calls.list('changes', { since }, options) as Promise<Op.ChangesResult<Value>>;
  }

  /**
   * Watches a prefix or a single key. Each change is delivered once and in order, starting now or
   * after a given revision.
   * @example
   * await client.put('orders/9', 'tea');
   * for await (const { rev, key, value } of client.watch({ prefix: 'orders/', since: 0 })) {
   *   console.log(rev, key, value);
   *   break; // Leaving the loop closes the watch.
   * }
   */
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true; readonly onCompacted: 'reread' },
  ): Watch<WatchItem<Value> | Ready>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly initial: true },
  ): Watch<Op.Change<Value> | Ready>;
  watch<Value = unknown>(
    options: WatchOptions & { readonly onCompacted: 'reread' },
  ): Watch<WatchItem<Value>>;
  watch<Value = unknown>(options?: WatchOptions): Watch<Op.Change<Value>>;
  watch(options: WatchOptions = {}): Watch<Op.Change> | Watch<AnyItem> {
    return this.#watches.open(options);
  }

  /**
   * Subscribes to the events of every node whose topics start with one of `topics`. Events can be
   * lost, so use `watch` to follow keys.
   * @example
   * const events = client.events(['raft.leader', 'kv.orders/']);
   * await events.ready;
   * await client.put('orders/10', 'tea');
   * for await (const { topic, node } of events) {
   *   console.log(topic, node);
   *   break; // Leaving the loop closes the stream.
   * }
   */
  events(topics: string | readonly string[] = [], options: EventsOptions = {}): EventStream {
    return this.#events.open(topics, options);
  }

  /**
   * Returns the status of one node, preferably the leader.
   * @example
   * const { node, role, leader, rev } = await client.status();
   */
  status(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.Status>('status', {}, options);
  }

  /**
   * Returns the cluster's members and their endpoints.
   * @example
   * for (const { id, role, client: endpoint } of (await client.members()).members) {
   *   console.log(id, role, endpoint);
   * }
   */
  members(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('members', {}, options);
  }

  /**
   * Takes a snapshot on one node, preferably the leader. This takes as long as copying the
   * database.
   * @example
   * const { index, bytes } = await client.snapshot({ timeoutMs: 60_000 });
   */
  snapshot(options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.SnapshotResult>('snapshot', {}, options);
  }

  /**
   * Adds a node as a learner. It becomes a voter once it has caught up, unless `learner` is true.
   * @example
   * const url = (port) => `tcp://127.0.0.1:${port}`;
   * await client.addMember({ id: 4, peer: url(7104), client: url(7204), events: url(7304) });
   */
  addMember(
    node: Op.NodeToAdd,
    options: { readonly learner?: boolean | undefined } & RequestOptions = NO_OPTIONS,
  ) {
    return this.#call<Op.MembersResult>('member.add', { node }, options);
  }

  /**
   * Promotes a learner to a voter. Fails with `NOT_READY` if it has not caught up.
   * @example
   * await client.promoteMember(4);
   */
  promoteMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.promote', { node: id }, options);
  }

  /**
   * Demotes a voter to a learner.
   * @example
   * await client.demoteMember(4);
   */
  demoteMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.demote', { node: id }, options);
  }

  /**
   * Removes a node from the cluster. The removed node stops; if it is the leader, it transfers
   * its leadership.
   * @example
   * await client.removeMember(4);
   */
  removeMember(id: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.remove', { node: id }, options);
  }

  /**
   * Updates the endpoints of a member that is stopped or unreachable. It fails with `BAD_REQUEST`
   * for a running member, which reports its endpoints by itself when it restarts.
   * @example
   * const url = (port) => `tcp://10.0.0.4:${port}`;
   * await client.updateMember({ id: 4, peer: url(7104), client: url(7204), events: url(7304) });
   */
  updateMember(node: Op.NodeToAdd, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.update', { node }, options);
  }

  /**
   * Applies several membership changes atomically.
   * @example
   * await client.changeMembers([{ op: 'promote', id: 4 }, { op: 'remove', id: 3 }]);
   */
  changeMembers(changes: readonly Op.MemberChange[], options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.MembersResult>('member.change', { changes }, options);
  }

  /**
   * Transfers leadership to the voter `to`, or to the first voter that is ready. After a `TIMEOUT`,
   * the transfer may still complete.
   * @example
   * const { leader } = await client.transfer();
   */
  transfer(to?: number, options: RequestOptions = NO_OPTIONS) {
    return this.#call<Op.TransferResult>('transfer', to === undefined ? {} : { to }, options);
  }

  /**
   * Returns the commands and queries of the machine that the cluster replicates with `replicate`.
   * @example
   * const { commands } = client.machine('bank');
   * await commands['book']?.({ account: 'ada', amount: 5 });
   */
  machine<Definition = unknown>(name: string): RemoteOf<Definition> {
    return createRemote<Definition>(name, (op, args, options) =>
      this.#coordinator.submit(op, args, options),
    );
  }

  /**
   * Sends any operation by its wire name. Use it for operations that have no method of their own.
   * The argument names `op`, `id`, `timeout`, `session` and `seq` belong to the protocol.
   * @example
   * const { found } = await client.request('get', { key: 'greeting' });
   * @returns The fields of the reply, without the request ID.
   */
  request(
    op: Op.AnyOperation,
    args: Arguments = {},
    options: RawRequestOptions = NO_OPTIONS,
  ): Promise<Result> {
    return this.#calls.request(op, args, options);
  }

  /**
   * Closes the client's workers, and gives running jobs 5 s to finish. It then releases the client's
   * locks, leaderships, leases, registrations and jobs, closes all sockets and rejects pending requests.
   * With `waitMs`, it waits up to that long instead, and also for the replies to those requests.
   * @example
   * client.put('last/words', 'goodbye');
   * await client.close({ waitMs: 1000 });
   */
  async close(options: { readonly waitMs?: number | undefined } = {}): Promise<void> {
    const waitMs = checkCloseOptions(options);
    const jobsMs = options.waitMs ?? JOBS_WAIT_MS;
    const { clock } = this.#coordinator;
    const endMs = clock.now() + waitMs;
    if (jobsMs > 0 && this.#queues.stopConsumers()) await finishJobs(this.#queues, jobsMs, 'own');
    const hasUnsent = (): boolean => this.#queues.isPublishing || this.#channels.isSending;
    if (waitMs > 0) await this.#coordinator.drain(endMs - clock.now(), hasUnsent);
    this.#closed ??= this.#close();
    await this.#closed;
  }

  async #close(): Promise<void> {
    this.#coordinator.monitor.states.close();
    const released = Promise.all([
      this.#contenders.close(() => this.#coordinator.dispatcher.awaitsOutcome('lock.join')),
      this.#leases.close(),
      this.#queues.close(),
    ]);
    // Wait only if there is something to release. Otherwise close synchronously, so that the client
    // rejects further requests immediately.
    if (this.#contenders.isBusy || this.#leases.isBusy || this.#queues.hasConsumers) await released;
    const revocations = this.#coordinator.closure.revocations;
    if (revocations?.size) await revocations.beforeDisconnect?.();
    const feeds = [this.#channels.close(), this.#watches.close(), this.#events.close()];
    await this.#coordinator.close(Promise.all(feeds));
    this.#coordinator.closure.finished.abort();
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #call<T>(op: OperationName, args: Arguments, options: object & RequestOptions): Promise<T> {
    return this.#calls.call(op, args, options) as Promise<T>;
  }
}
