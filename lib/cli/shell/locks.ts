import { EventEmitter } from 'node:events';
import type { Client, Lock } from '../../client/client.ts';
import { throwConfigError } from '../../util/config-errors.ts';

const EXIT_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP'];

type LockEvents = {
  /** Another client holds the lock that the shell has asked for. */
  waiting: [message: string];
  lost: [message: string];
  /** The process must close the client and exit. */
  signal: [signal: NodeJS.Signals];
};

/** The locks that a shell holds. Closing the client releases them. */
export class ShellLocks extends EventEmitter<LockEvents> {
  readonly #client: Client;
  readonly #timeoutMs: number | undefined;
  readonly #held = new Map<string, Lock>();
  #isHandlingSignals = false;

  /** @param timeoutMs the limit on each wait for a lock. By default there is none. */
  constructor(client: Client, timeoutMs?: number) {
    super();
    this.#client = client;
    this.#timeoutMs = timeoutMs;
  }

  get names(): readonly string[] {
    return [...this.#held.keys()];
  }

  /**
   * Waits for a lock, and returns the output of `lock`.
   *
   * @throws {ConfigError} if this shell holds the lock, because it would wait for itself.
   */
  async acquire(name: string, signal: AbortSignal): Promise<readonly string[]> {
    const subject = `the lock ${JSON.stringify(name)}`;
    if (this.#held.has(name))
      throwConfigError(`this shell already holds ${subject}; use unlock to release it`);
    if (!this.#isHandlingSignals) {
      // The default action of a signal would leave the locks taken until their lease expires.
      for (const it of EXIT_SIGNALS) process.once(it, () => this.emit('signal', it));
    }
    this.#isHandlingSignals = true;
    // Unlike `lock`, `tryLock` fails if the cluster is unreachable, and reveals that there is a wait.
    let lock = await this.#client.tryLock(name, { signal });
    if (lock === null) {
      this.emit('waiting', `waiting for ${subject}, which another client holds`);
      lock = await this.#client.lock(name, { signal, timeoutMs: this.#timeoutMs });
    }
    lock.signal.throwIfAborted();
    this.#held.set(name, lock);
    lock.signal.addEventListener('abort', () => {
      this.#held.delete(name);
      if (lock.state !== 'lost') return;
      this.emit(
        'lost',
        `${subject} may be lost, and the shell no longer holds it: ${lock.signal.reason.message}`,
      );
    });
    return [`ok  fence ${lock.fence}`];
  }

  /**
   * Releases a lock, and returns the output of `unlock`.
   *
   * @throws {ConfigError} if this shell does not hold the lock.
   */
  async release(name: string): Promise<readonly string[]> {
    const held = this.names.map((other) => JSON.stringify(other)).join(', ') || 'none';
    const lock =
      this.#held.get(name) ??
      throwConfigError(
        `this shell does not hold the lock ${JSON.stringify(name)}; it holds ${held}`,
      );
    await lock.release();
    return ['ok'];
  }
}
