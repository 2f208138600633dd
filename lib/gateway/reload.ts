/** Detects changes to the token file and the certificate, and logs why a reload has failed. */
import { statSync } from 'node:fs';
import type { Logger } from '../util/logger.ts';
import { monotonicNow } from '../util/real-timers.ts';

/**
 * The interval at which the token file and the certificate are checked. Unlike `fs.watch`, polling
 * notices a replaced symbolic link, which is how Kubernetes updates a secret.
 */
export const RELOAD_INTERVAL_MS = 1000;

/** Returns a string that changes when the file is written, replaced or removed. */
export function readFileVersion(path: string): string {
  try {
    const { ino, nlink, size, ctimeMs, mtimeMs } = statSync(path);
    return `${ino} ${nlink} ${size} ${ctimeMs} ${mtimeMs}`;
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code);
  }
}

const REPEAT_MS = 300_000;

/** The current problem of a reloaded file. The log repeats it, because a gateway has no metrics. */
export class ProblemLog {
  readonly #logger: Logger;
  readonly #file: string;
  #current: string | null = null;
  #loggedAtMs = 0;

  constructor(logger: Logger, file: 'tokens' | 'token' | 'certificate') {
    this.#logger = logger;
    this.#file = file;
  }

  get hasProblem(): boolean {
    return this.#current !== null;
  }

  /** @param reason null if the file has no problem. If omitted, the file has not changed. */
  update(reason = this.#current, nowMs = monotonicNow()): void {
    const isDue = reason !== this.#current || nowMs - this.#loggedAtMs >= REPEAT_MS;
    this.#current = reason;
    if (reason === null || !isDue) return;
    this.#loggedAtMs = nowMs;
    this.#logger.error('gateway.unreadable', { file: this.#file, reason });
  }
}
