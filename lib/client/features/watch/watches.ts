import type { Selector } from '../../../protocol/selectors.ts';
import { onAbort } from '../../common/abort.ts';
import { type Closure, clientClosed } from '../../common/closure.ts';
import { RaftmqError } from '../../common/error.ts';
import { isFatal } from '../../common/error-policy.ts';
import type { Change, Member, MembersResult } from '../../common/operations.ts';
import {
  type ClientSettings,
  resolveWatchOptions,
  type WatchOptions,
} from '../../common/options.ts';
import type { Arguments, Result } from '../../common/request.ts';
import type { ClientAuth } from '../../platform/auth.ts';
import type { Platform } from '../../platform/platform.ts';
import { type ClientClock, every } from '../../time/clock.ts';
import type { Stall, StallReporter } from '../../time/stalls.ts';
import type { AnyItem } from './items.ts';
import { PrefixGroups } from './prefix-groups.ts';
import type { Distances, PublisherAddress } from './publisher-choice.ts';
import { type Bystander, QueryScheduler } from './query-scheduler.ts';
import type { RevisionRange } from './revision-range.ts';
import { EventSubscriber, type WatchStatus } from './subscriber.ts';
import { ActiveWatch, type Watch } from './watch.ts';
import type { WatchQueryReply } from './watch-state.ts';

export type SubmitRequest = (op: string, args: Arguments) => Promise<Result>;

export type WatchContext = {
  readonly platform: Platform;
  readonly auth: ClientAuth;
  readonly stalls: StallReporter;
  readonly submit: SubmitRequest;
  readonly closure?: Closure | undefined;
  readonly clusterId: () => number | null;
  readonly distances?: Distances;
  readonly locateEvents?: (member: Member) => string;
  /** Called for each status of the node whose events the watches receive. */
  readonly onStatus?: (status: WatchStatus) => void;
};

/**
 * The interval at which each watch checks whether it needs a query, in addition to after each
 * event.
 */
const TICK_MS = 100;

/**
 * Manages a client's watches. They share one event subscription and query through the client's
 * connections.
 */
export class WatchManager {
  readonly #context: WatchContext;
  readonly #clock: ClientClock;
  readonly #stall: Stall;
  readonly #eventEndpoints: readonly string[] | null;
  readonly #subscriber: EventSubscriber;
  readonly #groups: PrefixGroups;
  readonly #queries: QueryScheduler;
  readonly #watches = new Set<ActiveWatch>();
  readonly #bySelector = new Map<Selector, Set<ActiveWatch>>();
  /** The highest revision that a node has reported in its status since the last tick. */
  #clusterRev = 0;
  /** The revision in the last status event. */
  #statusRev = 0;
  #stopTicks: (() => void) | null = null;
  #isClosed = false;

