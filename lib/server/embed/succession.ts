import type { ChildProcess } from 'node:child_process';
import { closeSync, type FSWatcher, watch } from 'node:fs';
import { join } from 'node:path';
import { LEAVING_FILE, WAITING_FILE } from '../../storage/data-dir/file-names.ts';
import { attempt } from '../../util/attempt.ts';
import { monotonicNow, setTimeout } from '../../util/real-timers.ts';
import { FileFlag } from './file-flag.ts';
import { Standby } from './standby.ts';

/** A waiting caller may be blocked or paused, and the stop must still fit into Docker's 10 s. */
const SUCCESSOR_WAIT_MS = 3000;
const SUCCESSOR_POLL_MS = 10;

/**
 * One caller's part in a planned takeover. Starting a process and loading its modules takes longest, so
 * a holder that wants to stop keeps its node running until the next caller has done both.
 */
export class Succession {
  /** The process in which this caller will run the node. */
  standby: Standby | null = null;
  readonly #path: string;
  readonly #claim: FileFlag;
  readonly #fork: (lock: number) => ChildProcess;
  readonly #onChange: () => void;
  /** Held by the holder from the time that it wants to stop until its node has ended. */
  readonly #leaving: FileFlag;
  /** Held by every caller that would prepare a standby, until it has done so or another caller does. */
  readonly #waiting: FileFlag;

  /**
   * @param claim decides which caller is next.
   * @param onChange called when a waiting caller should call `prepare` again.
   */
  constructor(
    path: string,
    claim: FileFlag,
    fork: (lock: number) => ChildProcess,
    onChange: () => void,
  ) {
    this.#path = path;
    this.#claim = claim;
    this.#fork = fork;
    this.#onChange = onChange;
    this.#leaving = new FileFlag(path, LEAVING_FILE);
    this.#waiting = new FileFlag(path, WAITING_FILE);
  }

  get isReady(): boolean {
    return this.standby?.state === 'loaded';
  }

  /** Resolves once no caller is left to wait for. The holder counts as leaving until `release`. */
  async announceLeaving(): Promise<void> {
    const deadline = monotonicNow() + SUCCESSOR_WAIT_MS;
    while (this.#waiting.isHeldByOther() && monotonicNow() < deadline) {
      if (!this.#leaving.isHeld && this.#leaving.tryHold()) this.#leaving.touch();
      await new Promise((resolve) => setTimeout(resolve, SUCCESSOR_POLL_MS));
    }
  }

  /** Notices the announcement before the next poll, which suffices if the host has no watches left. */
  watchHolder(): FSWatcher | null {
    this.#isHolderLeaving(); // This creates the file.
    const watcher = attempt(() => watch(join(this.#path, LEAVING_FILE), this.#onChange));
    return watcher?.on('error', () => watcher.close()) ?? null;
  }

  /** A waiting caller calls this at each poll. Returns true if the holder is leaving, and it is next. */
  async prepare(): Promise<boolean> {
    const isLeaving = this.#isHolderLeaving();
    const isNext = isLeaving && this.#claim.tryHold();
    // The start reports whatever prevents a standby.
    if (isNext) this.standby ??= attempt(() => new Standby(this.#path, this.#fork, this.#onChange));
    else await this.discardStandby();
    if (!isLeaving || this.standby?.state === 'loading') this.#waiting.tryHold({ isShared: true });
    else this.#waiting.release();
    return isNext;
  }

  /** Leaves the standby and its descriptor to the caller. */
  takeStandby(): Standby | null {
    const { standby } = this;
    this.standby = null;
    return standby;
  }

  async discardStandby(): Promise<void> {
    const standby = this.takeStandby();
    if (standby === null) return;
    closeSync(standby.lock);
    await standby.end();
  }

  release(): void {
    this.#leaving.release();
    this.#waiting.release();
  }

  #isHolderLeaving(): boolean {
    return this.#leaving.isHeldByOther({ isShared: true });
  }
}
