import type { WatchItem } from '../../../../../lib/client/client.ts';
import {
  IDLE_POLL_MS,
  type WatchQuery,
  WatchState,
} from '../../../../../lib/client/features/watch/watch-state.ts';
import {
  type Selector,
  selectorKind,
  selectorText,
} from '../../../../../lib/protocol/selectors.ts';
import { type Event, extractRanges, ModelCluster } from './model-cluster.ts';

/** One step of a scenario. Omitted fields take their smallest value. */
export type ScenarioStep = { readonly do: string } & Partial<{
  key: string;
  keys: readonly string[];
  node: number;
  count: number;
  limit: number;
  ms: number;
  keep: number;
}>;

type Item = { readonly item: WatchItem; readonly bytes: number };

/**
 * Runs a `WatchState` against a model cluster, over a network that drops, duplicates and delays
 * events.
 */
export class ScenarioRunner {
  readonly cluster = new ModelCluster(3);
  readonly consumed: WatchItem[] = [];
  /** The number of items that had been delivered at each batch boundary. */
  readonly boundaries = new Set<number>();
  readonly state: WatchState;
  lostAt: number | null = null;
  waitingBytes = 0;
  peakBytes = 0;
  readonly #selector: Selector;
  readonly #waiting: Item[] = [];
  readonly #wire: Event[] = [];
  #listensTo = 0;
  #query: WatchQuery | null = null;
  #now = 0;

  constructor(selector: Selector, since: number | null, bufferBytes: number, rereads: boolean) {
    const prefix = selectorText(selector);
    this.#selector = selector;
    for (const node of this.cluster.nodes) node.subscribe(['a', selector]);
    // The starting revision must exist in this cluster.
    for (let rev = 1; rev <= (since ?? 0); rev += 1) this.cluster.write('a');
    this.state = new WatchState({
      prefix,
      key: selectorKind(selector) === 'key' ? prefix : null,
      since,
      initial: false,
      onCompacted: rereads ? 'reread' : 'fail',
      bufferBytes,
      deliver: (item, bytes) => {
        this.#waiting.push({ item: item as WatchItem, bytes });
        this.waitingBytes += bytes;
        this.peakBytes = Math.max(this.peakBytes, this.waitingBytes);
      },
      onBoundary: () => this.boundaries.add(this.consumed.length + this.#waiting.length),
      onFailure: ({ oldest }) => {
        this.lostAt = oldest ?? 0;
      },
    });
    this.#pollQuery();
  }

  run(step: ScenarioStep): void {
    const { count = 0, node: id = 0 } = step;
    const node = this.cluster.node(id);
    switch (step.do) {
      case 'write':
        return this.cluster.write(step.key ?? '', this.cluster.changeLog.length % 5 === 4);
      case 'transact':
        return this.cluster.transact(step.keys ?? []);
      case 'apply':
        return this.#publish(id, node.apply(count));
      case 'notify':
        return this.#publish(id, node.notify());
      case 'install':
        return node.install();
      case 'restart':
        return node.restart();
      case 'listen':
        this.#listensTo = id;
        return;
      case 'drop':
        this.#wire.splice(0, count);
        return;
      case 'duplicate':
        this.#wire.push(...this.#wire.slice(0, 2));
        return;
      case 'swap':
        this.#wire.reverse();
        return;
      case 'compact':
        this.cluster.oldest = Math.max(
          this.cluster.oldest,
          this.cluster.changeLog.length - (step.keep ?? 0),
        );
        return;
      case 'status':
        this.state.observeClusterRev(node.rev, this.#now);
        return this.#pollQuery();
      case 'wait':
        this.#now += step.ms ?? 0;
        return this.#pollQuery();
      case 'receive':
        return this.#receive(count);
      case 'fail':
        return this.#reply(null, 0);
      case 'reply':
        return this.#reply(id, step.limit ?? 1);
      default:
        return this.#consume(count);
    }
  }

  #publish(id: number, events: readonly Event[]): void {
    if (id % 3 === this.#listensTo) this.#wire.push(...events);
  }

  #receive(count: number): void {
    for (const event of this.#wire.splice(0, count)) {
      for (const range of extractRanges(event, this.#selector))
        this.state.onRange(range, this.#now);
    }
    this.#pollQuery();
  }

  #reply(id: number | null, limit: number): void {
    const query = this.#query;
    if (!query) return;
    this.#query = null;
    const reply = id === null ? null : this.cluster.reply(id, query, this.#selector, limit);
    this.state.onQueryReply(query, reply, this.#now);
    this.#pollQuery();
  }

  #consume(count: number): void {
    for (const { item, bytes } of this.#waiting.splice(0, count)) {
      this.consumed.push(item);
      this.waitingBytes -= bytes;
      this.state.onConsumed(bytes);
    }
    this.#pollQuery();
  }

  #pollQuery(): void {
    this.#query ??= this.state.nextQuery(this.#now);
  }

  /** Lets the watch catch up through successful queries alone, without events. */
  settle(): void {
    for (const node of this.cluster.nodes) node.install();
    for (let i = 0; i < 400; i += 1) {
      this.#now += IDLE_POLL_MS / 2;
      this.#pollQuery();
      this.#reply(0, 10);
      this.#consume(100);
    }
  }
}
