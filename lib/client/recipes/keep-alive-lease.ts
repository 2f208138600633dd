import { RaftmqError } from '../error.ts';
import type { Leased, Revoked } from '../operations.ts';
import { type RequestOptions, refused } from '../request.ts';

/** Of a lease the cluster may measure a little less time than this process: quartz differs by far less. */
const DRIFT = 0.01;
/** It is kept so many times within its time to live; no timer is as long as the longest of these. */
const KEPT_TIMES = 3;
const KEPT_MS_MAX = 600_000;

/** The methods of `Client` that a keep-alive lease uses. */
export interface LeaseClient {
  grantLease(ttlMs: number, options?: RequestOptions): Promise<Leased>;
  keepLease(lease: number, options?: RequestOptions): Promise<Leased>;
  revokeLease(lease: number, options?: RequestOptions): Promise<Revoked>;
}

export type Timing = {
  readonly now: () => number;
  readonly wall: () => number;
  /** Runs `task` once after `ms`; the returned function calls it off. */
  readonly after: (ms: number, task: () => void) => () => void;
};

const TIMING: Timing = {
  now: () => performance.now(),
  wall: () => Date.now(),
  // the client keeps the process alive, not the timers of its leases
  after: (ms, task) => {
    const timer = setTimeout(task, ms).unref();
    return () => clearTimeout(timer);
  },
};

/** A lease that keeps itself, until it is closed or the cluster cannot be asked in time. */
export class KeptLease {
  readonly id: number;
  readonly #client: LeaseClient;
  readonly #ttlMs: number;
  readonly #timing: Timing;
  readonly #lost = new AbortController();
  /** Since the last request was sent that has given it its whole time. */
  #keptMs: () => number;
  /** Calls off what is to be done next. */
  #stop = (): void => {};
  #closed: Promise<void> | null = null;

  static async open(
    client: LeaseClient,
    ttlMs: number,
    options: RequestOptions,
    timing = TIMING,
  ): Promise<KeptLease> {
    let asked = stopwatch(timing);
    const { lease } = await client.grantLease(ttlMs, options);
    // a client that has just been made has to find the cluster first
    if (asked() > ttlMs / KEPT_TIMES) {
      asked = stopwatch(timing);
      await client.keepLease(lease, options);
    }
    return new KeptLease(client, lease, ttlMs, asked, timing);
  }

  private constructor(
    client: LeaseClient,
    id: number,
    ttlMs: number,
    asked: () => number,
    timing: Timing,
  ) {
    this.#client = client;
    this.id = id;
    this.#ttlMs = ttlMs;
    this.#keptMs = asked;
    this.#timing = timing;
    this.#schedule();
  }

  /** Aborts once the lease may have ended; looked at, also right after a pause of the process. */
  get signal(): AbortSignal {
    this.#look();
    return this.#lost.signal;
  }

  /** Ends the lease, and its keys with it. More than once is fine. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#end(refused('lease', 'CLOSED', 'the lease was closed'));
    try {
      await this.#client.revokeLease(this.id, { timeoutMs: this.#timeoutMs });
    } catch (reason) {
      // nobody keeps it any more, so it ends by itself
      if (!(reason instanceof RaftmqError)) throw reason;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  get #timeoutMs(): number {
    return Math.max(1, Math.min(KEPT_MS_MAX, this.#ttlMs));
  }

  get #leftMs(): number {
    return this.#ttlMs * (1 - DRIFT) - this.#keptMs();
  }

  #look(): void {
    if (this.#leftMs > 0 || this.#lost.signal.aborted) return;
    const message = `nobody could keep it for ${this.#ttlMs} ms, so it may have ended`;
    this.#end(refused('lease', 'LEASE_EXPIRED', message));
  }

  #end(reason: RaftmqError): void {
    this.#stop();
    this.#lost.abort(reason);
  }

  #schedule(): void {
    this.#stop();
    const everyMs = Math.min(KEPT_MS_MAX, this.#ttlMs / KEPT_TIMES);
    const leftMs = Math.max(0, Math.min(2 ** 31 - 2, this.#leftMs));
    const stopKeeping = this.#timing.after(everyMs, () => void this.#keep());
    const stopLooking = this.#timing.after(leftMs + 1, () => this.#look());
    this.#stop = () => {
      stopKeeping();
      stopLooking();
    };
  }

  async #keep(): Promise<void> {
    const asked = stopwatch(this.#timing);
    try {
      await this.#client.keepLease(this.id, { timeoutMs: this.#timeoutMs });
      this.#keptMs = asked;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      if (reason.code === 'LEASE_EXPIRED' || reason.code === 'CLOSED') this.#end(reason);
    }
    this.#look();
    if (!this.#lost.signal.aborted) this.#schedule();
  }
}

/** How much time has passed, by the clock that has gone further: one may stand still, or be set. */
function stopwatch({ now, wall }: Timing): () => number {
  const [steady, set] = [now(), wall()];
  return () => Math.max(now() - steady, wall() - set);
}
