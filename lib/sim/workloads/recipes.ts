import { type Change, type Client, type Lock, RaftmqError } from '../../client/client.ts';
import { Election } from '../../client/recipes/election.ts';
import { KeepAliveLease } from '../../client/recipes/keep-alive-lease.ts';
import { WaitQueue } from '../../client/recipes/wait-queue.ts';
import type { RequestOptions } from '../../client/request.ts';
import { backoffMs, shouldRetry } from '../../client/retry.ts';
import { isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { Millis } from '../../raft/types.ts';
import { Host } from '../env/host.ts';
import type { Members } from '../history/operation.ts';
import { type Chance, chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { rule } from '../violation.ts';
import type { Heard } from './clients.ts';

/** By what programs take turns. */
export const KINDS = ['lock', 'election'] as const;
type Kind = (typeof KINDS)[number];

/** In longest election timeouts: how long a lease lives, … */
const TTL_ELECTIONS = [2, 5];
/** … how long a request may take, … */
const TIMEOUT_ELECTIONS = 10;
/** … and until whoever waits has its turn, in peace, besides so many times to live. */
const TURN_ELECTIONS = 20;
const TURN_TTLS = 20;
/** Clocks that differ by more may end a lease before whoever holds it knows. */
const DRIFT_MAX = 0.001;

/** Programs that work one at a time, by a lock or an election. Each turn has a larger fence, and ends before the next one begins. */
export class Programs {
  readonly sim: Simulation;
  readonly kind: Kind;
  readonly ttlMs: Millis;
  /** One waits while another works. */
  readonly #all: readonly Program[];
  #newest = 0;

  constructor(sim: Simulation, kind: Kind) {
    const { seed, settings } = sim.plan;
    this.sim = sim;
    this.kind = kind;
    this.ttlMs = settings.electionMsMax * chanceOf(seed, 'programs').pick(TTL_ELECTIONS);
    this.#all = [1, 2].map((number) => new Program(this, number));
  }

  start(): void {
    for (const program of this.#all) program.begin();
  }

  /** In peace whoever waits has its turn, also after a program that was killed at work. Then all of them end. */
  async goOn(): Promise<void> {
    const { sim, kind } = this;
    const ms = TURN_TTLS * this.ttlMs + TURN_ELECTIONS * sim.plan.settings.electionMsMax;
    const must = (isTrue: () => boolean, what: string): Promise<void> =>
      sim.must(ms, isTrue, () => `nobody has the ${kind}${what} within ${Math.round(ms)} ms`);
    const worker = () => this.#all.find(({ isAtWork }) => isAtWork);
    await must(() => worker() !== undefined, '');
    const fence = this.#newest;
    worker()?.host.end();
    await must(() => this.#newest > fence, ' after a dead program');
    for (const { host } of this.#all) host.end();
  }

  begins(fence: number): void {
    rule(fence > this.#newest, `the ${this.kind} has fence ${fence} after ${this.#newest}`);
    this.#newest = fence;
  }

  stops(fence: number): void {
    if (fence < this.#newest) this.sim.judge.places.overtaken += 1;
  }

  /** A program has looked whether it still has the turn, and goes on. Where clocks differ it may not know. */
  works(fence: number): void {
    const { clients, drift } = this.sim.plan;
    const isLast = fence === this.#newest || !clients.hasLeaseReads || drift > DRIFT_MAX;
    rule(isLast, `a program works by the ${this.kind} ${fence}, and another by ${this.#newest}`);
  }
}

const LOOK_MS = 50;
const LOST: ErrorReply = { ok: false, code: 'TIMEOUT', outcome: 'unknown', message: 'lost' };
/** How often a process is stopped before a step of its work, for up to a few times what its lease lives. */
const STOPPED_PART = 0.2;
const FIRST_ID = 1000;

/**
 * A program that waits for its turn, works for a while, and lets the next one go on: the shipped locks, elections
 * and leases, in a process that may be stopped or killed. Its requests go the way of all others; a write whose
 * outcome is unknown is never repeated, as without sessions.
 */
class Program {
  readonly host: Host;
  readonly #all: Programs;
  readonly #chance: Chance;
  readonly #client: Client;
  #server = 1;
  #isAtWork = false;

  constructor(all: Programs, number: number) {
    this.#all = all;
    this.#chance = chanceOf(all.sim.plan.seed, all.kind, number);
    this.host = new Host(all.sim, FIRST_ID + number);
    this.#client = this.#clientOf();
  }

  get isAtWork(): boolean {
    return this.host.isAlive && this.#isAtWork;
  }

  begin(): void {
    this.host.begin();
    this.#live().catch((reason: unknown) => this.#all.sim.fail(reason));
  }

  async #live(): Promise<never> {
    for (;;) {
      await this.#pause(this.#chance.between(0, this.#all.ttlMs / 4));
      try {
        await this.#takeTurn();
      } catch (reason) {
        if (!(reason instanceof RaftmqError)) throw reason;
      }
      this.#isAtWork = false;
    }
  }

  async #takeTurn(): Promise<void> {
    const { ttlMs } = this.#all;
    const place = await this.#enter();
    this.#all.begins(place.fence);
    this.#isAtWork = true;
    for (let steps = this.#chance.whole(1, 8); steps > 0; steps -= 1) {
      if (this.#chance.happens(STOPPED_PART)) this.host.pause(this.#chance.between(0, 3) * ttlMs);
      await this.#pause(this.#chance.between(0, ttlMs / 4));
      if (place.signal.aborted) return this.#all.stops(place.fence);
      this.#all.works(place.fence);
    }
    await place.release();
  }

  #enter(): Promise<Lock> {
    const { kind, ttlMs } = this.#all;
    if (kind === 'lock')
      return new WaitQueue(this.#client, 'locks', 'work').acquire(null, { ttlMs });
    return new Election(this.#client, 'work').campaign('me', { ttlMs });
  }

  #pause(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.host.clock.after(ms, resolve));
  }

  #clientOf(): Client {
    const ask = this.#ask.bind(this);
    const client = {
      lease: (ttl: number, options: RequestOptions = {}) =>
        KeepAliveLease.open(client as unknown as Client, ttl, options, this.host.clock),
      grantLease: (ttl: number, options?: RequestOptions) => ask('lease.grant', { ttl }, options),
      renewLease: (lease: number, options?: RequestOptions) =>
        ask('lease.keep', { lease }, options),
      revokeLease: (lease: number, options?: RequestOptions) =>
        ask('lease.revoke', { lease }, options),
      put: (key: string, value: unknown, { lease }: { lease: number }) =>
        ask('put', { key, value, lease }),
      prefix: (prefix: string, args: object) => ask('range', { prefix, ...args }),
      watch: (options: Watched) => this.#watch(options),
    };
    return client as unknown as Client;
  }

  async *#watch({ key, since, signal }: Watched) {
    for (let known = since; !signal.aborted; ) {
      const { changes, at } = await this.#ask('changes', { since: known, prefix: key });
      yield* (changes as readonly Change[]).filter((change) => change.key === key);
      known = Number(at);
      await this.#pause(LOOK_MS);
    }
  }

  /** Again and again, as long as the client library would. */
  async #ask(op: string, args: object, { timeoutMs }: RequestOptions = {}): Promise<Members> {
    const { now } = this.host.clock;
    const { settings } = this.#all.sim.plan;
    const endMs = now() + (timeoutMs ?? settings.electionMsMax * TIMEOUT_ELECTIONS);
    for (let attempt = 1; ; attempt += 1) {
      const refusal = (await this.#hear({ op, ...args }, endMs - now())) ?? LOST;
      if (refusal.ok) return refusal;
      const waitMs = backoffMs(attempt, this.#chance.between(0, 1));
      const isOver = !shouldRetry(refusal, op, isReadOnly(op));
      if (isOver || now() + waitMs >= endMs) throw new RaftmqError(op, refusal);
      await this.#pause(waitMs);
    }
  }

  #hear(ask: object, timeoutMs: Millis): Promise<Heard> {
    const { clients, plan } = this.#all.sim;
    return new Promise((resolve) => {
      clients.askOnce(this.#server, ask, timeoutMs, (heard) => {
        if (!heard?.ok) this.#server = this.#chance.whole(1, plan.size);
        this.host.run(() => resolve(heard));
      });
    });
  }
}

type Watched = { readonly key: string; readonly since: number; readonly signal: AbortSignal };
