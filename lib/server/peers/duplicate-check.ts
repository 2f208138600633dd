import type { VersionInfo } from '../../protocol/peer/handshake.ts';
import type { Millis } from '../../raft/types.ts';

/**
 * A switch is a message from a different process than the previous message. A switch sooner than
 * this after the last one does not count, because its sender may have exited since sending it.
 */
const MIN_SWITCH_INTERVAL_MS = 500;
/** After this many switches, both processes are considered to be running. */
const MIN_SWITCHES = 3;
/** A duplicate process that has been silent for this long is assumed to have exited. */
const DUPLICATE_TIMEOUT_MS = 10_000;

type ProcessHistory = {
  readonly incarnation: number;
  /** The ID of the most recently started process. Process IDs increase with the start time. */
  readonly newestId: number;
  /** The time of the last message from the newest process. */
  lastContactAt: Millis;
  /** True if the last message came from the newest process, false if it came from an older one. */
  isNewest: boolean;
  switchedAt: Millis;
  switchCount: number;
};

/**
 * Detects two processes that run at the same time from copies of one data directory. They share a
 * node ID and an incarnation, and each votes and acknowledges entries without knowing of the other.
 *
 *     A B A ··· A B A B ─► both are running: reject the one that started later
 *
 * After a normal restart, the old process sends nothing more, and the messages it had in flight
 * arrive together. Proof of a duplicate therefore requires several switches, spaced apart in time.
 */
export class DuplicateDetector {
  #processes: ProcessHistory | null = null;

  onVersionInfo({ incarnation, processId }: VersionInfo, now: Millis): void {
    if (processId === 0) return;
    const processes = this.#processes;
    if (processes?.incarnation !== incarnation || processId > processes.newestId) {
      this.#processes = {
        incarnation,
        newestId: processId,
        lastContactAt: now,
        isNewest: true,
        switchedAt: now,
        switchCount: 0,
      };
      return;
    }
    const isNewest = processId === processes.newestId;
    if (isNewest) processes.lastContactAt = now;
    if (isNewest === processes.isNewest) return;
    if (now - processes.switchedAt >= MIN_SWITCH_INTERVAL_MS) processes.switchCount += 1;
    processes.isNewest = isNewest;
    processes.switchedAt = now;
  }

  /** Returns the ID of the process to reject, if there are two and the newer one sent last. */
  findDuplicate(now: Millis): number | null {
    const processes = this.#processes;
    if (
      !processes?.isNewest ||
      processes.switchCount < MIN_SWITCHES ||
      now - processes.lastContactAt >= DUPLICATE_TIMEOUT_MS
    )
      return null;
    return processes.newestId;
  }
}
