/** Runs the shipped client on a cluster without faults, and checks that the events it waits for come on time. */
import type { Client } from '../../../../lib/client/client.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { EPOCH_MS } from '../../../../lib/sim/env/host.ts';
import { createMember } from '../../../../lib/sim/identity.ts';
import { derivePrng, type Prng } from '../../../../lib/sim/prng.ts';
import { Violation } from '../../../../lib/sim/violation.ts';
import { finishWithin } from '../../library/finish.ts';
import { LibraryProcess, SESSION_TTLS } from '../../library/process.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { type Scenario, startCluster } from '../scenario.ts';

/** The limit on the time from a call to the event that it causes. A message or a sync takes about 2 ms. */
const AFTER_CALL_MS = 60;
/**
 * The limit on the time from the end of a TTL or a delay to its event. Log time has steps of 100 ms, and a
 * deadline has one step as its margin. These numbers are not imported, so that a change to them is noticed.
 */
const AFTER_TIMER_MS = 200 + AFTER_CALL_MS;

/** Heartbeats are rarer than either limit, so that they cannot stand in for a missing message. */
const SETTINGS = { heartbeatMs: 500, electionMsMin: 1500, electionMsMax: 3000, leaseMs: 1300 };
const FIRST_HOST_ID = 9000;
const CASE_MS_MAX = 600_000;
const POLL_MS = 10;

/** A TTL or a delay that outlasts the run. It is rarely renewed, so it causes no requests. */
export const HOUR_MS = 3_600_000;
/** The TTL of a process that a case kills. */
export const SHORT_TTL_MS = 1500;

/** The period in which an event must happen. */
export type Due = { readonly fromMs: Millis; readonly untilMs: Millis };

/** Sets up a wait, causes its end, and calls `expect`. */
export type Case = (cluster: TimedCluster) => Promise<void>;

/**
 * Returns a scenario that runs the cases one at a time, in a random order. The cluster is otherwise idle,
 * because any other request could make up for a missing wake-up.
 */
export function runCases(cases: Readonly<Record<string, Case>>): Scenario {
  return async (seed) => {
    const { cluster } = await startCluster(3, seed, { settings: SETTINGS, threadedPart: 0.3 });
    const random = derivePrng(seed, 'timeliness');
    const timed = new TimedCluster(cluster, random);
    const remaining = Object.entries(cases);
    while (remaining.length > 0) {
      const [[title, run]] = remaining.splice(random.integer(0, remaining.length - 1), 1) as [
        [string, Case],
      ];
      const failure = `${title}: the case did not end within ${CASE_MS_MAX} ms`;
      await finishWithin(cluster.sim, CASE_MS_MAX, timed.runCase(title, run), failure);
    }
  };
}

/** The cluster as a case sees it. Its methods run inside the simulation, in simulated time. */
export class TimedCluster {
  readonly random: Prng;
  /** A name for the keys, locks and queues of the current case. */
  name = '';
  readonly #cluster: ScriptedCluster;
  readonly #processes = new Map<Client, LibraryProcess>();
  #processCount = 0;
  #title = '';

  constructor(cluster: ScriptedCluster, random: Prng) {
    this.#cluster = cluster;
    this.random = random;
  }

  get now(): Millis {
    return this.#cluster.now;
  }

  get wallMs(): Millis {
    return EPOCH_MS + this.now;
  }

  get databases(): readonly KvStateMachine[] {
    return this.#cluster.sim.nodes.map(({ stateMachine }) => stateMachine as KvStateMachine);
  }

  async runCase(title: string, run: Case): Promise<void> {
    this.#title = title;
    this.name = `case-${this.#processCount}`;
    await run(this);
    for (const client of this.#processes.keys()) this.kill(client);
  }

  /** Starts a process with a connected client, which either follows the leader or stays with one node. */
  async connect({
    node = this.random.pick([0, ...this.#cluster.ids]),
    sessionTtlMs = HOUR_MS,
  } = {}): Promise<Client> {
    const id = FIRST_HOST_ID + this.#processCount++;
    const process = new LibraryProcess(this.#cluster.sim, id, sessionTtlMs / SESSION_TTLS);
    const client = process.connect({
      session: this.random.happens(0.3),
      ...(node > 0 && { endpoints: [createMember(node).client], follow: false }),
    });
    this.#processes.set(client, process);
    await client.status();
    return client;
  }

  /** Starts one client for each node. */
  connectToAll(): Promise<Client[]> {
    return Promise.all(this.#cluster.ids.map((node) => this.connect({ node })));
  }

  /** Kills the process of a client, which therefore releases nothing. */
  kill(client: Client): void {
    this.#processes.get(client)?.kill();
    this.#processes.delete(client);
  }

  sleep(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.#cluster.sim.eventQueue.after(Math.max(0, ms), resolve));
  }

  /** Waits until the requests so far have arrived, and are parked if they wait. */
  settle(): Promise<void> {
    return this.sleep(this.random.between(1, 2) * AFTER_CALL_MS);
  }

  /** Returns a TTL or a delay, which may be shorter or longer than the interval between clock entries. */
  pickDuration(): Millis {
    return Math.round(this.random.pick([400, 400, 1100, 4200]) * this.random.between(1, 1.5));
  }

  /** Makes a call, and returns when its event is due: at once, or after `delayMs`. */
  async dueAfter(call: () => unknown, delayMs: Millis = 0): Promise<Due> {
    const startMs = this.now;
    await call();
    if (delayMs === 0) return { fromMs: startMs, untilMs: startMs + AFTER_CALL_MS };
    return { fromMs: startMs + delayMs, untilMs: startMs + delayMs + AFTER_TIMER_MS };
  }

  /** Kills a process, and returns when its leases with `SHORT_TTL_MS` must have expired. */
  async dueAfterDeath(client: Client): Promise<Due> {
    const { untilMs } = await this.dueAfter(() => this.kill(client), SHORT_TTL_MS);
    return { fromMs: this.now, untilMs };
  }

  /** Resolves to the time at which a promise resolves. */
  timeOf(event: Promise<unknown>): Promise<Millis> {
    // A wait that fails never ends, which `expect` reports if the case depends on it.
    return new Promise(
      (resolve) =>
        void event.then(
          () => resolve(this.now),
          () => {},
        ),
    );
  }

  /** Resolves to the time at which a condition holds on all nodes, or to a time after `due` if it is late. */
  async timeOfState(due: Due, holds: (database: KvStateMachine) => boolean): Promise<Millis> {
    await this.sleep(due.fromMs - this.now);
    while (this.now <= due.untilMs && !this.databases.every(holds)) await this.sleep(POLL_MS);
    return this.now;
  }

  /** @throws {Violation} if an event is late, or happens before its cause. */
  async expect(event: string, time: Promise<Millis>, { fromMs, untilMs }: Due): Promise<void> {
    const atMs = await Promise.race([time, this.sleep(untilMs - this.now).then(() => Infinity)]);
    if (atMs >= fromMs && atMs <= untilMs) return;
    const period = `between ${Math.round(fromMs)} and ${Math.round(untilMs)} ms`;
    const found =
      atMs < fromMs ? `it happened at ${Math.round(atMs)} ms` : 'it had not happened by then';
    throw new Violation(
      'service',
      `${this.#title}: expected that ${event} ${period}, but ${found}`,
    );
  }
}
