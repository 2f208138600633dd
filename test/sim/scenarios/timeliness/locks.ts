/** Cases in which a lock or the leadership of an election passes to the next waiter. */
import type { Client, Lock } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { type Case, type Due, HOUR_MS, SHORT_TTL_MS, type TimedCluster } from './cluster.ts';

type Contender = {
  readonly id: number;
  readonly client: Client;
  readonly abort: AbortController;
  readonly lock: Promise<Lock>;
  readonly acquiredAt: Promise<Millis>;
  /** Whether it has a short TTL, and dies instead of leaving. */
  readonly isDoomed: boolean;
};

/** Ends a hold or a wait, and returns when the key must be gone. */
type Exit = (cluster: TimedCluster, contender: Contender, operator: Client) => Promise<Due>;

const closeClient: Exit = (cluster, { client }) => cluster.dueAfter(() => client.close());

const die: Exit = (cluster, { client }) => cluster.dueAfterDeath(client);

/** Returns an exit in which an operator takes the lock away, which its holder must notice as quickly. */
function evict(remove: (operator: Client, key: string) => Promise<unknown>): Exit {
  return async (cluster, contender, operator) => {
    const { key, signal } = await contender.lock;
    const lostAt = cluster.timeOf(new Promise((it) => signal.addEventListener('abort', it)));
    const due = await cluster.dueAfter(() => remove(operator, key));
    await cluster.expect('the signal of the holder aborts', lostAt, due);
    return due;
  };
}

const WAITER_EXITS: readonly Exit[] = [
  (cluster, { abort }) => cluster.dueAfter(() => abort.abort()),
  closeClient,
];

const HOLDER_EXITS: readonly Exit[] = [
  (cluster, { lock }) => cluster.dueAfter(async () => (await lock).release()),
  closeClient,
  evict((operator, key) => operator.delete(key)),
  evict((operator, key) => operator.deleteRange(key, `${key}\0`)),
  evict((operator, key) => operator.revokeLease(Number(key.split('/').at(-1)))),
];

/** A queue of contenders that join and leave at random. The first one holds the lock. */
class Contest {
  readonly #cluster: TimedCluster;
  readonly #operator: Client;
  readonly #isElection: boolean;
  readonly #queue: Contender[] = [];
  /** The callbacks for the times at which an observer of the election sees each leader. */
  readonly #onElected = new Map<unknown, () => void>();
  #joined = 0;

  constructor(cluster: TimedCluster, operator: Client, isElection: boolean) {
    this.#cluster = cluster;
    this.#operator = operator;
    this.#isElection = isElection;
  }

  async run(length: number): Promise<void> {
    const { random } = this.#cluster;
    if (this.#isElection) void this.#cluster.timeOf(this.#observe());
    const exits = [...HOLDER_EXITS];
    while (exits.length > 0) {
      while (this.#queue.length < length) await this.#join();
      // The waiter behind each one that leaves must find a new predecessor.
      let untilMs = 0;
      for (let leaving = random.integer(0, 2); leaving > 0; leaving -= 1) {
        const place = random.happens(0.6) ? 1 : random.integer(1, this.#queue.length - 2);
        const due = await this.#leave(place, random.pick(WAITER_EXITS));
        untilMs = Math.max(untilMs, due.untilMs);
        if (random.happens(0.7)) await this.#cluster.settle();
      }
      await this.#handOver(this.#queue[0]?.isDoomed ? die : (exits.pop() as Exit), untilMs);
    }
  }

  async #observe(): Promise<void> {
    for await (const leader of this.#operator.election(this.#cluster.name).observe())
      this.#onElected.get(leader?.value)?.();
  }

  async #join(): Promise<void> {
    const cluster = this.#cluster;
    const [id, client, abort] = [this.#joined++, await cluster.connect(), new AbortController()];
    const isDoomed = id === 0 || id === 2;
    const options = { ttlMs: isDoomed ? SHORT_TTL_MS : HOUR_MS, signal: abort.signal };
    const lock = this.#isElection
      ? client.election(cluster.name).campaign(id, options)
      : client.lock(cluster.name, options);
    this.#queue.push({ id, client, abort, lock, acquiredAt: cluster.timeOf(lock), isDoomed });
    await cluster.settle();
  }

  #leave(place: number, exit: Exit): Promise<Due> {
    const [contender] = this.#queue.splice(place, 1) as [Contender];
    return (contender.isDoomed ? die : exit)(this.#cluster, contender, this.#operator);
  }

  /** @param waitersGoneMs The time by which the keys of the waiters that have left must be gone. */
  async #handOver(exit: Exit, waitersGoneMs: Millis): Promise<void> {
    const [cluster, next] = [this.#cluster, this.#queue[1] as Contender];
    const seenAt = cluster.timeOf(new Promise<void>((it) => this.#onElected.set(next.id, it)));
    const { fromMs, untilMs } = await this.#leave(0, exit);
    const due = { fromMs, untilMs: Math.max(untilMs, waitersGoneMs) };
    await cluster.expect(`contender ${next.id} takes over`, next.acquiredAt, due);
    if (this.#isElection) await cluster.expect(`an observer sees leader ${next.id}`, seenAt, due);
    await cluster.settle();
  }
}

function contend(length: number, isElection: boolean): Case {
  return async (cluster) => new Contest(cluster, await cluster.connect(), isElection).run(length);
}

export const HANDOVER_CASES: Readonly<Record<string, Case>> = {
  'a lock with a few waiters': contend(4, false),
  'a lock with more waiters than the reply to a join lists': contend(10, false),
  'an election': contend(4, true),
};
