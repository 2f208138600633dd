import { findOperation } from '../../protocol/client/operations.ts';
import type { Coordinator } from '../cluster/coordinator.ts';
import type { Change, LeaseResult, RevokeResult } from '../operations.ts';
import type { WatchOptions } from '../options.ts';
import type { RecipeRequests, UpkeepOptions } from '../recipes/environment.ts';
import type { Arguments, RequestOptions, Result } from '../request.ts';
import type { Watch } from '../watch/watch.ts';
import type { QueueTxns } from './queue-txns.ts';

/**
 * The client that locks, elections, leases, registrations and workers use. Its requests are exempt from the
 * limits on pending requests, and overtake the application's requests that have to wait.
 */
export class UpkeepClient implements RecipeRequests {
  readonly #coordinator: Coordinator;
  readonly #queueTxns: QueueTxns;

  constructor(coordinator: Coordinator, queueTxns: QueueTxns) {
    this.#queueTxns = queueTxns;
    this.#coordinator = coordinator;
  }

  get clusterVersion(): number {
    return this.#coordinator.clusterVersion;
  }

  request(op: string, args: Arguments, options: UpkeepOptions = {}): Promise<Result> {
    const { timeoutMs, signal, resendUntil } = options;
    // Such a write needs no session, so a full session window cannot delay it. A recipe deletes only
    // a key that is named after its own lease, and a worker numbers its takes.
    const isRepeatable = findOperation(op, true)?.isRepeatable === true;
    const request = this.#coordinator.submit(op, args, {
      timeoutMs,
      signal,
      resendUntil,
      builtIn: true,
      isUpkeep: true,
      isRepeatable,
    });
    if (op === 'lease.revoke') {
      const resend = (timeoutMs: number): Promise<Result> => this.request(op, args, { timeoutMs });
      this.#coordinator.closure?.revocations?.track(args['lease'], request, resend);
    }
    return op === 'txn' ? this.#queueTxns.track(args, request) : request;
  }

  async grantLease(ttl: number, options?: RequestOptions): Promise<LeaseResult> {
    this.#coordinator.onLeaseRenewed(Number(ttl));
    const result = await this.request('lease.grant', { ttl }, options);
    // The last status may predate the first leader, and a lock's guard depends on the version.
    this.#coordinator.refreshVersion();
    return result as LeaseResult;
  }

  async renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult> {
    const result = (await this.request('lease.keep', { lease }, options)) as LeaseResult;
    this.#coordinator.onLeaseRenewed(result.ttl);
    return result;
  }

  revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult> {
    return this.request('lease.revoke', { lease }, options) as Promise<RevokeResult>;
  }

  flushNow(): void {
    this.#coordinator.flushNow();
  }

  watch(options: WatchOptions): Watch<Change> {
    return this.#coordinator.watches.open(options);
  }
}
