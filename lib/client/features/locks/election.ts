import { Deadline } from '../../calls/deadline.ts';
import { readAll } from '../../calls/read-all.ts';
import { checkOptions, encodeValue, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { abortable, interruptible } from '../../common/abort.ts';
import { hasCode } from '../../common/error-policy.ts';
import type { KeyValue } from '../../common/operations.ts';
import { type Arguments, clientError, type RequestOptions } from '../../common/request.ts';
import { retry } from '../../time/retry.ts';
import { startWait } from '../../time/wait.ts';
import type { FeatureRequests } from '../leases/environment.ts';
import type { WaitOptions } from '../leases/wait-options.ts';
import type { Contender } from './contender.ts';
import type { Contenders } from './contenders.ts';
import type { Lock } from './lock.ts';
import { WaitQueue } from './wait-queue.ts';

/** The leader of an election, with the value that it has published. */
export type ElectionLeader<Value = unknown> = {
  readonly value: Value;
  /** A fencing token that increases with each new leader. */
  readonly fence: number;
};

type ObserveOptions = { readonly signal?: AbortSignal | undefined };

const KIND = 'elections';

/**
 * One candidate in an election among application processes. When the leader resigns or its lease
 * expires, the next candidate takes over.
 */
export class Election<Value = unknown> {
  readonly #contenders: Contenders;
  readonly #queue: WaitQueue;
  #contender: Contender | null = null;
  /** Aborts at the next call to `resign`, which ends every campaign that started before it. */
  #resignation = new AbortController();

  constructor(contenders: Contenders, name: string) {
    this.#contenders = contenders;
    this.#queue = new WaitQueue(contenders, KIND, name);
  }

  /**
   * Waits until this candidate is the leader, and publishes `value` to observers. The `signal` of
   * the result aborts as soon as leadership may have been lost. A candidate has only one place in
   * the queue, so a further call shares the same leadership and replaces its value.
   */
  async campaign(value: Value, options: WaitOptions = {}): Promise<Lock> {
    const encoded = encodeValue(KIND, value);
    const resigned = this.#resignation.signal;
    return await this.#queue.wait(options, async (signal) => {
      while (this.#contender?.state === 'waiting' || this.#contender?.state === 'holding') {
        const leadership = await abortable(this.#share(this.#contender, encoded, signal), signal);
        resigned.throwIfAborted();
        if (leadership !== null) return leadership;
      }
      this.#contender = this.#queue.join(encoded, options.ttlMs, signal);
      return (await this.#contender.acquired) as Lock;
    });
  }

  /** Waits for an earlier campaign and replaces its value. Returns null if that campaign ends. */
  async #share(contender: Contender, value: unknown, signal: AbortSignal): Promise<Lock | null> {
    const leadership = await contender.acquired.catch(() => null);
    const setValue = () => contender.setValue(value, { signal });
    // The retries end at the latest when the lease runs out.
    const isLeader = await retry(this.#contenders.context.clock, { stall: null, signal }, setValue);
    return isLeader && leadership?.state === 'holding' ? leadership : null;
  }

  /**
   * Changes the leader's value without an election. The fence stays the same.
   * @example
   * const election = client.election('router');
   * await election.campaign({ port: 8080 });
   * await election.proclaim({ port: 8081 });
   * await election.resign();
   * @throws {RaftmqError} With code `NOT_LEADER` if this candidate is not the leader.
   */
  async proclaim(value: Value, options: RequestOptions = {}): Promise<void> {
    checkOptions(KIND, options, REQUEST_OPTIONS);
    const encoded = encodeValue(KIND, value);
    this.#contenders.checkOpen(KIND);
    const contender = this.#contender;
    if (contender?.state === 'holding' && (await contender.setValue(encoded, options))) return;
    const message =
      `cannot proclaim a value, because this candidate is not the leader of ${this.#queue.prefix} ` +
      `(state: ${contender?.state ?? 'no campaign'}); await campaign() first`;
    throw clientError(KIND, 'NOT_LEADER', message);
  }

  /** Gives up leadership, or leaves the queue. A waiting `campaign` rejects with `ABORTED`. */
  async resign(): Promise<void> {
    const reason = clientError(
      KIND,
      'ABORTED',
      'the candidate resigned before it became the leader',
    );
    const contender = this.#contender;
    this.#resignation.abort(reason);
    this.#resignation = new AbortController();
    await contender?.release(contender.state === 'waiting' ? reason : undefined);
  }

  /** Returns the current leader, or null if there is none. */
  async leader(options: RequestOptions = {}): Promise<ElectionLeader<Value> | null> {
    checkOptions(KIND, options, REQUEST_OPTIONS);
    const { client, clock } = this.#contenders.context;
    const deadline = new Deadline(clock, KIND, options);
    const { prefix } = this.#queue;
    const { byKey } = await readCandidates(client, prefix, () => deadline.requestOptions());
    return toLeader(findOldest(byKey));
  }

  /**
   * Yields the current leader, and then each change of the leader or its value. It yields null
   * while there is none. It ends when `signal` aborts or the client is closed.
   * @example
   * for await (const leader of client.election('reports').observe()) {
   *   console.log(leader?.value ?? 'no leader');
   *   break;
   * }
   */
  observe(
    options: ObserveOptions = {},
  ): AsyncGenerator<ElectionLeader<Value> | null, void, undefined> {
    return interruptible((controller) => this.#observe(options, controller));
  }

  async *#observe(
    options: ObserveOptions,
    controller: AbortController,
  ): AsyncGenerator<ElectionLeader<Value> | null, void, undefined> {
    checkOptions(KIND, options, ['signal']);
    this.#contenders.checkOpen(KIND);
    const { clock, closure } = this.#contenders.context;
    const limits = { signal: options.signal, closed: closure?.finished.signal };
    const stop = startWait(clock, limits, () => controller.abort());
    try {
      if (!controller.signal.aborted) yield* this.#followChanges(controller.signal);
    } finally {
      stop();
    }
  }

  /** Yields each change of the leader or its value, and starts again after an outage. */
  async *#followChanges(signal: AbortSignal): AsyncGenerator<ElectionLeader<Value> | null, void> {
    const { clock, stalls } = this.#contenders.context;
    const stall = stalls.track('observe', `the observer of ${this.#queue.prefix}`);
    let leaders = this.#followLeader(signal);
    const readNext = (): Promise<IteratorResult<Candidate | null>> =>
      leaders.next().catch((reason: unknown) => {
        leaders = this.#followLeader(signal);
        throw reason;
      });
    try {
      for (let lastYieldedRev = -1; ;) {
        const { done, value: leader } = await retry(clock, { stall, signal }, readNext);
        if (done) return;
        if (lastYieldedRev === (leader?.rev ?? 0)) continue;
        lastYieldedRev = leader?.rev ?? 0;
        yield toLeader(leader);
      }
    } catch (reason) {
      if (!signal.aborted && !hasCode(reason, 'CLOSED')) throw reason;
    } finally {
      await leaders.return(undefined);
    }
  }

  /** Yields the leader after each log entry, so that half of a transaction is never visible. */
  async *#followLeader(signal: AbortSignal): AsyncGenerator<Candidate | null> {
    const { client } = this.#contenders.context;
    const { prefix } = this.#queue;
    const { byKey, at } = await readCandidates(client, prefix, () => ({ signal }));
    yield findOldest(byKey);
    for await (const changes of client.watch({ prefix, since: at, signal }).batches()) {
      // A `Map` keeps insertion order, and a new key is always the youngest.
      for (const { key, value, rev, deleted } of changes) {
        if (deleted) byKey.delete(key);
        else byKey.set(key, { value, rev, created: byKey.get(key)?.created ?? rev });
      }
      yield findOldest(byKey);
    }
  }
}

function toLeader<Value>(candidate: Candidate | null): ElectionLeader<Value> | null {
  return candidate && { value: candidate.value as Value, fence: candidate.created };
}

type Candidate = Pick<KeyValue, 'value' | 'rev' | 'created'>;

/** Reads the candidates as of one revision, even if that takes several pages. The oldest comes first. */
async function readCandidates(
  client: FeatureRequests,
  prefix: string,
  options: () => RequestOptions,
): Promise<{ readonly byKey: Map<string, Candidate>; readonly at: number }> {
  const request = (op: string, args: Arguments) => client.request(op, args, options());
  const { entries, at } = await readAll(request, { prefix });
  const oldestFirst = entries.toSorted((a, b) => a.created - b.created);
  return { byKey: new Map(oldestFirst.map((entry) => [entry.key, entry])), at };
}

function findOldest(byKey: ReadonlyMap<string, Candidate>): Candidate | null {
  return byKey.values().next().value ?? null;
}
