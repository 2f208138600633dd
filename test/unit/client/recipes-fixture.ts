import { setImmediate } from 'node:timers/promises';
import {
  type ClientErrorReply,
  clientErrorReply,
  RaftmqError,
} from '../../../lib/client/common/error.ts';
import type { Change, KeyValue } from '../../../lib/client/common/operations.ts';
import type { WatchOptions } from '../../../lib/client/common/options.ts';
import type { Arguments, RequestOptions, Result } from '../../../lib/client/common/request.ts';
import type { FeatureRequests } from '../../../lib/client/features/leases/environment.ts';
import { HeldLeases } from '../../../lib/client/features/leases/held-leases.ts';
import { Contenders } from '../../../lib/client/features/locks/contenders.ts';
import { Election } from '../../../lib/client/features/locks/election.ts';
import { WaitQueue } from '../../../lib/client/features/locks/wait-queue.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { isReadOnly } from '../../../lib/protocol/client/operations.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { manualClock } from '../../support/manual-clock.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  LIMITS,
  read,
} from '../kv/state-machine-fixture.ts';

/**
 * How a client waits for a lock. With `stepwise` it has no session, and so does not use `lock.join`. With
 * `watching`, the node gives up every search for an older key, so the client watches one.
 */
export const LOCK_MODES = ['parked', 'stepwise', 'watching'] as const;
export type LockMode = (typeof LOCK_MODES)[number];
const GIVEN_UP = { held: false, more: true };

/** The real database without Raft or sockets, on a manual clock. Requests are reordered at random. */
export class MemoryCluster {
  readonly clock = manualClock();
  readonly prng: Prng;
  readonly warnings: string[] = [];
  /** The number of requests, plus the number of keys and changes in their replies. */
  work = 0;
  /** The probability that a request, or else its reply, is lost. 1 is an outage. */
  lossRate = 0;
  /** These operations get no reply, and fail when their signal aborts. */
  readonly unanswered = new Set<string>();
  readonly #machine = createMemoryStateMachine({ ...LIMITS, leases: 10_000 });
  readonly #watchers = new Map<() => void, string>();

  constructor(seed = 1) {
    this.prng = new Prng(seed);
    // With a cluster ID, all lease IDs have the same number of digits.
    const configuration = encodeConfiguration({
      ...votersOnly([1]),
      version: NEWEST_VERSION,
      history: 7,
    });
    this.#machine.apply([makeEntry(1, 1, 'config', configuration)]);
  }

  /** Executes a request at once and without faults. */
  execute(op: string, args: Arguments): Result {
    const fields = { op, ...args };
    const reply = (
      isReadOnly(op, true) ? read(this.#machine, fields) : apply(this.#machine, fields)[0]
    ) as Result;
    if (!reply['ok']) throw new RaftmqError(op, reply as ClientErrorReply);
    if (!isReadOnly(op, true))
      this.#notify(op === 'lock.join' ? `${args['prefix']}${reply['lease']}` : args['key']);
    return reply;
  }

  /** Returns the keys under `prefix` in queue order. */
  queue(prefix = ''): readonly KeyValue[] {
    const entries = this.execute('range', { prefix })['entries'] as KeyValue[];
    return entries.sort((a, b) => a.created - b.created);
  }

  /** Lets `ms` pass in small steps, and everything that is ready run. */
  async run(ms = 0): Promise<void> {
    await setImmediate();
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50);
      if (this.lossRate < 1 && advanceTime(this.#machine, 50).length > 0) this.#notify(undefined);
      await setImmediate();
    }
  }

  /** @param onReply Can delay or fail the replies to this client. */
  connect(onReply?: (op: string) => Promise<void>, mode: LockMode = 'parked') {
    const request = (op: string, args: Arguments, options?: RequestOptions) => {
      if (op === 'lock.wait' && mode === 'watching') return Promise.resolve(GIVEN_UP as never);
      const reply = this.#send(op, args, options?.signal) as Promise<never>;
      return onReply ? reply.finally(() => onReply(op)) : reply;
    };
    const client: FeatureRequests = {
      request,
      canJoinAtOnce: () => mode !== 'stepwise',
      grantLease: (ttl) => request('lease.grant', { ttl }),
      renewLease: (lease) => request('lease.keep', { lease }),
      revokeLease: (lease) => request('lease.revoke', { lease }),
      watch: (options) => ({ batches: () => this.#watch(options) }),
    };
    const { clock } = this;
    const warn = (message: string) => this.warnings.push(message);
    const stalls = new StallReporter({
      clock,
      warn,
      printError: warn,
      raise: ({ message }) => warn(message),
    });
    const contenders = new Contenders({ client, clock, stalls });
    return {
      locks: (name = 'a') => new WaitQueue(contenders, 'locks', name),
      election: () => new Election(contenders, 'a'),
      leases: new HeldLeases({ client, clock, stalls }),
      close: () => contenders.close(),
    };
  }

  async #send(op: string, args: Arguments, signal?: AbortSignal): Promise<Result> {
    if (this.unanswered.has(op)) {
      await new Promise((resolve) => signal?.addEventListener('abort', resolve));
      throw new RaftmqError(op, clientErrorReply('ABORTED', 'aborted by its signal'));
    }
    for (let delay = this.prng.integer(0, 8); delay > 0; delay -= 1) await null;
    const lost = (): Error => new RaftmqError(op, clientErrorReply('TIMEOUT', 'lost', 'unknown'));
    if (this.prng.happens(this.lossRate)) throw lost();
    let reply = this.execute(op, args);
    while (op === 'lock.wait' && reply['ahead']) {
      await this.#waitForWrite(String(args['prefix']), signal);
      if (signal?.aborted) throw new RaftmqError(op, clientErrorReply('ABORTED', 'aborted'));
      reply = this.execute(op, args);
    }
    this.work += 1 + ((reply['entries'] as unknown[] | undefined)?.length ?? 0);
    // A real client resends a join until its session repeats the reply.
    if (op !== 'lock.join' && this.prng.happens(this.lossRate)) throw lost();
    return reply;
  }

  async *#watch({ key, prefix = key ?? '', since, signal }: WatchOptions) {
    for (let known = since; !signal?.aborted;) {
      const { changes, at } = this.execute('changes', { since: known, prefix });
      known = Number(at);
      const batch = (changes as Change[]).filter((change) => (key ?? change.key) === change.key);
      this.work += batch.length;
      if (batch.length > 0) yield batch;
      else await this.#waitForWrite(prefix, signal);
    }
  }

  #waitForWrite(prefix: string, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const wake = (): void => {
        this.#watchers.delete(wake);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#watchers.set(wake, prefix);
      signal?.addEventListener('abort', wake);
    });
  }

  #notify(key: unknown): void {
    for (const [wake, prefix] of this.#watchers) {
      if (typeof key !== 'string' || key.startsWith(prefix)) wake();
    }
  }
}

/** Records how a promise settles, so that a test can inspect it without waiting. */
export function track<T>(promise: Promise<T>): { value?: T; error?: RaftmqError } {
  const outcome: { value?: T; error?: RaftmqError } = {};
  promise.then(
    (value) => Object.assign(outcome, { value }),
    (error: unknown) => Object.assign(outcome, { error }),
  );
  return outcome;
}
