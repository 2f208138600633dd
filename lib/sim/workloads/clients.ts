import {
  decodeReply,
  type ErrorReply,
  encodeRequest,
  type Reply,
} from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import { PLACE_OF_CODE } from '../coverage.ts';
import type { Party } from '../env/connections.ts';
import { type Answer, type Operation, tellAsk } from '../history/operation.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { type Asking, inSessions } from '../system-under-test.ts';
import { Violation } from '../violation.ts';
import { QuorumReads } from './quorum-reads.ts';

/** A client gives up so much later than the server should have answered, by its own clock. */
const GRACE_MS = 400;
const GRACE_PART = 0.25;
/** After a refusal a client thinks so many times longer. */
const BACK_OFF = 8;
/** So many of the writes that may be repeated come once more, later than anybody waits for them. */
const LATE_PART = 0.1;
/** By up to so many longest election timeouts: some server may have begun anew by then. */
const LATE_ELECTIONS = 3;
const ATTEMPTS_MAX = 8;
/** For so many of the reads that may ask for it clients ask a quorum themselves. */
const QUORUM_PART = 0.5;
/** Number of requests to draw in search of a linearizable read. A workload may have few, or none. */
const READ_DRAWS_MAX = 32;

/** Half of the connections are made with a key. */
const WRITER: Principal = { name: 'writer', role: 'write' };

/** What a server has said; null if nobody knows what became of the request. */
export type Heard = Reply | ErrorReply | null;

/** A logical client: it asks again and again, one thing at a time, or once. */
type Client = {
  readonly number: number;
  readonly connection: Party;
  readonly chance: Chance;
  readonly isOnce: boolean;
  /** Always sends its read as a quorum read, and contacts enough nodes for the leader to accept it. */
  readonly usesFullQuorum?: boolean;
  /** Waits for the answer. */
  readonly told?: ((heard: Heard) => void) | undefined;
  server: NodeId;
};

/** A request that has not been answered yet, and where it was sent last. */
type Open = {
  readonly id: number;
  readonly client: Client;
  readonly ask: unknown;
  readonly calledAt: number;
  readonly timeoutMs: Millis;
  attempts: number;
  server: NodeId;
  /** The server in one of its lives, as far as clients can know. */
  life: string;
  askedMs: Millis;
};

export class Clients {
  readonly operations: Operation<unknown>[] = [];
  /** When each request was made, by its id. */
  readonly askedMs = new Map<number | null, Millis>();
  /** Highest log index of a write whose acknowledgement has reached a client. */
  acknowledgedIndex: Index = 0;
  readonly #sim: Simulation;
  readonly #asking: Asking<unknown>;
  readonly #inSessions: Pick<Asking<unknown>, 'draw' | 'learn'>;
  readonly #open = new Map<number, Open>();
  /** Requests that a server has answered, whether anybody still waited for it or not. */
  readonly #answered = new Set<number>();
  readonly #repeated = new Set<number>();
  readonly #outbox = new Map<string, Buffer[]>();
  readonly #quorumReads: QuorumReads;
  #lastId = 0;
  #lastClient = 0;
  /** In the order of calls and returns. */
  #place = 0;
  #isStarted = false;
  #isOver = false;

  constructor(sim: Simulation, asking: Asking<unknown>) {
    this.#sim = sim;
    this.#asking = asking;
    this.#inSessions = inSessions(asking);
    this.#quorumReads = new QuorumReads(sim);
  }

  #anyServer({ chance }: Client): NodeId {
    return chance.whole(1, this.#sim.plan.size);
  }

