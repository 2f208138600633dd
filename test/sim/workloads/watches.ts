import type { WatchItem } from '../../../lib/client/client.ts';
import {
  emptyRangeAt,
  extractPrefixRanges,
} from '../../../lib/client/features/watch/revision-range.ts';
import {
  IDLE_POLL_MS,
  type WatchQuery,
  type WatchQueryReply,
  WatchState,
} from '../../../lib/client/features/watch/watch-state.ts';
import {
  batchTopic,
  type DecodedEvent,
  decodeEvent,
  exactProgressTopic,
  keyTopic,
  progressTopic,
  WATCH_STATUS_TOPIC,
} from '../../../lib/protocol/events.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { ReceivedReply, SimClients } from '../../../lib/sim/workloads/clients.ts';
import type { FullChanges } from '../checkers/changes.ts';
import { ProgressChecker } from '../checkers/progress.ts';
import { WatchChecker } from '../checkers/watches.ts';
import type { CheckedContext } from '../context.ts';
import type { FullConnection } from '../env/connections.ts';
import type { FullNetwork } from '../env/network.ts';
import type { Subscriptions } from '../library/subscriptions.ts';

type WatchContext = CheckedContext & {
  readonly network: FullNetwork;
  readonly clients: SimClients;
  readonly subscriptions: Pick<Subscriptions, 'notifyNode'>;
};

/** The size of a subscriber's queue. Further events are dropped, as by a PUB socket. */
const SUBSCRIBER_QUEUE_MAX = 12;

/**
 * The kinds of subscribers. `exact` has the topics of the client library. So does `status`, but after
 * the fault phase it receives only the status, which must then reveal the changes by itself. Other
 * clients subscribe to `mark.` topics, with either single keys or batches.
 */
const SUBSCRIBER_KINDS = ['exact', 'status', 'keys', 'batches'] as const;
type SubscriberKind = (typeof SUBSCRIBER_KINDS)[number];

/** Every eighth seed always has watches, so the choice also shifts from one such seed to the next. */
function chooseKind(seed: number): SubscriberKind {
  const position = seed + Math.floor(seed / 8);
  return SUBSCRIBER_KINDS.at(position % SUBSCRIBER_KINDS.length) as SubscriberKind;
}

function listTopics(kind: SubscriberKind, prefixes: readonly string[]): readonly string[] {
  if (kind === 'exact' || kind === 'status')
    return [WATCH_STATUS_TOPIC, ...prefixes.map(batchTopic), ...prefixes.map(exactProgressTopic)];
  const toTopic = kind === 'keys' ? keyTopic : batchTopic;
  return prefixes.flatMap((prefix) => [progressTopic(prefix), toTopic(prefix)]);
}

/**
 * A workload that watches key prefixes. Each watch must deliver every change once and in
 * order, and must not end a batch inside a log entry.
 */
export class WatchWorkload {
  readonly changes: FullChanges;
  readonly #sim: WatchContext;
  readonly #watches: readonly SimWatch[];
  readonly #kind: SubscriberKind;
  readonly #topics: readonly string[];
  readonly #progressCheckers = new Map<NodeId, ProgressChecker>();

  constructor(sim: WatchContext, changes: FullChanges, prefixes: readonly string[]) {
    this.changes = changes;
    const { seed, size } = sim.plan;
    this.#sim = sim;
    this.#watches = prefixes.map((prefix) => new SimWatch(sim, this.changes, prefix));
    this.#kind = chooseKind(seed);
    this.#topics = prefixes.length === 0 ? [] : listTopics(this.#kind, prefixes);
    for (let id = 1; prefixes.length > 0 && id <= size; id += 1) {
      sim.network.connections.add('events', id, size + 1, (isUp) => {
        if (!isUp) return;
        this.#progressCheckers.set(id, new ProgressChecker(this.changes, prefixes));
        sim.subscriptions.notifyNode(id);
      });
    }
  }

  start(): void {
    for (const watch of this.#watches) watch.start();
  }

  #findConnection(node: NodeId): FullConnection | undefined {
    return this.#sim.network.connections.find('events', node, this.#sim.plan.size + 1);
  }

  subscribed(id: NodeId): readonly string[] {
    return this.#findConnection(id)?.isUp ? this.#topics : [];
  }

