import type { Input } from '../../raft/input.ts';
import { isRepeatedHeartbeat, maxDelayMs } from '../../raft/input-priority.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Millis } from '../../raft/types.ts';
import type { Clock } from '../common/clock.ts';

/**
 * Decides which inputs need a Raft turn, based on the output of the latest turn. Until the first
 * output arrives, every input needs one.
 *
 * The filter only reads the state in that output, and only between turns. It does not copy the
 * state, because the leader's progress table would have to be copied in every turn.
 */
export class TurnFilter {
  readonly #clock: Pick<Clock, 'now'>;
  #state: RaftState | null = null;
  #lastAcceptedHeartbeat: Input<'Received'> | null = null;
  #lastSkippedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Must receive each output before any stage that can feed an input back into the pipeline. */
  onOutput({ state }: Pick<Output, 'state'>): void {
    this.#state = state;
  }

  /** Returns how long the input can wait for the next turn before it has to start one. */
  readonly maxDelayMs = (input: Input): Millis =>
    this.#state === null ? 0 : maxDelayMs(this.#state, input);

  /**
   * Returns false for a repeated heartbeat, which only shows that the leader is alive. A follower
   * skips such a heartbeat and extends its election timeout by `electionDelayMs` instead.
   */
  acceptHeartbeat(heartbeat: Input<'Received'>): boolean {
    if (
      this.#state !== null &&
      isRepeatedHeartbeat(this.#state, heartbeat, this.#lastAcceptedHeartbeat)
    ) {
      this.#lastSkippedAt = this.#clock.now();
      return false;
    }
    this.#lastAcceptedHeartbeat = heartbeat;
    return true;
  }

  /** The time from the core's last contact with the leader to the last skipped heartbeat. */
  get electionDelayMs(): Millis {
    const role = this.#state?.role;
    // The next deadline is then that of a fast failover, which skipped heartbeats do not postpone.
    if (Number.isFinite(this.#state?.failover.campaignAt)) return 0;
    // A follower without a leader may have no contact time at all.
    if (role?.name !== 'follower' || role.leader === null) return 0;
    return Math.max(0, this.#lastSkippedAt - role.lastContactAt);
  }
}
