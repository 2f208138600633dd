import type { WatchItem } from '../../client/client.ts';
import { extractPrefixRanges } from '../../client/watch/revision-range.ts';
import {
  IDLE_POLL_MS,
  type WatchQuery,
  type WatchQueryReply,
  WatchState,
} from '../../client/watch/watch-state.ts';
import { batchTopic, decodeEvent, keyTopic, progressTopic } from '../../protocol/events.ts';
import type { NodeId } from '../../raft/types.ts';
import { Changes, WatchJudge } from '../checkers/changes.ts';
import type { Line } from '../env/connections.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import type { Heard } from './clients.ts';

/** Events that wait for the subscriber; it loses the next, as with PUB. */
const WAITING_MAX = 12;

/** Keys that are watched, and what comes of it: the committed changes, each once and in order. */
export class Watches {
  readonly changes = new Changes();
  readonly #sim: Simulation;
  readonly #watches: readonly SimWatch[];
  readonly #topics: readonly string[];

  constructor(sim: Simulation, prefixes: readonly string[]) {
    const { seed, size } = sim.plan;
    this.#sim = sim;
    this.#watches = prefixes.map((prefix) => new SimWatch(sim, this.changes, prefix));
    // as the client library does, or as other programs may
    const topicOf = seed % 2 === 0 ? batchTopic : keyTopic;
    this.#topics = prefixes.flatMap((prefix) => [progressTopic(prefix), topicOf(prefix)]);
    for (let id = 1; prefixes.length > 0 && id <= size; id += 1)
      sim.network.lines.add('events', id, size + 1);
  }

  start(): void {
    for (const watch of this.#watches) watch.start();
  }

  #line(server: NodeId): Line | undefined {
    return this.#sim.network.lines.find('events', server, this.#sim.plan.size + 1);
  }

  subscribed(id: NodeId): readonly string[] {
    return this.#line(id)?.isUp ? this.#topics : [];
  }

  /** What servers publish arrives in order, with any part of it lost. */
  published(id: NodeId, topic: string, body: Uint8Array): void {
    const { agenda, plan, faults } = this.#sim;
    const line = this.#line(id);
    if (!line?.isUp || !this.#topics.some((prefix) => topic.startsWith(prefix))) return;
    const { chance } = line;
    const isLost = agenda.now < plan.troubleMs && chance.happens(plan.network.parts.beats);
    if (isLost || line.unread >= WAITING_MAX) {
      faults.beats += 1;
      return;
    }
    line.send(chance.between(0.1, 1) * plan.network.delayMs, (read) => {
      read();
      for (const watch of this.#watches) watch.heard(id, topic, body);
    });
  }

  get missing(): string | null {
    return this.#watches.find(({ judge }) => judge.missing)?.judge.missing ?? null;
  }
}

const LOOK_MS = 100;

/** One watch: the shipped protocol, with simulated sockets, and a reader who takes its time. */
class SimWatch {
  readonly judge: WatchJudge;
  readonly #sim: Simulation;
  readonly #prefix: string;
  readonly #chance: Chance;
  readonly #state: WatchState;
  readonly #waiting: { readonly item: WatchItem; readonly bytes: number }[] = [];
  /** The server whose events it hears; null for all of them. */
  #listensTo: NodeId | null;
  #heardAtMs = 0;

  constructor(sim: Simulation, changes: Changes, prefix: string) {
    this.#sim = sim;
    this.#prefix = prefix;
    this.#chance = chanceOf(sim.plan.seed, 'watch', prefix);
    const since = this.#chance.happens(0.7) ? 0 : null;
    this.judge = new WatchJudge(changes, prefix, `the watch of ${JSON.stringify(prefix)}`, since);
    this.#listensTo = this.#chance.happens(0.3) ? null : this.#anyServer();
    this.#state = new WatchState({
      prefix,
      key: null,
      since,
      initial: false,
      onCompacted: 'reread',
      bufferBytes: this.#chance.pick([1, 500, 1 << 20]),
      deliver: (item, bytes) => this.#waiting.push({ item: item as WatchItem, bytes }),
      onFailure: (failure) =>
        sim.fail(new Error(`a watch is refused for good: ${JSON.stringify(failure)}`)),
    });
  }

  #anyServer(): NodeId {
    return this.#chance.whole(1, this.#sim.plan.size);
  }

  start(): void {
    this.#look();
    this.#read();
  }

  /** Looks now and then whether it has to ask, and whether it hears anything. */
  #look(): void {
    const { agenda } = this.#sim;
    const isSilent = agenda.now - this.#heardAtMs > IDLE_POLL_MS;
    if (this.#listensTo !== null && (isSilent || this.#chance.happens(0.02)))
      this.#listensTo = this.#anyServer();
    this.#pump();
    agenda.after(LOOK_MS, () => this.#look());
  }

  #read(): void {
    const { agenda, plan } = this.#sim;
    this.#sim.look(() => {
      for (const { item, bytes } of this.#waiting.splice(0, this.#chance.whole(0, 8))) {
        this.judge.hands(item);
        this.#state.onConsumed(bytes);
      }
    });
    this.#pump();
    agenda.after(this.#chance.between(1, 4) * plan.clients.thinkMs, () => this.#read());
  }

  heard(server: NodeId, topic: string, body: Uint8Array): void {
    if (this.#listensTo !== null && server !== this.#listensTo) return;
    const decoded = decodeEvent(Buffer.from(topic), body);
    if (typeof decoded === 'string') return;
    const { now } = this.#sim.agenda;
    this.#heardAtMs = now;
    for (const { prefix, range } of extractPrefixRanges(decoded, body.length)) {
      if (prefix === this.#prefix) this.#state.onRange(range, now);
    }
    this.#pump();
  }

  #pump(): void {
    const { agenda, clients, judge, plan } = this.#sim;
    const ask = this.#state.nextQuery(agenda.now);
    if (ask === null) return;
    if (ask.kind === 'Changes' && ask.atLeast !== null) judge.places.watchGap += 1;
    if (ask.kind === 'Keys' && ask.args.from === undefined) judge.places.watchReread += 1;
    const { op, args } = ask;
    const limit = this.#chance.pick([1, 7, 1000]);
    const asked = { op, ...args, limit };
    const { timeoutMs } = plan.clients;
    clients.askOnce(this.#anyServer(), asked, timeoutMs, (heard) => this.#answered(ask, heard));
  }

  #answered(ask: WatchQuery, heard: Heard): void {
    this.#state.onQueryReply(ask, heard as WatchQueryReply, this.#sim.agenda.now);
    const { deliveredRev } = this.#state;
    if (deliveredRev !== null && ask.kind === 'CurrentRev') this.judge.began(deliveredRev);
    this.#pump();
  }
}
