import { clearTimeout, setTimeout } from '../../util/real-timers.ts';

const POLL_MS = 100;
/** The end of the holder normally closes the connection, so these polls are only a safeguard. */
const IDLE_POLL_MS = 1000;

/**
 * Paces a caller that waits for the lock of a shared node. Waking up is most of what an idle
 * process costs, so the caller polls rarely while its client can use the node.
 */
export class LockPoll {
  #isServed = false;
  /** Whether `wake` was called between two waits. */
  #isDue = false;
  #endWait: (() => void) | null = null;

  /** Records whether the caller's client can use the node. */
  update(isServed: boolean): void {
    if (this.#isServed && !isServed) this.wake();
    this.#isServed = isServed;
  }

  /** Ends the current wait, or else the next one. */
  wake(): void {
    if (this.#endWait === null) this.#isDue = true;
    else this.#endWait();
  }

  /** @param isSettled whether the caller has reached the node, and is not asking for a handover. */
  async wait(isSettled: boolean): Promise<void> {
    if (!this.#isDue) {
      const ms = isSettled && this.#isServed ? IDLE_POLL_MS : POLL_MS;
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, ms);
        this.#endWait = (): void => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    this.#isDue = false;
    this.#endWait = null;
  }
}
