import type { Change, RangeResult } from '../../../../lib/client/client.ts';
import { extractPrefixRanges } from '../../../../lib/client/watch/revision-range.ts';
import type { WatchQuery, WatchQueryReply } from '../../../../lib/client/watch/watch-state.ts';
import { batchTopic, progressTopic } from '../../../../lib/protocol/events.ts';
import { WatchProgress } from '../../../../lib/server/events/watch-progress.ts';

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
  readonly #changeLog: readonly Change[];
  readonly #isBatching: boolean;
  #marks = new WatchProgress<Change>(0);
  #marked: readonly string[] = [];
  #batched: readonly string[] = [];

  /** @param isBatching False models an older node that publishes each change separately. */
  constructor(changeLog: readonly Change[], isBatching: boolean) {
    this.#changeLog = changeLog;
    this.#isBatching = isBatching;
  }

  subscribe(prefixes: readonly string[]): void {
    this.#marked = prefixes.map(progressTopic);
    this.#batched = prefixes.map(batchTopic);
  }

  /** Applies up to `count` changes and returns the events for them. */
  apply(count: number): readonly Event[] {
    this.#marks.setSubscriptions(this.#marked, this.#batched);
    const each = this.#changeLog.slice(this.rev, this.rev + count).map((change) => {
      this.rev = change.rev;
      const after = this.#marks.record(change);
      return createEvent(`kv.${change.key}`, after.length === 0 ? change : { ...change, after });
    });
    const batches = this.#marks.drainBatches().map(({ prefix, after, changes }) => {
      return createEvent(batchTopic(prefix), { after, rev: changes.at(-1)?.rev, changes });
    });
    return this.#isBatching ? batches : each;
  }

  /** Installs a snapshot of the latest state, which publishes no events for the skipped changes. */
  install(): void {
    this.rev = this.#changeLog.length;
  }

  /** Restarts the node, which keeps its data but loses its progress tracking. */
  restart(): void {
    this.#marks = new WatchProgress(this.rev);
  }

  marks(): readonly Event[] {
    this.#marks.setSubscriptions(this.#marked, this.#batched);
    this.#marks.skipTo(this.rev);
    return this.#marks
      .nextNotifications()
      .map(({ prefix, ...fields }) => createEvent(progressTopic(prefix), fields));
  }
}

function createEvent(topic: string, fields: object): Event {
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

  constructor(count: number) {
    this.nodes = Array.from({ length: count }, (_, i) => new ModelNode(this.changeLog, i !== 1));
  }

  node(id: number): ModelNode {
    return this.nodes[id % this.nodes.length] as ModelNode;
  }

  write(key: string, isDeletion = false): void {
    const rev = this.changeLog.length + 1;
    this.changeLog.push(isDeletion ? { rev, key, deleted: true } : { rev, key, value: rev });
  }

  changes(prefix: string, since: number): readonly Change[] {
    return this.changeLog.slice(since).filter(({ key }) => key.startsWith(prefix));
  }

  /** Returns the reply of node `id` to `query`, or null if the node has not reached `atLeast`. */
  reply(id: number, query: WatchQuery, prefix: string, limit: number): WatchQueryReply {
    const { kind, args, atLeast } = query;
    // A linearizable read sees the latest state.
    const at = atLeast === null ? this.changeLog.length : this.node(id).rev;
    if (at < (atLeast ?? 0)) return null;
    if (kind === 'Keys') return this.#keys(args.from ?? '', prefix, at, limit);
    const { since = 0 } = args;
    if (since < this.oldest) {
      const { oldest } = this;
      return { ok: false, code: 'COMPACTED', outcome: 'rejected', message: 'gone', oldest };
    }
    const all = this.changes(prefix, since).filter(({ rev }) => rev <= at);
    return { changes: all.slice(0, limit), at, more: all.length > limit };
  }

  #keys(from: string, prefix: string, at: number, limit: number): RangeResult {
    const last = new Map<string, Change>();
    for (const change of this.changes(prefix, 0))
      if (change.rev <= at) last.set(change.key, change);
    const all = [...last.values()]
      .filter((change) => change.deleted !== true && change.key >= from)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map((change) => ({ ...change, value: change.rev, created: 1, version: 1 }));
    const entries = all.slice(0, limit).map(({ deleted: _, ...entry }) => entry);
    return { entries, at, more: all.length > limit };
  }
}

/** Returns the revision ranges that an event establishes for `prefix`. */
export function extractRanges({ topic, event }: Event, prefix: string) {
  return extractPrefixRanges({ topic, event }, 10)
    .filter((prefixRange) => prefixRange.prefix === prefix)
    .map(({ range }) => range);
}
