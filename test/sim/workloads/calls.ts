import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../library/context.ts';
import { finishWithin } from '../library/finish.ts';
import { ignoreRequestError, LibraryProcess } from '../library/process.ts';
import {
  type Caller,
  checkLeasedCounter,
  checkRecordSwap,
  prepareAddition,
  readCounter,
} from './counter-calls.ts';

const FIRST_HOST_ID = 3000;
/** The updates of one client take turns, so only those of different clients conflict. */
const PROCESSES = 3;
/** The length of the process's faults, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = 2;
/** A call may end this long after its timeout: the library's grace period, and late timers. */
export const LATE_MS = 350;
const DEADLINE_ELECTION_TIMEOUTS = 60;
const LOST_REPLIES_PROBABILITY = 0.15;

/** A key that concurrent calls of several clients each add one to. */
type Counter = {
  readonly key: string;
  /** The values that the successful calls have returned. */
  readonly results: Set<number>;
  unknown: number;
  watched: number;
};

/**
 * A workload that checks the promises of the library's own calls: a write that succeeds takes effect
 * once however often it was resent, a rejected one never does, a read sees the writes that have
 * returned, a call ends by its deadline, and a watch delivers every change once and in order.
 */
export class CallWorkload {
  readonly #sim: LibraryContext;
  readonly #processes: readonly LibraryProcess[];
  /** The process that starts the rounds and watches the counters. */
  readonly #process: LibraryProcess;
  readonly #ttlMs: Millis;
  readonly #prefix: string;
  readonly #counters = new Map<string, Counter>();
  #isStopping = false;
  #rounds: Promise<void> = Promise.resolve();

  /** @param index Gives each call workload of a run its own hosts and keys. */
  constructor(sim: LibraryContext, index: number = 0) {
    this.#sim = sim;
    this.#prefix = `calls${index || ''}/`;
    this.#ttlMs = TTL_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    this.#processes = Array.from(
      { length: PROCESSES },
      (_, i) => new LibraryProcess(sim, FIRST_HOST_ID + PROCESSES * index + i, this.#ttlMs),
    );
    this.#process = this.#processes[0] as LibraryProcess;
  }

  start(): void {
    const callers = this.#processes.map((process) => ({ process, client: process.connect() }));
    const { client } = callers[0] as Caller;
    const fail = (reason: unknown): void => this.#sim.fail(reason);
    this.#rounds = this.#run(client, callers).catch(fail);
    this.#watch(client).catch(fail);
  }

  /** Checks all counters again, since a late duplicate could have changed one. Then stops. */
  async checkLiveness(): Promise<void> {
    const { electionMsMax } = this.#sim.plan.settings;
    const ms = 2 * LIBRARY_TIMEOUTS_MS + DEADLINE_ELECTION_TIMEOUTS * electionMsMax;
    this.#isStopping = true;
    const failure = `the calls and the watch of a client did not finish within ${ms} ms`;
    await finishWithin(this.#sim, ms, this.#rounds, failure);
    for (const process of this.#processes) process.kill();
  }

  async #run(client: Client, callers: readonly Caller[]): Promise<void> {
    const { prng } = this.#process;
    while (!this.#isStopping) {
      const key = `${this.#prefix}${this.#counters.size}`;
      const counter = { key, results: new Set<number>(), unknown: 0, watched: 0 };
      this.#counters.set(key, counter);
      const active = Array.from({ length: prng.integer(1, 6) }, () => prng.pick(callers));
      const calls = active.map((caller) => this.#addOne(caller, counter));
      const hasFaults = this.#sim.eventQueue.now < this.#sim.plan.troubleMs;
      if (hasFaults && prng.happens(LOST_REPLIES_PROBABILITY))
        prng.pick(active).process.loseReplies();
      await Promise.all(calls);
      checkValue(counter, await readCounter(prng.pick(callers), key));
      if (prng.happens(0.15))
        await checkLeasedCounter(prng.pick(callers), `leased/${key}`).catch(ignoreRequestError);
      if (prng.happens(0.1))
        await checkRecordSwap(callers, `record/${key}`).catch(ignoreRequestError);
      await this.#process.sleep(1 / 4);
    }
    const { entries } = await this.#process.insist(() => client.readAll({ prefix: this.#prefix }));
    const values = new Map(entries.map(({ key, value }) => [key, Number(value)]));
    for (const counter of this.#counters.values()) {
      const value = values.get(counter.key) ?? 0;
      checkValue(counter, value);
      while (counter.watched < value) await this.#process.sleep(1 / 4);
    }
  }

  async #addOne(caller: Caller, counter: Counter): Promise<void> {
    const { prng, host } = caller.process;
    const { key, results } = counter;
    const add = await prepareAddition(caller, key);
    // Only a call that outlasts its session can be resent after the session has expired.
    const longMs = 3 * this.#process.sessionTtlMs;
    // A slow reply overruns only a short timeout by more than `LATE_MS`.
    const shortMs = prng.integer(1, Math.ceil(this.#ttlMs / 8));
    const timeoutMs = prng.pick([undefined, shortMs, prng.integer(1, 4 * this.#ttlMs), longMs]);
    const startedAtMs = host.now();
    try {
      const value = await add({ timeoutMs });
      if (value !== undefined) {
        invariant(!results.has(value), `an update was lost: two calls raised ${key} to ${value}`);
        results.add(value);
      }
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.outcome === 'unknown') counter.unknown += 1;
    }
    const elapsedMs = Math.round(host.now() - startedAtMs);
    invariant(
      timeoutMs === undefined || elapsedMs <= timeoutMs + LATE_MS,
      `a call with a timeout of ${timeoutMs} ms took ${elapsedMs} ms`,
    );
  }

  async #watch(client: Client): Promise<void> {
    let isRereading = false;
    for await (const item of client.watch<number>({
      prefix: this.#prefix,
      since: 0,
      onCompacted: 'reread',
    })) {
      if ('reread' in item) {
        isRereading = item.reread === 'begin';
        continue;
      }
      const counter = this.#counters.get(item.key) as Counter;
      const value = Number(item.value);
      invariant(
        isRereading ? value >= counter.watched : value === counter.watched + 1,
        `a watch delivered the value ${value} of ${item.key} after the value ${counter.watched}`,
      );
      counter.watched = value;
    }
  }
}

function checkValue({ key, results: { size: succeeded }, unknown }: Counter, value: number): void {
  invariant(
    value >= succeeded && value <= succeeded + unknown,
    `${key} is ${value} after ${succeeded} calls that succeeded and ${unknown} with an unknown outcome`,
  );
}
