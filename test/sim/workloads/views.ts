import { readAll } from '../../../lib/client/calls/read-all.ts';
import type { Client, Mirror } from '../../../lib/client/client.ts';
import type { Arguments } from '../../../lib/client/common/request.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../library/context.ts';
import { finishWithin } from '../library/finish.ts';
import { ignoreRequestError, LibraryProcess } from '../library/process.ts';

const FIRST_HOST_ID = 5000;
const TTL_ELECTION_TIMEOUTS = 3;
const DEADLINE_TTLS = 20;
const PREFIX = 'views/';
/** Each transaction gives all these keys the same value. */
const KEYS = ['a', 'b', 'c'].map((name) => `${PREFIX}${name}`);
const REGISTERED_KEY = 'registered';

/**
 * A workload for what the library builds on watches and pages. A mirror and `readAll` never show a part
 * of a transaction, a mirror catches up, and a registration restores its key.
 */
export class ViewWorkload {
  readonly #sim: LibraryContext;
  readonly #ttlMs: Millis;
  readonly #process: LibraryProcess;
  #tasks: Promise<unknown> = Promise.resolve();
  #isStopping = false;

  constructor(sim: LibraryContext) {
    this.#sim = sim;
    this.#ttlMs = TTL_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    this.#process = new LibraryProcess(sim, FIRST_HOST_ID, this.#ttlMs);
  }

  start(): void {
    const client = this.#process.connect();
    const tasks = [this.#mirror(client, this.#write(client)), this.#register(client)];
    this.#tasks = Promise.all(tasks).catch((reason: unknown) => this.#sim.fail(reason));
  }

  async checkLiveness(): Promise<void> {
    this.#isStopping = true;
    const ms = 2 * LIBRARY_TIMEOUTS_MS + DEADLINE_TTLS * this.#ttlMs;
    const failure = `a mirror or a registration did not catch up within ${ms} ms`;
    await finishWithin(this.#sim, ms, this.#tasks, failure);
    this.#process.kill();
  }

  async #write(client: Client): Promise<void> {
    for (let value = 0; !this.#isStopping; value += 1) {
      const then = KEYS.map((key) => ({ op: 'put', key, value }) as const);
      const calls = [readInPages(client), client.txn({ then })];
      await Promise.all(calls.map((call) => call.catch(ignoreRequestError)));
      await this.#process.sleep(1);
    }
  }

  async #mirror(client: Client, written: Promise<void>): Promise<void> {
    const opened = client.mirror(PREFIX);
    opened.then((it) => this.#checkUpdates(it)).catch((reason: unknown) => this.#sim.fail(reason));
    const [mirror] = await Promise.all([opened, written]);
    const key = KEYS[0] as string;
    while ((await this.#process.insist(() => client.get(key))).value !== mirror.get(key))
      await this.#process.sleep(1 / 2);
  }

  async #checkUpdates(mirror: Mirror): Promise<void> {
    let previous = 0;
    for await (const rev of mirror.updates()) {
      invariant(rev >= previous, `a mirror went back from rev ${previous} to ${rev}`);
      previous = rev;
      checkWhole('a mirror', [...mirror.values()]);
      if (mirror.size > 0) this.#sim.checker.coverage.mirrorUpdated += 1;
    }
  }

  async #register(client: Client): Promise<void> {
    const process = this.#process;
    await process.insist(() => client.register(REGISTERED_KEY, 'up', { ttlMs: this.#ttlMs }));
    await process.waitUntil(() => this.#isStopping);
    while (!(await process.insist(() => client.get(REGISTERED_KEY))).found)
      await process.sleep(1 / 2);
  }
}

/** Calls `readAll` with one item on each page, because full pages would take megabytes. */
async function readInPages(client: Client): Promise<void> {
  const request = (op: string, args: Arguments) => client.request(op, { ...args, limit: 1 });
  const { entries } = await readAll(request, { prefix: PREFIX });
  checkWhole(
    'readAll',
    entries.map(({ value }) => value),
  );
}

function checkWhole(view: string, values: readonly unknown[]): void {
  const isWhole = values.length === KEYS.length && new Set(values).size === 1;
  invariant(values.length === 0 || isWhole, `${view} shows a part of a transaction: ${values}`);
}
