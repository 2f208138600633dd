import type { Access } from '../auth.ts';
import { RaftmqError } from '../error.ts';
import type { Change, Members } from '../operations.ts';
import { checkedWatch, type WatchOptions } from '../options.ts';
import { type Arguments, type Result, refused } from '../request.ts';
import { attempt, warn } from '../warning.ts';
import type { AnyItem } from './items.ts';
import type { PrefixClaim } from './revision-range.ts';
import { Feed, type Publisher } from './subscriber.ts';
import { OpenWatch, type Watch } from './watch.ts';
import type { Answer, Ask } from './watch-state.ts';

export type AskCluster = (op: string, args: Arguments) => Promise<Result>;

/** How often each watch looks whether it has to ask, besides when it hears something. */
const LOOK_MS = 100;

/** All watches of a client: they share the feed of one node, and ask over the client's connections. */
export class Watches {
  readonly #ask: AskCluster;
  readonly #feed: Feed;
  /** Those that have not ended, by their prefixes. */
  readonly #open = new Map<string, Set<OpenWatch>>();
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(ask: AskCluster, history: () => number | null, access: Access, rawValues = false) {
    this.#ask = ask;
    this.#feed = new Feed({
      access,
      history,
      rawValues,
      publishers: () => this.#publishers(),
      heard: (claimed) => this.#heard(claimed),
    });
  }

  /** @throws {ConfigError} if an option cannot be used; says which. */
  open<T extends AnyItem = Change>(options: WatchOptions): Watch<T> {
    const settings = checkedWatch(options);
    const { signal } = settings;
    const one: OpenWatch = new OpenWatch(settings, () => this.#pump(one));
    const close = (): void => one.close();
    if (this.#isClosed) one.fail(refused('watch', 'CLOSED', 'the client is closed'));
    else if (signal?.aborted) close();
    else {
      signal?.addEventListener('abort', close);
      one.ended = () => {
        signal?.removeEventListener('abort', close);
        this.#remove(one);
      };
      this.#add(one);
    }
    return one as Watch<AnyItem> as Watch<T>;
  }

  get isAnyOpen(): boolean {
    return this.#open.size > 0;
  }

  /** A node has said in passing that the cluster has this rev. */
  told(rev: number): void {
    const now = performance.now();
    this.#feed.told(rev, now);
    for (const { state } of this.#all()) state.told(rev, now);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const one of this.#all()) one.close();
    await this.#feed.close();
  }

  #add(one: OpenWatch): void {
    const { prefix } = one;
    const some = this.#open.get(prefix) ?? new Set();
    this.#open.set(prefix, some.add(one));
    this.#feed.want(prefix);
    one.begin();
    this.#timer ??= setInterval(() => attempt(() => this.#look()), LOOK_MS);
    this.#look();
  }

  #remove(one: OpenWatch): void {
    const { prefix } = one;
    const some = this.#open.get(prefix);
    if (!some?.delete(one) || some.size > 0) return;
    this.#open.delete(prefix);
    this.#feed.unwant(prefix);
    if (this.#open.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  #all(): readonly OpenWatch[] {
    return [...this.#open.values()].flatMap((some) => [...some]);
  }

  #look(): void {
    this.#feed.look(performance.now());
    for (const one of this.#all()) this.#pump(one);
  }

  #heard({ prefix, claim }: PrefixClaim): void {
    const now = performance.now();
    for (const one of this.#open.get(prefix) ?? []) {
      one.state.heard(claim, now);
      this.#pump(one);
    }
  }

  #pump(one: OpenWatch): void {
    const ask = one.hasEnded ? null : one.state.next(performance.now());
    if (ask !== null) this.#carryOut(one, ask).catch(warn);
  }

  async #carryOut(one: OpenWatch, ask: Ask): Promise<void> {
    const answer = (await this.#answerTo(ask.op, ask.args)) as Answer;
    one.state.answered(ask, answer, performance.now());
    one.begin();
    this.#pump(one);
  }

  async #publishers(): Promise<readonly Publisher[]> {
    const answer = await this.#answerTo('members', {});
    // if nobody can be asked now, there will be another look
    return 'members' in answer ? (answer as Members).members : [];
  }

  /** The reply, or the refusal. */
  async #answerTo(op: string, args: Arguments): Promise<object> {
    try {
      return await this.#ask(op, args);
    } catch (reason) {
      if (reason instanceof RaftmqError) return reason.reply;
      throw reason;
    }
  }
}
