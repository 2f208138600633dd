import { type Client, RaftmqError } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import { Violation } from '../../../../lib/sim/violation.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../../library/context.ts';
import { finishWithin } from '../../library/finish.ts';
import { LibraryProcess } from '../../library/process.ts';
import type { Caller } from '../counter-calls.ts';
import { Burst } from './burst.ts';
import { QueueBurst } from './queue-burst.ts';
import { QueueCallGenerator } from './queue-calls.ts';

const FIRST_HOST_ID = 6000;
const PROCESSES = 2;
/** The length of a process's faults, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = 2;
const DEADLINE_ELECTION_TIMEOUTS = 60;

/**
 * A workload of calls that are not awaited. They must take effect in order, each of them must end, and
 * their client must be able to write again after the faults.
 */
export class OrderWorkload {
  readonly #sim: LibraryContext;
  readonly #ttlMs: Millis;
  readonly #tasks: Promise<void>[] = [];
  #burstCount = 0;
  #isStopping = false;

  constructor(sim: LibraryContext) {
    this.#sim = sim;
    this.#ttlMs = TTL_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
  }

  start(): void {
    for (let i = 0; i < PROCESSES; i += 1) {
      const process = new LibraryProcess(this.#sim, FIRST_HOST_ID + i, this.#ttlMs);
      this.#tasks.push(this.#run(process).catch((reason: unknown) => this.#sim.fail(reason)));
    }
  }

  async checkLiveness(): Promise<void> {
    const { electionMsMax } = this.#sim.plan.settings;
    const ms = 2 * LIBRARY_TIMEOUTS_MS + DEADLINE_ELECTION_TIMEOUTS * electionMsMax;
    this.#isStopping = true;
    const failure = `calls that were not awaited still block their client after ${ms} ms`;
    for (const task of this.#tasks) await finishWithin(this.#sim, ms, task, failure);
  }

  async #run(process: LibraryProcess): Promise<void> {
    const { prng, host, sessionTtlMs } = process;
    const reader = process.connect();
    let [client, isPinned] = [process.connect(), false];
    while (!this.#isStopping) {
      if (prng.happens(0.2)) {
        void client.close();
        // Such a client mostly has a follower, which forwards its calls.
        const endpoints = [createMember(prng.integer(1, this.#sim.plan.size)).client];
        isPinned = prng.happens(0.4);
        client = process.connect(isPinned ? { endpoints, follow: false } : {});
      }
      if (prng.happens(0.3))
        await this.#runQueueBurst({ process, client }, reader).catch(ignoreFailure);
      else await this.#runBurst({ process, client }, reader);
      if (prng.happens(0.05)) host.pause(prng.between(0.5, 1.5) * sessionTtlMs);
      await process.sleep(1 / 4);
    }
    const writer = isPinned ? reader : client;
    await process.insist(() => writer.put(`order/${host.id}`, 'done'));
    process.kill();
  }

  async #runBurst(caller: Caller, reader: Client): Promise<void> {
    const { process } = caller;
    const { prng } = process;
    this.#burstCount += 1;
    const burst = new Burst(caller, `${this.#burstCount}`, prng.integer(1, 5));
    const cancelMs = prng.pick([undefined, undefined, this.#ttlMs / 50, this.#ttlMs]);
    for (let turns = prng.integer(1, 6); turns > 0; turns -= 1) {
      burst.callAtRandom(prng.integer(1, 5), cancelMs);
      if (prng.happens(0.2)) burst.callWideTxn();
      if (prng.happens(0.3))
        burst
          .read(reader)
          .catch(ignoreFailure)
          .catch((it) => this.#sim.fail(it));
      await this.#endTurn(process);
    }
    await burst.check();
  }

  async #runQueueBurst({ process, client }: Caller, reader: Client): Promise<void> {
    const { prng } = process;
    this.#burstCount += 1;
    const [burst, generator] = [
      new QueueBurst(`${this.#burstCount}`),
      new QueueCallGenerator(prng),
    ];
    await burst.prepare(client);
    let reading = Promise.resolve();
    for (let turns = prng.integer(1, 6); turns > 0; turns -= 1) {
      const calls = Array.from({ length: prng.integer(1, 5) }, () => generator.next());
      for (const call of calls.flat()) void burst.call(client, call);
      reading = reading.then(() => burst.read(reader)).catch(ignoreFailure);
      await this.#endTurn(process);
    }
    await reading;
    const problem = await burst.check(client);
    if (problem !== null) throw new Violation('history', problem);
  }

  async #endTurn(process: LibraryProcess): Promise<void> {
    const hasFaults = this.#sim.eventQueue.now < this.#sim.plan.troubleMs;
    if (hasFaults && process.prng.happens(0.03)) process.loseReplies();
    await process.sleep(process.prng.pick([0.005, 0.05, 0.3]));
  }
}

/** Any request can fail during the faults. */
function ignoreFailure(reason: unknown): void {
  if (!(reason instanceof RaftmqError)) throw reason;
}
