import { outlineSteps } from '../../protocol/client/command.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { WallRange } from '../../raft/log-clock.ts';
import { isFeatureEnabled } from '../../raft/membership/cluster-version.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { Timer } from '../common/timer.ts';
import { WALL_STEP_MS, type WallClocks } from '../peers/peer-clocks.ts';
import { changesJobs, type WallClockReports } from '../queues/wall-clock-reports.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';

const RETRY_MS = 20;

type Context = RequestContext & { readonly clocks: WallClocks };

/**
 * Holds a leader's requests after an election or a step of the clocks, until the downtime is in the log
 * and the keys that expired in it are gone. A request would otherwise see those keys, or start a TTL or
 * a delay that the downtime then shortens.
 */
export class DowntimeGate {
  readonly #context: Context;
  readonly #reports: WallClockReports;
  readonly #timer: Timer;
  readonly #held: (() => void)[] = [];
  /** The last entry of the earlier terms. Until it is applied, any key may have a TTL. */
  #inheritedIndex: Index = 0;
  /** The clocks that this leader has last asked the core to log, and the end of the log at that time. */
  #logged: (WallRange & { readonly after: Index }) | null = null;

  constructor(context: Context, reports: WallClockReports) {
    this.#context = context;
    this.#reports = reports;
    this.#timer = context.createTimer(() => {
      // The core drops requests for clock entries during a transfer of the leadership.
      if (context.stateMachine.applied === context.getStatus()?.last) this.#logged = null;
      this.#release();
    });
  }

  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  admits(requests: readonly PendingRequest[]): boolean {
    return !this.isHolding && this.#isOpen(() => requests.some(startsUsingTime));
  }

  hold(resume: () => void): void {
    this.#held.push(resume);
    if (!this.#timer.isPending) this.#timer.start(RETRY_MS);
  }

  whenOpen(resume: () => void): void {
    if (this.admits([])) resume();
    else this.hold(resume);
  }

  onLeadershipChange({ last }: RaftStatus): void {
    this.#inheritedIndex = last - 1;
    this.#logged = null;
    this.#release();
  }

  /** A clock entry lacks the wall clock while that is undecided, so another must follow even if no request does. */
  onApplied(): void {
    const { stateMachine, clocks, getStatus } = this.#context;
    if (this.isHolding) return this.#release();
    const isUsed = getStatus()?.role === 'leader' && stateMachine.logTime?.clusterTime?.isUsed();
    if (isUsed && clocks.findOffsets() === null) this.whenOpen(() => {});
  }

  /** Resumes the held requests in their order, if they may continue. */
  #release(): void {
    if (!this.isHolding) return;
    if (this.#isOpen(() => false)) for (const resume of this.#held.splice(0)) resume();
    else if (!this.#timer.isPending) this.#timer.start(RETRY_MS);
  }

  #isOpen(startsUse: () => boolean): boolean {
    const { stateMachine, clocks, getStatus } = this.#context;
    const [status, time] = [getStatus(), stateMachine.logTime?.clusterTime];
    if (status?.role !== 'leader' || !stateMachine.isKeyValueDatabase) return true;
    if (!isFeatureEnabled(status.configuration, 'clusterTime')) return true;
    if (!time || stateMachine.applied < this.#inheritedIndex) return false;
    if (!time.isUsed() && !startsUse()) return true;
    const offsets = clocks.findOffsets();
    if (offsets === null) return false;
    if (this.#logged === null || hasMoved(this.#logged, offsets)) {
      this.#logged = { ...offsets, after: status.last };
      this.#reports.beforeJobsChange(0);
    }
    // If nothing can have expired, the writes only need to follow that entry.
    return !time.isUsed() || time.hasResumed(this.#logged.after);
  }
}

function hasMoved(from: WallRange, { earliest, latest }: WallRange): boolean {
  return (
    Math.max(Math.abs(earliest - from.earliest), Math.abs(latest - from.latest)) > WALL_STEP_MS
  );
}

function startsUsingTime({ kind, request }: PendingRequest): boolean {
  if (kind !== 'write' || request instanceof FastPathBatch) return false;
  if (request.args.has('ttl')) return findOperation(request.op, true)?.touches === 'key';
  return changesJobs(request, false) || outlineSteps(request).some(({ hasTtl }) => hasTtl);
}
