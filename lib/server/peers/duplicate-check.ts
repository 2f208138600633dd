import type { Hello, VersionInfo } from '../../protocol/peer/handshake.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Clock } from '../common/clock.ts';
import type { AddressBook } from './address-book.ts';
import { DuplicateDetector } from './duplicate-detector.ts';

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
    const detector = this.#detectors.get(advertisement.from) ?? new DuplicateDetector();
    this.#detectors.set(advertisement.from, detector);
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
