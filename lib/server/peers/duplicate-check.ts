import type { Hello, VersionInfo } from '../../protocol/peer/handshake.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Clock } from '../common/clock.ts';
import type { AddressBook } from './address-book.ts';

/**
 * A switch is a message from a different process than the previous message. A switch sooner than
 * this after the last one does not count, because its sender may have exited since sending it.
 */
const MIN_SWITCH_INTERVAL_MS = 500;
/** After this many switches, both processes are considered to be running. */
const MIN_SWITCHES = 3;
/** A duplicate process that has been silent for this long is assumed to have exited. */
const DUPLICATE_TIMEOUT_MS = 10_000;

/**
 * Detects a second process that runs from a copy of a member's data directory. It has the member's
 * ID and incarnation, so only its address and its process ID distinguish it.
 */
export class DuplicateCheck {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #addressBook: AddressBook;
  readonly #detectors = new Map<NodeId, DuplicateDetector>();
  readonly #confirmed = new Set<NodeId>();

  constructor(clock: Pick<Clock, 'now'>, addressBook: AddressBook) {
    this.#clock = clock;
    this.#addressBook = addressBook;
  }

  /** Records the process ID that a version advertisement carries. */
  recordProcessId(advertisement: VersionInfo): void {
    const detector = this.#detectors.getOrInsertComputed(
      advertisement.from,
      () => new DuplicateDetector(),
    );
    detector.onVersionInfo(advertisement, this.#clock.now());
  }

  /** Returns the ID of the process to reject, if two are running and the newer one sent last. */
  findDuplicateProcess(id: NodeId): number | null {
    return this.#detectors.get(id)?.findDuplicate(this.#clock.now()) ?? null;
  }

  /**
   * Returns false if a member's hello names a new address while the member is still connected at
   * its known one. The sender is then a copy, not a member that has moved. It must not receive
   * Raft messages, or it would acknowledge entries that the real member lacks.
   */
  checkAddress(hello: Hello, isLinkUp: boolean): boolean {
    if (!this.#addressBook.isKnownAddress(hello)) return !this.#confirmed.has(hello.from);
    if (isLinkUp) this.#confirmed.add(hello.from);
    return true;
  }

  /** True if the member has sent a hello from its known address since its link came up. */
  isConfirmed(id: NodeId): boolean {
    return this.#confirmed.has(id);
  }

  onDisconnected(id: NodeId): void {
    this.#confirmed.delete(id);
  }
}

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
      const initial = {
        incarnation,
        newestId: processId,
        lastContactAt: now,
        isNewest: true,
        switchedAt: now,
      };
      this.#processes = { ...initial, switchCount: 0 };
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
