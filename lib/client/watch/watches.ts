import { onAbort } from '../abort.ts';
import type { ClientAuth } from '../auth.ts';
import { RaftmqError } from '../error.ts';
import type { Change, MembersResult } from '../operations.ts';
import { resolveWatchOptions, type WatchOptions } from '../options.ts';
import { type Arguments, clientError, type Result } from '../request.ts';
import { runOrWarn, warn } from '../warning.ts';
import type { AnyItem } from './items.ts';
import type { PrefixRange } from './revision-range.ts';
import { EventSubscriber, type PublisherAddress } from './subscriber.ts';
import { ActiveWatch, type Watch } from './watch.ts';
import type { WatchQuery, WatchQueryReply } from './watch-state.ts';

export type SubmitRequest = (op: string, args: Arguments) => Promise<Result>;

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
  readonly #submit: SubmitRequest;
  readonly #subscriber: EventSubscriber;
  /** The open watches, grouped by prefix. */
  readonly #byPrefix = new Map<string, Set<ActiveWatch>>();
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(
    submit: SubmitRequest,
    clusterId: () => number | null,
    auth: ClientAuth,
    rawValues = false,
  ) {
    this.#submit = submit;
    this.#subscriber = new EventSubscriber({
      auth,
      clusterId,
      rawValues,
      publishers: () => this.#fetchPublishers(),
      onRange: (prefixRange) => this.#onRange(prefixRange),
    });
  }

  /** @throws {ConfigError} If an option is invalid. */
  open<T extends AnyItem = Change>(options: WatchOptions): Watch<T> {
    const settings = resolveWatchOptions(options);
    const { signal } = settings;
    const watch: ActiveWatch = new ActiveWatch(settings, () => this.#sendNextQuery(watch));
    const close = (): void => watch.close();
    if (this.#isClosed) watch.fail(clientError('watch', 'CLOSED', 'the client is closed'));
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
    return this.#byPrefix.size > 0;
  }

  /** Records a revision that a node reported in its status. */
  observeClusterRev(rev: number): void {
    const now = performance.now();
    this.#subscriber.observeClusterRev(rev, now);
    for (const { state } of this.#all()) state.observeClusterRev(rev, now);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const watch of this.#all()) watch.close();
    await this.#subscriber.close();
  }

  #add(watch: ActiveWatch): void {
    const { prefix } = watch;
    const watches = this.#byPrefix.get(prefix) ?? new Set();
    this.#byPrefix.set(prefix, watches.add(watch));
    this.#subscriber.subscribe(prefix);
    watch.resolveReadyIfKnown();
    this.#timer ??= setInterval(() => runOrWarn(() => this.#tick()), TICK_MS);
    this.#tick();
  }

  #remove(watch: ActiveWatch): void {
    const { prefix } = watch;
    const watches = this.#byPrefix.get(prefix);
    if (!watches?.delete(watch) || watches.size > 0) return;
    this.#byPrefix.delete(prefix);
    this.#subscriber.unsubscribe(prefix);
    if (this.#byPrefix.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  #all(): readonly ActiveWatch[] {
    return [...this.#byPrefix.values()].flatMap((watches) => [...watches]);
  }

  #tick(): void {
    this.#subscriber.checkPublisher(performance.now());
    for (const watch of this.#all()) this.#sendNextQuery(watch);
  }

  #onRange({ prefix, range }: PrefixRange): void {
    const now = performance.now();
    for (const watch of this.#byPrefix.get(prefix) ?? []) {
      watch.state.onRange(range, now);
      this.#sendNextQuery(watch);
    }
  }

  #sendNextQuery(watch: ActiveWatch): void {
    const query = watch.hasEnded ? null : watch.state.nextQuery(performance.now());
    if (query !== null) this.#runQuery(watch, query).catch(warn);
  }

  async #runQuery(watch: ActiveWatch, query: WatchQuery): Promise<void> {
    const reply = (await this.#request(query.op, query.args)) as WatchQueryReply;
    watch.state.onQueryReply(query, reply, performance.now());
    watch.resolveReadyIfKnown();
    this.#sendNextQuery(watch);
  }

  async #fetchPublishers(): Promise<readonly PublisherAddress[]> {
    const reply = await this.#request('members', {});
    // If the request failed, the subscriber tries again on a later tick.
    return 'members' in reply ? (reply as MembersResult).members : [];
  }

  /** Resolves with the result or the error reply. */
  async #request(op: string, args: Arguments): Promise<object> {
    try {
      return await this.#submit(op, args);
    } catch (reason) {
      if (reason instanceof RaftmqError) return reason.reply;
      throw reason;
    }
  }
}
