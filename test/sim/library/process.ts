import {
  Client,
  type ClientOptions,
  type DeadLetter,
  type Queue,
  RaftmqError,
} from '../../../lib/client/client.ts';
import type {
  NodeSocket,
  NodeSocketListener,
  Platform,
  Subscription,
  SubscriptionOptions,
} from '../../../lib/client/platform/platform.ts';
import { sleep } from '../../../lib/client/time/clock.ts';
import { retry } from '../../../lib/client/time/retry.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { SimHost } from '../../../lib/sim/env/host.ts';
import { createMember, parseAddress, type SimAddress } from '../../../lib/sim/identity.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';
import { BALANCER, SimBalancer } from './balancer.ts';
import type { LibraryContext } from './context.ts';
import type { ClientLink } from './link.ts';
import { SimNodeSocket, type SocketOwner } from './node-socket.ts';

const SESSION_PROBABILITY = 0.75;
/** A session lasts this many TTLs of the workload, so that a long pause or outage ends it. */
export const SESSION_TTLS = 4;
/** The timeout of the clients that set one, in maximum election timeouts. */
const REQUEST_ELECTION_TIMEOUTS = [2, 10];
/** The probability that the reply to a write is slow. A holder's belief depends on its renewals. */
const SLOW_REPLY_PROBABILITY = { renewal: 0.15, other: 0.03 };

/**
 * A process that runs the shipped client library, on a simulated host and network. Besides the faults
 * of the cluster, its replies can be slow, and its requests can then be held up for longer than a TTL.
 */
export class LibraryProcess implements SocketOwner {
  readonly sim: LibraryContext;
  readonly host: SimHost;
  readonly prng: Prng;
  readonly address: SimAddress;
  readonly sessionTtlMs: number;
  readonly links = new Set<ClientLink>();
  readonly balancer: SimBalancer;
  /** The warnings of the process's clients. */
  readonly warnings: string[] = [];
  /** Observes the successful replies before the library does. */
  onReply: SocketOwner['onReply'] = () => {};
  dropsRequest: SocketOwner['dropsRequest'] = () => false;
  readonly #ttlMs: Millis;
  readonly #sockets: { close(): Promise<void> }[] = [];
  #slowReplies = { untilMs: 0, lagMs: 0 };
  #heldUntilMs = 0;

  /**
   * Starts a new process.
   * @param id Unique among the hosts of a run.
   * @param ttlMs The TTL that the workload uses, which sets the length of the faults.
   */
  constructor(sim: LibraryContext, id: number, ttlMs: Millis) {
    const { seed, size, clients } = sim.plan;
    this.sim = sim;
    this.host = new SimHost(sim, id);
    this.balancer = new SimBalancer(this.host.clock);
    this.prng = derivePrng(seed, 'library', id);
    this.address = size + this.prng.integer(1, clients.connections);
    this.sessionTtlMs = SESSION_TTLS * ttlMs;
    this.#ttlMs = ttlMs;
    this.host.start();
  }

  /** Creates a client. The options that are not given vary with the seed. */
  connect(options: Partial<ClientOptions> = {}): Client {
    const { prng } = this;
    const { size, settings } = this.sim.plan;
    const timeouts = REQUEST_ELECTION_TIMEOUTS.map((count) => count * settings.electionMsMax);
    const first = prng.integer(0, size - 1);
    const chosen = {
      endpoints: Array.from(
        { length: size },
        (_, i) => createMember(1 + ((first + i) % size)).client,
      ),
      session: prng.happens(SESSION_PROBABILITY),
      timeoutMs: prng.pick([undefined, ...timeouts]),
      silenceMs: prng.pick([undefined, settings.electionMsMax]),
    };
    return new Client({ ...chosen, ...options }, this.#createPlatform());
  }

  #createPlatform(): Platform {
    const { sim, host, prng } = this;
    const name = (): string => `library ${host.id}.${this.#sockets.length}`;
    const keep = <T extends { close(): Promise<void> }>(socket: T): T => {
      this.#sockets.push(socket);
      return socket;
    };
    const dial = (node: NodeId, listener: NodeSocketListener): NodeSocket =>
      keep(new SimNodeSocket(this, name(), node, listener));
    const subscribe = (node: NodeId, options: SubscriptionOptions): Subscription =>
      keep(sim.subscriptions.open(this, name(), node, options));
    return {
      clock: host.clock,
      processName: `sim:${host.id}`,
      omitsStackFrames: true,
      random: () => prng.between(0, 1),
      dialNode: ({ endpoint }, listener) =>
        endpoint === BALANCER
          ? this.balancer.dialNode(listener, dial)
          : dial(parseAddress(endpoint), listener),
      subscribe: (options) =>
        options.endpoint === BALANCER
          ? this.balancer.subscribe(options, subscribe)
          : subscribe(parseAddress(options.endpoint), options),
      probeMechanism: async () => null,
      diagnoseEndpoint: async (endpoint) =>
        sim.node(parseAddress(endpoint))?.isUp
          ? { reason: '{at} does not reply', isCertain: false }
          : { reason: 'nothing is listening at {at}', isCertain: true },
      warn: (message) => {
        this.warnings.push(message);
        sim.trace('onClient', host.id, 1, () => `warns: ${message}`);
      },
      raise: ({ message }) => void this.warnings.push(message),
      printError: (text) => sim.trace('onClient', host.id, 1, () => `prints: ${text}`),
      onError: (reason) => sim.fail(reason),
    };
  }

