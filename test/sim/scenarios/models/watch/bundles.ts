import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../../../../lib/client/client.ts';
import {
  PrefixGroups,
  SEPARATE_PREFIXES_MAX,
} from '../../../../../lib/client/features/watch/prefix-groups.ts';
import {
  extractPrefixRanges,
  type RevisionRange,
} from '../../../../../lib/client/features/watch/revision-range.ts';
import { batchTopic, exactProgressTopic } from '../../../../../lib/protocol/events.ts';
import { keySelector, type Selector } from '../../../../../lib/protocol/selectors.ts';
import { parseWatchBundleRequest } from '../../../../../lib/protocol/watch-bundles.ts';
import { WatchProgress } from '../../../../../lib/server/events/watch-progress.ts';
import { derivePrng, type Prng } from '../../../../../lib/sim/prng.ts';
import { invariant } from '../../../../../lib/sim/violation.ts';
import { isSelected } from '../../../checkers/selection.ts';
import { createEvent, type Event } from './model-cluster.ts';

const STEPS = 2000;
const KEYS = ['u/a', 'u/ab', 'u/abc', 'u/b', 'u/ä\t+1=', 'u/😀', 'u/\0'];
/** These come and go, while the others keep the bundle in existence. */
const CHANGING = [...KEYS, ...KEYS.map(keySelector)];
const LASTING = Array.from({ length: 2 * SEPARATE_PREFIXES_MAX }, (_, i) =>
  keySelector(`u/${i % 10}${i}`),
);

/**
 * Runs both sides of a watch bundle over a link that delays requests and loses events. Every range
 * must be true, and once the faults end, the events must have exactly the watched keys.
 */
export function checkBundleModel(seed: number): void {
  const model = new BundleModel(derivePrng(seed, 'bundle model'));
  for (let step = 1; step <= STEPS; step += 1) {
    model.step();
    if (step % 200 === 0) model.checkHealed();
  }
}

class BundleModel {
  readonly #prng: Prng;
  readonly #groups: PrefixGroups;
  readonly #log: Change[] = [];
  readonly #subscribed = new Set<Selector>();
  /** The watched selectors, with the end of their last range. */
  readonly #watched = new Map<Selector, number>();
  readonly #deferred: (() => void)[] = [];
  #node = new WatchProgress<Change>(0);
  #requests: string[] = [];
  #events: Event[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#groups = new PrefixGroups(
      {
        subscribe: (it) => this.#subscribed.add(it),
        unsubscribe: (it) => this.#subscribed.delete(it),
      },
      (selector, range) => this.#checkRange(selector, range),
      {
        random: () => prng.between(0, 1),
        defer: (task) => this.#deferred.push(task),
        send: (topic) => this.#requests.push(topic),
      },
    );
    for (const selector of LASTING) this.#toggle(selector);
  }

  step(): void {
    const prng = this.#prng;
    if (prng.happens(0.4)) this.#toggle(prng.pick(CHANGING));
    if (prng.happens(0.5)) this.#write(prng.some(KEYS, 2));
    if (prng.happens(0.3)) this.#deliverRequests(prng.integer(1, 3));
    if (prng.happens(0.1)) this.#notify();
    if (prng.happens(0.1)) this.#events.shift();
    if (prng.happens(0.4)) this.#deliverEvents(prng.integer(1, 3));
    if (prng.happens(0.01)) this.#reconnect();
  }

  checkHealed(): void {
    for (let round = 0; round < 4; round += 1) {
      this.#write(['other']);
      this.#deliverRequests(Infinity);
      this.#notify();
      this.#deliverEvents(Infinity);
    }
    for (const [selector, rev] of this.#watched)
      invariant(rev === this.#log.length, `${JSON.stringify(selector)} gets no progress`);
    this.#write(KEYS);
    const sent = this.#events
      .flatMap(({ event }) => event['changes'] as Change[])
      .map(({ key }) => key);
    const wanted = KEYS.filter((key) =>
      [...this.#watched.keys()].some((it) => isSelected(key, it)),
    );
    invariant(
      isDeepStrictEqual(sent, wanted),
      `a bundle got the keys ${sent} instead of ${wanted}`,
    );
  }

  #checkRange(selector: Selector, { after, upTo, changes }: RevisionRange): void {
    if (!this.#watched.has(selector)) return;
    // The lasting keys are never written, which saves searching the log.
    const written = CHANGING.includes(selector) ? this.#log.slice(after, upTo) : [];
    invariant(
      isDeepStrictEqual(
        changes,
        written.filter(({ key }) => isSelected(key, selector)),
      ),
      `${JSON.stringify(selector)} got the wrong changes for revs ${after} to ${upTo}`,
    );
    this.#watched.set(selector, upTo);
  }

  #toggle(selector: Selector): void {
    if (this.#watched.delete(selector)) return this.#groups.remove(selector);
    this.#watched.set(selector, 0);
    this.#groups.add(selector);
  }

  #write(keys: readonly string[]): void {
    for (const key of keys) {
      const change = { rev: this.#log.length + 1, key, value: 0 };
      this.#log.push(change);
      this.#node.record(change);
    }
    for (const { prefix, ...fields } of this.#node.drainBatches())
      this.#events.push(
        createEvent(batchTopic(prefix), { ...fields, rev: fields.changes.at(-1)?.rev }),
      );
  }

  #notify(): void {
    const selectors = [...this.#subscribed];
    this.#node.setSubscriptions([], selectors.map(batchTopic), selectors.map(exactProgressTopic));
    for (const { topic, fields } of this.#node.nextNotifications())
      this.#events.push(createEvent(topic, fields));
  }

  #deliverRequests(count: number): void {
    for (const task of this.#deferred.splice(0)) task();
    for (const topic of this.#requests.splice(0, count)) {
      const request = parseWatchBundleRequest(topic);
      invariant(request !== null, `cannot parse the request ${JSON.stringify(topic)}`);
      this.#node.editBundle(request);
    }
  }

  #deliverEvents(count: number): void {
    for (const event of this.#events.splice(0, count))
      for (const range of extractPrefixRanges(event, 1)) this.#groups.divide(range);
  }

  /** The node may be the same one, and may not have noticed the end of the old connection. */
  #reconnect(): void {
    [this.#requests, this.#events] = [[], []];
    if (this.#prng.happens(0.5)) this.#node = new WatchProgress(this.#log.length);
    this.#groups.onConnected();
  }
}