  /** Delivers a published event. Events arrive in order, but any of them may be lost. */
  onPublish(id: NodeId, topic: string, body: Uint8Array): void {
    const { eventQueue, plan, faults } = this.#sim;
    const connection = this.#findConnection(id);
    if (!connection?.isUp || !this.#topics.some((prefix) => topic.startsWith(prefix))) return;
    const decoded = decodeEvent(Buffer.from(topic), body);
    if (typeof decoded === 'string') return;
    this.#progressCheckers.get(id)?.check(decoded);
    const { prng } = connection;
    const isLost =
      eventQueue.now < plan.troubleMs
        ? prng.happens(plan.network.parts.beats)
        : this.#kind === 'status' && topic !== WATCH_STATUS_TOPIC;
    if (isLost || connection.unread >= SUBSCRIBER_QUEUE_MAX) {
      faults.beats += 1;
      return;
    }
    connection.send(prng.between(0.1, 1) * plan.network.delayMs, (onRead) => {
      onRead();
      for (const watch of this.#watches) watch.onEvent(id, decoded, body.length);
    });
  }

  /** Describes what some watch has yet to deliver. Null if all watches have caught up. */
  get missing(): string | null {
    return this.#watches.find(({ checker }) => checker.missing)?.checker.missing ?? null;
  }
}

const POLL_MS = 100;
/**
 * Limits the consumer's think time after the fault phase. The deadline for a watch to catch up is
 * fixed, so a slower consumer would miss it although the watch has every change ready.
 */
const HEALED_THINK_MS_MAX = 30;

/** One watch: the production watch protocol, with simulated sockets and a slow consumer. */
class SimWatch {
  readonly checker: WatchChecker;
  readonly #sim: WatchContext;
  readonly #prefix: string;
  readonly #prng: Prng;
  readonly #state: WatchState;
  readonly #waiting: { readonly item: WatchItem; readonly bytes: number; endsBatch?: true }[] = [];
  /** The node whose events the watch receives, or null for all nodes. */
  #listensTo: NodeId | null;
  #lastEventMs = 0;

  constructor(sim: WatchContext, changes: FullChanges, prefix: string) {
    this.#sim = sim;
    this.#prefix = prefix;
    this.#prng = derivePrng(sim.plan.seed, 'watch', prefix);
    const since = this.#prng.happens(0.7) ? 0 : null;
    this.checker = new WatchChecker(
      changes,
      prefix,
      `the watch on ${JSON.stringify(prefix)}`,
      since,
    );
    this.#listensTo = this.#prng.happens(0.3) ? null : this.#pickNode();
    this.#state = new WatchState({
      prefix,
      key: null,
      since,
      initial: false,
      onCompacted: 'reread',
      bufferBytes: this.#prng.pick([1, 500, 1 << 20]),
      deliver: (item, bytes) => this.#waiting.push({ item: item as WatchItem, bytes }),
      onBoundary: () => {
        const last = this.#waiting.at(-1);
        if (last) last.endsBatch = true;
        else sim.observe(() => this.checker.checkBoundary());
      },
      onFailure: (failure) =>
        sim.fail(new Error(`a watch failed permanently: ${JSON.stringify(failure)}`)),
    });
  }

  #pickNode(): NodeId {
    return this.#prng.integer(1, this.#sim.plan.size);
  }

  start(): void {
    this.#poll();
    this.#read();
  }

  /** Periodically sends any request that is due, and switches nodes if no events arrive. */
  #poll(): void {
    const { eventQueue } = this.#sim;
    const isSilent = eventQueue.now - this.#lastEventMs > IDLE_POLL_MS;
    if (this.#listensTo !== null && (isSilent || this.#prng.happens(0.02)))
      this.#listensTo = this.#pickNode();
    this.#pump();
    eventQueue.after(POLL_MS, () => this.#poll());
  }

  #read(): void {
    const { eventQueue, plan } = this.#sim;
    this.#sim.observe(() => {
      for (const { item, bytes, endsBatch } of this.#waiting.splice(0, this.#prng.integer(0, 8))) {
        this.checker.checkItem(item);
        if (endsBatch) this.checker.checkBoundary();
        this.#state.onConsumed(bytes);
      }
    });
    this.#pump();
    const limitMs = Math.max(HEALED_THINK_MS_MAX, plan.troubleMs - eventQueue.now);
    const thinkMs = Math.min(plan.clients.thinkMs, limitMs);
    eventQueue.after(this.#prng.between(1, 4) * thinkMs, () => this.#read());
  }

  onEvent(node: NodeId, decoded: DecodedEvent, bytes: number): void {
    if (this.#listensTo !== null && node !== this.#listensTo) return;
    const { now } = this.#sim.eventQueue;
    this.#lastEventMs = now;
    if (decoded.topic === WATCH_STATUS_TOPIC)
      this.#state.onRange(emptyRangeAt(Number(decoded.event['notified'])), now);
    for (const { prefix, range } of extractPrefixRanges(decoded, bytes)) {
      if (prefix === this.#prefix) this.#state.onRange(range, now);
    }
    this.#pump();
  }

  /** Sends the next query that the watch needs, if any. */
  #pump(): void {
    const { eventQueue, clients, checker, plan } = this.#sim;
    const query = this.#state.nextQuery(eventQueue.now);
    if (query === null) return;
    if (query.kind === 'Changes' && query.atLeast !== null) checker.coverage.watchGap += 1;
    if (query.kind === 'Keys' && query.args.from === undefined) checker.coverage.watchReread += 1;
    const { op, args } = query;
    const limit = this.#prng.pick([1, 7, 1000]);
    const request = { op, ...args, limit };
    const { timeoutMs } = plan.clients;
    clients.sendOnce(this.#pickNode(), request, timeoutMs, (reply) => this.#onReply(query, reply));
  }

  #onReply(query: WatchQuery, reply: ReceivedReply): void {
    this.#state.onQueryReply(query, reply as WatchQueryReply, this.#sim.eventQueue.now);
    const { deliveredRev } = this.#state;
    if (deliveredRev !== null && query.kind === 'CurrentRev') this.checker.onStart(deliveredRev);
    this.#pump();
  }
}