  /** Kills the process, without closing its clients. */
  kill(): void {
    this.host.stop();
    for (const socket of this.#sockets) void socket.close();
  }

  /**
   * Resets all connections at about the time when the reply to a write that is sent now is due. The
   * outage that follows may outlast the write's deadline and the session.
   */
  loseReplies(): void {
    const { eventQueue, plan, checker } = this.sim;
    const roundTripMs = 2 * (plan.network.delayMs + plan.disk.syncMs);
    const outageMs = this.prng.pick([0, 0, 1, 1.5]) * this.prng.between(0.8, 1) * this.sessionTtlMs;
    eventQueue.after(this.prng.between(0, roundTripMs), () => {
      const ends = [...this.links].map((link) => link.refuse());
      checker.coverage.replyLost += 1;
      eventQueue.after(outageMs, () => {
        for (const end of ends) end();
      });
    });
  }

  /** Sleeps for a random time of up to this many TTLs. */
  sleep(ttls: number, signal?: AbortSignal): Promise<void> {
    return sleep(this.host.clock, this.prng.between(0, ttls * this.#ttlMs), signal);
  }

  /** Repeats an idempotent call until it succeeds. */
  insist<T>(call: () => Promise<T>): Promise<T> {
    const retries = (reason: unknown): boolean => reason instanceof RaftmqError;
    return retry(this.host.clock, { stall: null, retries }, call);
  }

  /** Polls several times in each TTL. */
  async waitUntil(condition: () => boolean): Promise<void> {
    while (!condition()) await this.sleep(1 / 4);
  }

  listDeadLetters(queue: Queue): Promise<readonly DeadLetter[]> {
    return this.insist(async () => {
      const letters: DeadLetter[] = [];
      for await (const letter of queue.deadLetters()) letters.push(letter);
      return letters;
    });
  }

  onRequest({ op }: KvRequest): void {
    const { eventQueue, plan, checker } = this.sim;
    const { now } = eventQueue;
    const isLagging = now < Math.max(this.#slowReplies.untilMs, this.#heldUntilMs);
    if (op === 'status' || isLagging || now > plan.troubleMs) return;
    const { renewal, other } = SLOW_REPLY_PROBABILITY;
    if (!this.prng.happens(op === 'lease.keep' ? renewal : other)) return;
    const lagMs = this.prng.between(0.2, 0.9) * this.#ttlMs;
    this.#slowReplies = { untilMs: now + this.#ttlMs / 3, lagMs };
    if (this.prng.happens(0.5)) this.#heldUntilMs = now + this.prng.between(0.5, 2) * this.#ttlMs;
    checker.coverage.slowReply += 1;
  }

  lagMs(direction: 'toNode' | 'toClient'): Millis {
    const { now } = this.sim.eventQueue;
    if (direction === 'toNode') return Math.max(0, this.#heldUntilMs - now);
    return now < this.#slowReplies.untilMs ? this.#slowReplies.lagMs : 0;
  }
}

export function ignoreRequestError(reason: unknown): null {
  if (reason instanceof RaftmqError) return null;
  throw reason;
}