  #broken(sentence: string): void {
    this.#sim.fail(new Violation('history', sentence));
  }

  get open(): number {
    return this.#open.size;
  }

  isOpen(id: number): boolean {
    return this.#open.has(id);
  }

  start(): void {
    const { clients, size, seed } = this.#sim.plan;
    this.#isStarted = true;
    for (let i = 1; i <= clients.connections; i += 1) {
      for (let j = 1; j <= clients.perConnection; j += 1) {
        const chance = chanceOf(seed, 'client', i, j);
        this.#lastClient += 1;
        const client = { number: this.#lastClient, connection: size + i, chance, isOnce: false };
        this.#think({ ...client, server: chance.whole(1, size) });
      }
    }
  }

  stop(): void {
    this.#isOver = true;
  }

  #think(client: Client, times = 1): void {
    const { agenda, plan } = this.#sim;
    const { chance, number } = client;
    agenda.after(chance.between(0, 2) * plan.clients.thinkMs * times, () => {
      if (this.#isOver) return;
      if (chance.happens(0.1)) client.server = this.#anyServer(client);
      const ask = this.#inSessions.draw(chance, this.#lastId + 1, number);
      this.#ask(client, ask, plan.clients.timeoutMs);
    });
  }

  /** A client of its own asks one server once; anything, if `ask` is null. @returns the id of the request. */
  askOnce(server: NodeId, ask: unknown, timeoutMs: Millis, told?: Client['told']): number {
    const { size, seed } = this.#sim.plan;
    const id = this.#lastId + 1;
    const chance = chanceOf(seed, 'client', id);
    this.#lastClient += 1;
    const client = { number: this.#lastClient, connection: size + 1, chance, isOnce: true };
    const drawn = ask ?? this.#asking.draw(chance, id, this.#lastClient);
    return this.#ask({ ...client, told, server }, drawn, timeoutMs);
  }

  /** Sends one quorum read to `server` from a new client. Does nothing unless the workload is running. */
  sendQuorumRead(server: NodeId): void {
    if (!this.#isStarted || this.#isOver || !this.#asking.isFresh) return;
    const { clients, size, seed } = this.#sim.plan;
    const id = this.#lastId + 1;
    const number = this.#lastClient + 1;
    const chance = chanceOf(seed, 'client', id);
    for (let draws = 0; draws < READ_DRAWS_MAX; draws += 1) {
      const request = this.#asking.draw(chance, id, number);
      if (!this.#asking.isFresh(request)) continue;
      this.#lastClient = number;
      const client = { number, connection: size + 1, chance, server, isOnce: true };
      this.#ask({ ...client, usesFullQuorum: true }, request, clients.timeoutMs);
      return;
    }
  }

  #ask(client: Client, ask: unknown, ms: Millis): number {
    this.#lastId += 1;
    this.#place += 1;
    const id = this.#lastId;
    const timeoutMs = Math.max(1, Math.round(ms));
    const sent = { attempts: 1, server: client.server, life: '', askedMs: 0 };
    const open = { id, client, ask, calledAt: this.#place, timeoutMs, ...sent };
    this.#open.set(id, open);
    this.askedMs.set(id, this.#sim.agenda.now);
    this.#send(open);
    return id;
  }

  /** Somebody wants `op` to be done, and waits for no answer. @returns false if there is no connection to the server. */
  wish(server: NodeId, op: string, args: object, visitor?: Principal): boolean {
    const { network, plan } = this.#sim;
    this.#lastId += 1;
    const timeoutMs = Math.max(1, Math.round(plan.clients.timeoutMs));
    const frame = encodeRequest(this.#lastId, op, { ...args }, timeoutMs);
    return network.ask(plan.size + 1, server, [frame], false, visitor);
  }

  #send(open: Open): void {
    const { id, client, ask, timeoutMs, attempts } = open;
    const { number, server } = client;
    const { agenda } = this.#sim;
    this.#sim.tell('asked', number, server, () => `asks ${id}: ${tellAsk(ask)}`);
    open.server = server;
    open.life = `n${server} in life ${this.#sim.server(server).host.life}`;
    open.askedMs = agenda.now;
    agenda.after(patience(timeoutMs), () => this.#giveUp(id, attempts));
    const isFresh = attempts === 1 && this.#asking.isFresh?.(ask) === true;
    const asksOthers = isFresh && (client.usesFullQuorum || client.chance.happens(QUORUM_PART));
    this.#post(client, frameOf(open, asksOthers ? { quorum: this.#askOthers(open) } : {}));
  }

  #askOthers(open: Open): readonly number[] {
    const { network } = this.#sim;
    return this.#quorumReads.begin(open, (one) => {
      this.#lastId += 1;
      network.ask(open.client.connection, one, [encodeRequest(this.#lastId, 'status', {})], false);
      return this.#lastId;
    });
  }

  /** A copy that was on its way for long reaches some server, which does not know that it is late. */
  #comeLate(open: Open): void {
    const { id, client, ask } = open;
    const { agenda, plan, network } = this.#sim;
    if (client.isOnce || this.#asking.sessions?.hasPlace(ask) !== true) return;
    const { chance } = client;
    if (!chance.happens(LATE_PART)) return;
    this.#repeated.add(id);
    const server = this.#anyServer(client);
    agenda.after(chance.between(0, LATE_ELECTIONS) * plan.settings.electionMsMax, () => {
      if (!this.#isOver) network.ask(client.connection, server, [frameOf(open)], false);
    });
  }

  /** A copy ended without a result: the next one goes to any server, after a while. */
  #again(open: Open): void {
    const { id, client } = open;
    const { agenda, plan } = this.#sim;
    open.attempts += 1;
    const { attempts } = open;
    this.#repeated.add(id);
    client.server = this.#anyServer(client);
    agenda.after(client.chance.between(0, 2) * plan.clients.thinkMs, () => {
      if (this.#open.get(id)?.attempts === attempts) this.#send(open);
    });
  }

  /**
   * A copy of a request ended without a result. What its refusal says of the copies before it is nothing, unless
   * it is the first reply once more.
   */
  #onEnd(open: Open, refusal: ErrorReply | null): void {
    const { client, ask, attempts } = open;
    const code = refusal?.outcome === 'rejected' ? refusal.code : null;
    if (code !== null && (attempts === 1 || code === 'LEASE_EXPIRED'))
      return this.#close(open, { kind: 'rejected', code }, refusal);
    const mayRepeat = this.#asking.sessions?.hasPlace(ask) && !client.isOnce && !this.#isOver;
    if (mayRepeat && code !== 'SESSION_EXPIRED' && attempts < ATTEMPTS_MAX) this.#again(open);
    else this.#close(open, { kind: 'unknown' }, refusal);
  }

  /** What clients of one connection ask at the same moment goes out as one message, and some pack it into one frame. */
  #post({ connection, server, number }: Client, frame: Buffer): void {
    const name = `${connection}>${server}`;
    const waiting = this.#outbox.get(name);
    if (waiting) {
      waiting.push(frame);
      return;
    }
    const frames = [frame];
    this.#outbox.set(name, frames);
    const { agenda, network } = this.#sim;
    agenda.after(0, () => {
      this.#outbox.delete(name);
      const message = connection % 3 === 0 ? [Buffer.concat(frames)] : frames;
      const visitor = connection % 2 === 0 ? WRITER : undefined;
      const isTaken = network.ask(connection, server, message, number % 5 === 0, visitor);
      if (!isTaken) this.disconnected(connection, server, agenda.now);
    });
  }

  replied(frames: readonly Uint8Array[]): void {
    for (const frame of frames) {
      const decoded = decodeReply(frame);
      if (typeof decoded === 'string' || decoded.id === null) continue;
      const { id, reply } = decoded;
      if (this.#answered.has(id) && !this.#repeated.has(id))
        this.#broken(`request ${id} is answered twice`);
      this.#answered.add(id);
      const [answered = 0, heard = null] = this.#quorumReads.heard(id, reply) ?? [];
      const open = this.#open.get(answered);
      if (open) this.#onReply(open, heard);
    }
  }

  #onReply(open: Open, reply: Heard): void {
    if (reply === null) return this.#again(open);
    if (reply.ok) return this.#close(open, { kind: 'ok', reply }, reply);
    const place = PLACE_OF_CODE[reply.code];
    if (place) this.#sim.judge.places[place] += 1;
    if (reply.code === 'UNAUTHORIZED')
      this.#broken(`request ${open.id} is refused to somebody whose key allows it`);
    this.#onEnd(open, reply);
  }

  /** Whatever was asked over this connection up to `then` may have been done, or may yet be. */
  disconnected(connection: Party, server: NodeId, then: Millis): void {
    for (const open of [...this.#open.values()]) {
      const { client, askedMs } = open;
      if (client.connection !== connection || open.server !== server || askedMs > then) continue;
      client.server = this.#anyServer(client);
      this.#onEnd(open, null);
    }
  }

  #giveUp(id: number, attempts: number): void {
    const open = this.#open.get(id);
    const { agenda } = this.#sim;
    if (open?.attempts !== attempts) return agenda.calledOff();
    const { server, client, timeoutMs } = open;
    const { isServing, host } = this.#sim.server(server);
    const hasTime = host.heldUntil < agenda.now - patience(timeoutMs);
    if (isServing && hasTime && !this.#quorumReads.isAnswered(id))
      this.#broken(`n${server} never answers request ${id}`);
    client.server = this.#anyServer(client);
    this.#onEnd(open, null);
  }

  #close(open: Open, answer: Answer, heard: Heard): void {
    const { id, ask, calledAt, client, life, server } = open;
    const { number, isOnce, told } = client;
    this.#open.delete(id);
    this.#place += 1;
    const operation = { id, client: number, ask, calledAt, returnedAt: this.#place, answer };
    const isLocal = this.#asking.isLocal(ask);
    this.operations.push(isLocal ? { ...operation, servedBy: life } : operation);
    this.#sim.tell('asked', number, server, () => `has answer ${id}: ${JSON.stringify(answer)}`);
    // nobody else meddles with the keys and leases of who waits for this answer
    if (told) told(heard);
    else this.#inSessions.learn(number, ask, answer);
    if (answer.kind === 'ok') this.#comeLate(open);
    const index = answer.kind === 'ok' ? answer.reply['index'] : undefined;
    if (typeof index === 'number') this.acknowledgedIndex = Math.max(this.acknowledgedIndex, index);
    if (isOnce) return;
    const isRejected = answer.kind === 'rejected';
    const leader = heard?.ok === false ? heard.leader?.id : undefined;
    if (isRejected) client.server = leader ?? this.#anyServer(client);
    this.#think(client, isRejected ? BACK_OFF : 1);
  }
}

function frameOf({ id, ask, timeoutMs }: Open, more: object = {}): Buffer {
  const { op, ...args } = ask as { op: string };
  return encodeRequest(id, op, { ...args, ...more }, timeoutMs);
}

function patience(timeoutMs: Millis): Millis {
  return timeoutMs * (1 + GRACE_PART) + GRACE_MS;
}
