import type { Change, RangeResult } from '../../../../../lib/client/client.ts';
import { extractPrefixRanges } from '../../../../../lib/client/features/watch/revision-range.ts';
import type {
  WatchQuery,
  WatchQueryReply,
} from '../../../../../lib/client/features/watch/watch-state.ts';
import { batchTopic, progressTopic } from '../../../../../lib/protocol/events.ts';
import { type Selector, selectorText } from '../../../../../lib/protocol/selectors.ts';
import { WatchProgress } from '../../../../../lib/server/events/watch-progress.ts';
import { isSelected } from '../../../checkers/selection.ts';

/** A published event. */
export type Event = {
  readonly topic: string;
  readonly event: { readonly node: number; readonly at: number; readonly seq: number } & {
    readonly [field: string]: unknown;
  };
};

/** A model of a node's applied revision and the events that it publishes. */
class ModelNode {
  rev = 0;
  readonly #cluster: ModelCluster;
  #progress = new WatchProgress<Change>(0);
  #progressTopics: readonly string[] = [];
  #batched: readonly string[] = [];

  constructor(cluster: ModelCluster) {
    this.#cluster = cluster;
  }

  subscribe(prefixes: readonly string[]): void {
    this.#progressTopics = prefixes.map(progressTopic);
    this.#batched = prefixes.map(batchTopic);
  }

  /** Applies about `count` changes, as whole log entries, and returns the events for them. */
  apply(count: number): readonly Event[] {
    this.#progress.setSubscriptions(this.#progressTopics, this.#batched, []);
    const end = this.#cluster.entryEnd(this.rev + count);
    for (const change of this.#cluster.changeLog.slice(this.rev, end)) {
      this.rev = change.rev;
      this.#progress.record(change);
    }
    // Each batch is split after its first change, as a large one would be.
    return this.#progress.drainBatches().flatMap(({ prefix, after, changes }) => {
      const [first, ...rest] = this.#cluster.markEntries(changes) as [Change, ...Change[]];
      const part = (after: number, changes: readonly Change[]): Event =>
        createEvent(batchTopic(prefix), {
          after,
          rev: changes.at(-1)?.rev,
          changes,
          boundaries: true,
        });
      return [part(after, [first]), ...(rest.length > 0 ? [part(first.rev, rest)] : [])];
    });
  }

  /** Installs a snapshot of the latest state, which publishes no events for the skipped changes. */
  install(): void {
    this.rev = this.#cluster.changeLog.length;
  }

  /** Restarts the node, which keeps its data but loses its progress tracking. */
  restart(): void {
    this.#progress = new WatchProgress(this.rev);
  }

  notify(): readonly Event[] {
    this.#progress.setSubscriptions(this.#progressTopics, this.#batched, []);
    this.#progress.skipTo(this.rev);
    return this.#progress
      .nextNotifications()
      .map(({ topic, fields }) => createEvent(topic, fields));
  }
}

export function createEvent(topic: string, fields: object): Event {
  return { topic, event: { node: 1, at: 0, seq: 1, ...fields } };
}

/**
 * A model of a cluster: a compactable change log, and nodes that have each applied a prefix of it.
 */
export class ModelCluster {
  readonly changeLog: Change[] = [];
  readonly nodes: readonly ModelNode[];
  /** The smallest `since` that has not been compacted. */
  oldest = 0;
  /** The revisions that are not the last of their log entry. */
  readonly #continued = new Set<number>();

  constructor(count: number) {
    this.nodes = Array.from({ length: count }, () => new ModelNode(this));
  }

  node(id: number): ModelNode {
    return this.nodes[id % this.nodes.length] as ModelNode;
  }

  write(key: string, isDeletion = false): void {
    const rev = this.changeLog.length + 1;
    this.changeLog.push(isDeletion ? { rev, key, deleted: true } : { rev, key, value: rev });
  }

  /** Writes several keys in one log entry. */
  transact(keys: readonly string[]): void {
    for (const [i, key] of keys.entries()) {
      if (i > 0) this.#continued.add(this.changeLog.length);
      this.write(key, this.changeLog.length % 5 === 4);
    }
  }

  /** Returns the last revision of the log entry that contains `rev`. */
  entryEnd(rev: number): number {
    return this.#continued.has(rev) ? this.entryEnd(rev + 1) : rev;
  }

  markEntries(changes: readonly Change[]): readonly Change[] {
    return changes.map((change, i) => {
      const continues = (changes[i + 1]?.rev ?? Infinity) <= this.entryEnd(change.rev);
      return continues ? { ...change, continues } : change;
    });
  }

  changes(selector: Selector, since: number): readonly Change[] {
    return this.changeLog.slice(since).filter(({ key }) => isSelected(key, selector));
  }

  /** Returns the reply of node `id` to `query`, or null if the node has not reached `atLeast`. */
  reply(id: number, query: WatchQuery, selector: Selector, limit: number): WatchQueryReply {
    const { kind, args, atLeast } = query;
    // A linearizable read sees the latest state.
    const at = atLeast === null ? this.changeLog.length : this.node(id).rev;
    if (at < (atLeast ?? 0)) return null;
    if (kind === 'Keys' || kind === 'Key') return this.#keys(args, at, limit);
    const { since = 0 } = args;
    if (since < this.oldest) {
      const { oldest } = this;
      return { ok: false, code: 'COMPACTED', outcome: 'rejected', message: 'gone', oldest };
    }
    const all = this.changes(selector, since).filter(({ rev }) => rev <= at);
    const more = all.length > limit;
    return { changes: this.markEntries(all).slice(0, limit), at, more, boundaries: true };
  }

  #keys({ prefix, from = '', to }: WatchQuery['args'], at: number, limit: number): RangeResult {
    const last = new Map<string, Change>();
    for (const change of this.changes(prefix, 0))
      if (change.rev <= at) last.set(change.key, change);
    const all = [...last.values()]
      .filter((change) => change.deleted !== true && change.key >= from)
      .filter(({ key }) => to === undefined || key < to)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map((change) => ({ ...change, value: change.rev, created: 1, version: 1 }));
    const entries = all.slice(0, limit).map(({ deleted: _, ...entry }) => entry);
    return { entries, at, more: all.length > limit };
  }
}

/** Returns the revision ranges that an event establishes for `selector`. */
export function extractRanges({ topic, event }: Event, selector: Selector) {
  return extractPrefixRanges({ topic, event }, 10)
    .filter(({ prefix }) => prefix === selector || prefix === selectorText(selector))
    .map(({ range }) => range);
}
