import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { backoffMs } from '../../../util/backoff.ts';
import type { Deadline } from '../../calls/deadline.ts';
import { hasCode, isFatal } from '../../common/error-policy.ts';
import type { GetResult, MissingKeyResult, PutResult } from '../../common/operations.ts';
import { clientError, type RequestOptions } from '../../common/request.ts';
import { RELEASE_WAIT_MS_MAX, sleep, waitAtMost } from '../../time/clock.ts';
import { retry } from '../../time/retry.ts';
import type { FeatureEnvironment } from './environment.ts';
import { KeepAliveLease, LOST_LEASES_MAX, ttlTooShort } from './keep-alive-lease.ts';

/** The options of `register`. */
export type RegisterOptions = RequestOptions & {
  /**
   * How long the key outlives this process, in milliseconds.
   * @default 10000
   */
  readonly ttlMs?: number | undefined;
};

export type RegistrationSpec = {
  readonly key: string;
  readonly value: Raw;
  readonly ttlMs: number;
};

/** The time between two attempts to restore the key. It doubles while they fail. */
const REPAIR_INTERVAL_MS = { min: 100, max: 2000 };

/** A leased key that is written again whenever it disappears, until the registration is closed. */
export class Registration {
  readonly #context: FeatureEnvironment;
  readonly #spec: RegistrationSpec;
  readonly #ended = new AbortController();
  /** The leases that the key may be attached to. Only the last one is renewed. */
  #leases: KeepAliveLease[] = [];
  #closed: Promise<void> | null = null;
  #isWatched = false;

  /** @internal */
  constructor(context: FeatureEnvironment, spec: RegistrationSpec) {
    this.#context = context;
    this.#spec = spec;
  }

  /**
   * Aborts when the key is no longer maintained: after `close`, or after an error that retrying cannot
   * overcome, such as `OTHER_HISTORY`. The signal's `reason` gives the cause. Such an error ends the
   * process, unless the application uses this signal.
   */
  get signal(): AbortSignal {
    this.#isWatched = true;
    return this.#ended.signal;
  }

  /**
   * The same signal, for the library.
   * @internal
   */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Deletes the key, unless another process has registered it since. It is safe to call more than
   * once.
   */
  close(): Promise<void> {
    return this.#end(clientError('register', 'CLOSED', 'the registration was closed'));
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /**
   * Writes the key, and then maintains it in the background.
   * @internal
   */
  async start(deadline: Deadline): Promise<void> {
    try {
      void this.#maintain(await this.#write(() => deadline.requestOptions()));
    } catch (reason) {
      void this.#end(reason);
      throw reason;
    }
  }

  #end(reason: unknown): Promise<void> {
    const { clock } = this.#context;
    const waitMs = Math.min(RELEASE_WAIT_MS_MAX, this.#spec.ttlMs);
    this.#closed ??= waitAtMost(
      clock,
      waitMs,
      Promise.all(this.#leases.map((it) => this.#revoke(it))),
    );
    this.#ended.abort(reason);
    return this.#closed;
  }

  /** Keeps trying throughout an outage, because the lease may outlast it. */
  async #revoke(lease: KeepAliveLease): Promise<void> {
    const { client, clock, stalls } = this.#context;
    const stall = stalls.track('deregister', `the removal of the key ${this.#spec.key}`);
    lease.abandon(clientError('register', 'CLOSED', 'the registration was closed'));
    // After a permanent error the lease still expires, because it is no longer renewed.
    await retry(clock, { stall }, () => client.revokeLease(lease.id)).catch(() => {});
  }

  get #liveLease(): KeepAliveLease | null {
    const lease = this.#leases.at(-1);
    return lease === undefined || lease.signal.aborted ? null : lease;
  }

  /** Writes the key under a live lease, and returns the revision of the write. */
  async #write(requestOptions: () => RequestOptions): Promise<number> {
    const { key, value, ttlMs } = this.#spec;
    for (let attempt = 1; attempt <= LOST_LEASES_MAX; attempt += 1) {
      const lease = this.#liveLease ?? (await this.#grant(requestOptions()));
      try {
        const args = { key, value, lease: lease.id };
        const { rev } = (await this.#context.client.request(
          'put',
          args,
          requestOptions(),
        )) as PutResult;
        // The earlier leases have no key now, and expire by themselves.
        this.#leases = [lease];
        if (!lease.signal.aborted) return rev;
      } catch (reason) {
        if (!hasCode(reason, 'LEASE_EXPIRED')) throw reason;
        lease.abandon(reason);
      }
    }
    throw ttlTooShort('register', ttlMs);
  }

  async #grant(options: RequestOptions): Promise<KeepAliveLease> {
    const { client, clock } = this.#context;
    this.ended.throwIfAborted();
    const lease = await KeepAliveLease.open(client, this.#spec.ttlMs, options, clock);
    if (this.ended.aborted) void this.#revoke(lease);
    this.ended.throwIfAborted();
    this.#leases.push(lease);
    return lease;
  }

  async #maintain(writtenRev: number): Promise<void> {
    const { clock, stalls } = this.#context;
    const { signal } = this.#ended;
    const subject = `the registration of the key ${this.#spec.key}`;
    const stall = stalls.track('register', subject);
    const delayMs = (failures: number): number => backoffMs(failures + 1, REPAIR_INTERVAL_MS);
    const options = { stall, signal, retries: canPass, delayMs };
    let since: number | null = writtenRev;
    try {
      await retry(clock, options, async (onProgress) => {
        while (!signal.aborted) {
          // After an error, the next attempt reads the key instead of waiting for a change.
          const known = since;
          since = null;
          if (known !== null) await this.#waitForChange(known);
          since = await this.#repair();
          onProgress();
          await sleep(clock, REPAIR_INTERVAL_MS.min, signal);
        }
      });
    } catch (reason) {
      if (signal.aborted) return;
      if (!hasCode(reason, 'CLOSED')) stalls.onEnded(subject, reason, () => this.#isWatched);
      await this.#end(reason);
    }
  }

  /** Resolves when the key changes after revision `since`, or when its lease may have expired. */
  async #waitForChange(since: number): Promise<void> {
    const signal = this.#liveLease?.signal;
    if (signal === undefined) return;
    const watch = this.#context.client.watch({ key: this.#spec.key, since, signal });
    for await (const changes of watch.batches()) if (changes.length > 0) return;
  }

  /**
   * Writes the key again if necessary, and returns a revision at which it existed. A key with another
   * lease is left alone, or else two processes would overwrite each other forever.
   */
  async #repair(): Promise<number> {
    if (this.#liveLease !== null) {
      const stored = (await this.#context.client.request('get', { key: this.#spec.key })) as
        | GetResult
        | MissingKeyResult;
      if (stored.lease !== undefined) return stored.at;
    }
    return await this.#write(() => ({ signal: this.ended }));
  }
}

/** `register` has checked its arguments, so `BAD_REQUEST` means that the TTL is too short for now. */
function canPass(reason: unknown): boolean {
  return !isFatal(reason) || hasCode(reason, 'BAD_REQUEST');
}
