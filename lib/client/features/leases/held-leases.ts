import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { Deadline } from '../../calls/deadline.ts';
import {
  checkArgument,
  checkCall,
  checkOptions,
  encodeValue,
  REQUEST_OPTIONS,
} from '../../calls/validate.ts';
import { onAbort } from '../../common/abort.ts';
import { clientClosed } from '../../common/closure.ts';
import type { RequestOptions } from '../../common/request.ts';
import { waitForCleanup } from '../../time/clock.ts';
import type { FeatureEnvironment } from './environment.ts';
import { KeepAliveLease } from './keep-alive-lease.ts';
import { type RegisterOptions, Registration } from './registration.ts';
import { DEFAULT_TTL_MS } from './wait-options.ts';

type Held = { close(): Promise<void> };

/** Tracks the leases and registrations of one client, so that closing the client deletes their keys. */
export class HeldLeases {
  readonly #context: FeatureEnvironment;
  readonly #held = new Set<Held>();
  #isClosed = false;

  constructor(context: FeatureEnvironment) {
    this.#context = context;
  }

  get isBusy(): boolean {
    return this.#held.size > 0;
  }

  async lease(ttlMs: number, options: RequestOptions): Promise<KeepAliveLease> {
    checkCall('lease.grant', { ttlMs }, options);
    const { client, clock } = this.#context;
    this.#checkOpen('lease.grant');
    const lease = await KeepAliveLease.open(client, ttlMs, options, clock);
    if (this.#isClosed) void lease.close();
    this.#checkOpen('lease.grant');
    this.#track(lease, lease.signal);
    return lease;
  }

  async register(key: string, value: unknown, options: RegisterOptions): Promise<Registration> {
    checkArgument('register', 'key', key, OPERATIONS.put.args.key);
    checkOptions('register', options, ['ttlMs', ...REQUEST_OPTIONS]);
    const ttlMs = options.ttlMs ?? DEFAULT_TTL_MS;
    checkArgument('register', 'ttlMs', ttlMs, OPERATIONS.put.args.ttl);
    const spec = { key, value: encodeValue('register', value), ttlMs: Number(ttlMs) };
    const deadline = new Deadline(this.#context.clock, 'register', options);
    this.#checkOpen('register');
    const registration = new Registration(this.#context, spec);
    this.#track(registration, registration.ended);
    await registration.start(deadline);
    return registration;
  }

  /** Revokes all leases, and waits a bounded time for that. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await waitForCleanup(
      this.#context.clock,
      [...this.#held].map((held) => held.close()),
    );
  }

  #checkOpen(op: string): void {
    if (this.#isClosed) throw clientClosed(op, this.#context.closure);
  }

  /** Keeps `held` until it has ended and its lease was revoked. */
  #track(held: Held, signal: AbortSignal): void {
    const forget = async (): Promise<void> => {
      await null; // The call that aborted the signal returns first.
      if (signal.reason?.code !== 'LEASE_EXPIRED') await held.close();
      this.#held.delete(held);
    };
    if (signal.aborted) return;
    this.#held.add(held);
    onAbort(signal, () => void forget());
  }
}
