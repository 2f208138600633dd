import { findOperation, OPERATIONS } from '../../../protocol/client/operations.ts';
import type { Change, LeaseResult, RevokeResult } from '../../common/operations.ts';
import type { WatchOptions } from '../../common/options.ts';
import type { Arguments, RequestOptions, Result } from '../../common/request.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import type { Watch } from '../watch/watch.ts';
import type { WatchManager } from '../watch/watches.ts';
import type { FeatureRequests, UpkeepOptions } from './environment.ts';
import { RenewalSchedule } from './renewal-schedule.ts';

const SESSION_TTL_MS = OPERATIONS['session.open'].args.ttl.defaultValue;

/**
 * The client that locks, elections, leases, registrations and workers use. Its requests are exempt from the
 * limits on pending requests, and overtake the application's requests that have to wait.
 */
export class UpkeepClient implements FeatureRequests {
  readonly renewals: RenewalSchedule;
  readonly #coordinator: Coordinator;
  readonly #watches: WatchManager;
  /** The pending transactions that acknowledge a job. Their steps may publish others. */
  readonly #acks = new Set<Promise<Result>>();

  constructor(coordinator: Coordinator, watches: WatchManager) {
    this.renewals = new RenewalSchedule(coordinator.clock);
    this.#coordinator = coordinator;
    this.#watches = watches;
  }

  request(op: string, args: Arguments, options: UpkeepOptions = {}): Promise<Result> {
    const { timeoutMs, signal, resendUntil, onOverdue } = options;
    if (op === 'lock.join') this.#coordinator.onLeaseRenewed(Number(args['ttl']));
    // Such a write needs no session, so a full session window cannot delay it. A recipe deletes only
    // a key that is named after its own lease, and a worker numbers its takes.
    const isRepeatable = findOperation(op, true)?.isRepeatable === true;
    const request = this.#coordinator.submit(op, args, {
      timeoutMs,
      signal,
      resendUntil,
      onOverdue,
      builtIn: true,
      isUpkeep: true,
      isRepeatable,
    });
    if (op === 'lease.revoke') {
      const resend = (timeoutMs: number): Promise<Result> => this.request(op, args, { timeoutMs });
      this.#coordinator.closure.revocations?.track(Number(args['lease']), request, resend);
    }
    if (op !== 'txn' || (args['then'] as Arguments[] | undefined)?.[0]?.['op'] !== 'queue.ack')
      return request;
    this.#acks.add(request);
    return request.finally(() => this.#acks.delete(request));
  }

  async drainAcks(): Promise<void> {
    await Promise.allSettled(this.#acks);
  }

  canJoinAtOnce(ttlMs: number): boolean {
    // Only a session can repeat a lost reply, without which the key blocks the lock until it expires.
    return this.#coordinator.settings.session && ttlMs <= SESSION_TTL_MS;
  }

  grantLease(ttl: number, options?: RequestOptions): Promise<LeaseResult> {
    this.#coordinator.onLeaseRenewed(Number(ttl));
    return this.request('lease.grant', { ttl }, options) as Promise<LeaseResult>;
  }

  async renewLease(lease: number, options?: RequestOptions): Promise<LeaseResult> {
    const { nodes, monitor } = this.#coordinator;
    const node = nodes.choose();
    // Poll the serving node if the renewal may have to wait behind other requests, to notice that early.
    if (node !== null && node.inflightPlaces > 0) monitor.poller.requestStatus(node);
    const result = (await this.request('lease.keep', { lease }, options)) as LeaseResult;
    this.#coordinator.onLeaseRenewed(result.ttl);
    return result;
  }

  revokeLease(lease: number, options?: RequestOptions): Promise<RevokeResult> {
    return this.request('lease.revoke', { lease }, options) as Promise<RevokeResult>;
  }

  flushNow(): void {
    this.#coordinator.dispatcher.lifecycle.queue.flushNow();
  }

  watch(options: WatchOptions): Watch<Change> {
    return this.#watches.open(options);
  }
}
