import type { VersionInfo } from '../../protocol/peer/handshake.ts';
import type { Millis } from '../../raft/types.ts';

/** A run that is heard again so soon after the other may have been on its way when it ended. */
const MIN_SWITCH_INTERVAL_MS = 500;
/** So often one is heard again, after the other, before both are held to be there. */
const MIN_SWITCHES = 3;
/** A twin that has been silent for so long has ended. */
const DUPLICATE_TIMEOUT_MS = 10_000;

type ProcessHistory = {
  readonly incarnation: number;
  /** The one that was started last, and when it spoke last: a run begins with the moment of its start. */
  readonly newest: number;
  lastContactAt: Millis;
  /** Whether that was heard last, or an older one; since when; and how often they took turns. */
  isNewest: boolean;
  switchedAt: Millis;
  switchCount: number;
};

/**
 * Finds two processes of one id that run at the same time from copies of one data directory. They have one id
 * and one incarnation, and both keep the promises of one node, each without knowing of the other's.
 *
 *     A B A ··· A B A B ─► both are there: the one that was started later is refused
 *
 * A node that was restarted is never heard again as it was before. What was still on its way when it
 * ended comes in one go, so it takes several returns, some time apart, to prove anything.
 */
export class DuplicateDetector {
  #processes: ProcessHistory | null = null;

  onVersionInfo({ incarnation, processId }: VersionInfo, now: Millis): void {
    if (processId === 0) return;
    const processes = this.#processes;
    if (processes?.incarnation !== incarnation || processId > processes.newest) {
      const first = {
        incarnation,
        newest: processId,
        lastContactAt: now,
        isNewest: true,
        switchedAt: now,
      };
      this.#processes = { ...first, switchCount: 0 };
      return;
    }
    const isNewest = processId === processes.newest;
    if (isNewest) processes.lastContactAt = now;
    if (isNewest === processes.isNewest) return;
    if (now - processes.switchedAt >= MIN_SWITCH_INTERVAL_MS) processes.switchCount += 1;
    processes.isNewest = isNewest;
    processes.switchedAt = now;
  }

  /** @returns the run that is not taken, if that was heard last. */
  findDuplicate(now: Millis): number | null {
    const processes = this.#processes;
    if (
      !processes?.isNewest ||
      processes.switchCount < MIN_SWITCHES ||
      now - processes.lastContactAt >= DUPLICATE_TIMEOUT_MS
    )
      return null;
    return processes.newest;
  }
}