  constructor(
    context: WatchContext,
    settings: Partial<Pick<ClientSettings, 'rawValues' | 'eventEndpoints'>> = {},
  ) {
    const { platform, auth, stalls, clusterId, onStatus } = context;
    this.#context = context;
    this.#clock = platform.clock;
    this.#stall = stalls.track('watch', 'a watch');
    this.#eventEndpoints = settings.eventEndpoints ?? null;
    this.#queries = new QueryScheduler({
      send: (op, args) => this.#request(op, args) as Promise<WatchQueryReply>,
      findBystanders: (prefix, since) => this.#findBystanders(prefix, since),
    });
    this.#subscriber = new EventSubscriber({
      platform,
      auth,
      clusterId,
      rawValues: settings.rawValues ?? false,
      // If the request fails, the subscriber tries again on a later tick.
      publishers: () => this.#fetchPublishers().catch(() => []),
      // Explicit endpoints have no node IDs.
      distances: this.#eventEndpoints ? undefined : context.distances,
      onRange: (range) => this.#groups.divide(range),
      onStatus: (status, range) => {
        // A node that does not follow a leader cannot say that nothing has changed. Unless it makes
        // progress, the watches ask the cluster, and warn if that fails.
        const isStuck = status['leader'] === null && range.upTo === this.#statusRev;
        this.#statusRev = range.upTo;
        if (!isStuck) this.#onRange(this.#watches, range);
        onStatus?.(status);
      },
      onConnected: () => this.#groups.onConnected(),
      onFeedLost: () => {
        for (const { state } of this.#watches) state.onFeedLost();
      },
    });
    this.#groups = new PrefixGroups(
      this.#subscriber,
      (selector, range) => this.#onRange(this.#bySelector.get(selector) ?? [], range),
      {
        random: () => platform.random(),
        defer: (task) => platform.clock.next(task),
        send: (topic) => this.#subscriber.send(topic),
      },
    );
  }

  /** @throws {ConfigError} If an option is invalid. */
  open<T extends AnyItem = Change>(options: WatchOptions): Watch<T> {
    const settings = resolveWatchOptions(options);
    const { signal } = settings;
    const watch: ActiveWatch = new ActiveWatch(settings, () => this.#sendNextQuery(watch));
    const close = (): void => watch.close();
    if (this.#isClosed) watch.fail(clientClosed('watch', this.#context.closure));
    else if (signal?.aborted) close();
    else {
      const stopListening = signal && onAbort(signal, close);
      watch.onEnded = () => {
        stopListening?.();
        this.#remove(watch);
      };
      this.#add(watch);
    }
    return watch as Watch<AnyItem> as Watch<T>;
  }

  get isAnyOpen(): boolean {
    return this.#watches.size > 0;
  }

  /** Records a revision that a node reported in its status. */
  observeClusterRev(rev: number): void {
    if (!this.isAnyOpen) return;
    this.#subscriber.observeClusterRev(rev, this.#clock.now());
    if (rev > this.#clusterRev) this.#clusterRev = rev;
  }

  /**
   * Resolves to the nodes' event endpoints.
   * @throws {RaftmqError} If no node replies.
   */
  async #fetchPublishers(): Promise<readonly PublisherAddress[]> {
    const { locateEvents = ({ events }) => events } = this.#context;
    // The request also establishes the cluster ID, against which events are checked.
    const { members } = (await this.#context.submit('members', {})) as MembersResult;
    return (
      this.#eventEndpoints?.map((events, id) => ({ id, events })) ??
      members.map((member) => ({ id: member.id, events: locateEvents(member) }))
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    // Disconnecting first avoids cancelling each subscription separately.
    const closed = this.#subscriber.close();
    for (const watch of this.#watches) watch.close();
    await closed;
  }

  #add(watch: ActiveWatch): void {
    const { selector } = watch;
    this.#watches.add(watch);
    if (!this.#bySelector.has(selector)) this.#groups.add(selector);
    this.#bySelector.getOrInsert(selector, new Set()).add(watch);
    watch.resolveReadyIfKnown();
    if (this.#stopTicks === null) {
      this.#stopTicks = every(this.#clock, TICK_MS, () => this.#tick());
      this.#subscriber.checkPublisher(this.#clock.now());
    }
    this.#sendNextQuery(watch);
  }

  #remove(watch: ActiveWatch): void {
    this.#watches.delete(watch);
    const watches = this.#bySelector.get(watch.selector);
    if (watches?.delete(watch) && watches.size === 0) {
      this.#bySelector.delete(watch.selector);
      this.#groups.remove(watch.selector);
    }
    if (this.isAnyOpen || this.#stopTicks === null) return;
    this.#stopTicks();
    this.#stall.onProgress();
    this.#stopTicks = null;
  }

  #tick(): void {
    const now = this.#clock.now();
    this.#subscriber.checkPublisher(now);
    for (const watch of this.#watches) {
      watch.state.observeClusterRev(this.#clusterRev, now);
      this.#sendNextQuery(watch, now);
    }
    this.#clusterRev = 0;
  }

  #onRange(watches: Iterable<ActiveWatch>, range: RevisionRange): void {
    const now = this.#clock.now();
    for (const watch of watches) {
      watch.state.onRange(range, now);
      this.#sendNextQuery(watch, now);
    }
  }

  #findBystanders(commonPrefix: string, since: number): readonly Bystander[] {
    return [...this.#watches]
      .filter(({ prefix, state }) => prefix.startsWith(commonPrefix) && state.canUseChanges(since))
      .map((watch) => ({
        selector: watch.selector,
        onPage: (page) => {
          watch.state.onSharedChanges(since, page);
          this.#sendNextQuery(watch);
        },
      }));
  }

  #sendNextQuery(watch: ActiveWatch, now = this.#clock.now()): void {
    const query = watch.hasEnded ? null : watch.state.nextQuery(now, this.#subscriber.feed);
    if (query === null) return;
    this.#queries.schedule({
      query,
      selector: watch.selector,
      isCancelled: () => watch.hasEnded,
      onReply: (reply) => {
        watch.state.onQueryReply(query, reply, this.#clock.now());
        watch.resolveReadyIfKnown();
        this.#sendNextQuery(watch);
      },
    });
  }

  /** Resolves with the result or the error reply. */
  async #request(op: string, args: Arguments): Promise<object> {
    try {
      const result = await this.#context.submit(op, args);
      this.#stall.onProgress();
      return result;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      // A watch ends or rereads its keys after the other errors.
      const isRetried = !isFatal(reason) && reason.reply.oldest === undefined;
      if (isRetried && this.isAnyOpen) this.#stall.onFailure(reason);
      return reason.reply;
    }
  }
}
