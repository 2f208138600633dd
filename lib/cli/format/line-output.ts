import { constants, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { sanitize } from '../terminal.ts';

/** Lines that wait for room on a disk, or for their reader. */
const QUEUED_BYTES_MAX = 1 << 20;
/** How long what waits lies before it is tried again. */
const RETRY_MS = 20;
/** How long a process that ends waits for a reader that is slow. */
const EXIT_FLUSH_TIMEOUT_MS = 500;

export type DroppedLines = { readonly lines: number; readonly reason: string };

/**
 * A line is written before `write` returns, so that none is lost however the process ends. Where a disk is
 * full or a reader slow, up to 1 MiB waits, and the rest is counted. Nothing here throws or makes anybody wait.
 */
export class LineOutput {
  readonly #fd: number;
  readonly #onDropped: (dropped: DroppedLines) => void;
  readonly #queue: Buffer[] = [];
  #queuedBytes = 0;
  #dropped = 0;
  #reason = '';
  #timer: NodeJS.Timeout | undefined;

  /** @param tell writes a line about those that are lost, once lines can be written again. */
  constructor(onDropped: (dropped: DroppedLines) => void, fd = openStdout()) {
    this.#fd = fd;
    this.#onDropped = onDropped;
    process.on('exit', () => this.#flushOnExit());
  }

  write(text: string): void {
    this.#flush();
    const bytes = Buffer.from(sanitize(text));
    const isFull = this.#queuedBytes > 0 && this.#queuedBytes + bytes.length > QUEUED_BYTES_MAX;
    // none overtakes those before it, not even the line that tells of the lost
    if (isFull || this.#dropped > 0) {
      this.#dropped += 1;
      return;
    }
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    this.#flush();
  }

  #flush(): void {
    while (this.#queue.length > 0) if (!this.#writeSome()) return this.#scheduleRetry();
    if (this.#dropped === 0) return;
    const dropped = { lines: this.#dropped, reason: this.#reason };
    this.#dropped = 0;
    this.#onDropped(dropped);
  }

  /** @returns false if nothing can be written now. */
  #writeSome(): boolean {
    const bytes = this.#queue[0] as Buffer;
    try {
      const written = writeSync(this.#fd, bytes);
      this.#queuedBytes -= written;
      if (written === bytes.length) this.#queue.shift();
      else this.#queue[0] = bytes.subarray(written);
      return true;
    } catch (error) {
      const { code = '', message } = error as NodeJS.ErrnoException;
      this.#reason = REASONS[code] ?? message;
      return false;
    }
  }

  #scheduleRetry(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#flush();
    }, RETRY_MS).unref();
  }

  #flushOnExit(): void {
    const deadline = performance.now() + EXIT_FLUSH_TIMEOUT_MS;
    const clock = new Int32Array(new SharedArrayBuffer(4));
    while (this.#queue.length > 0) {
      if (this.#writeSome()) continue;
      if (this.#reason !== REASONS['EAGAIN'] || performance.now() > deadline) return;
      Atomics.wait(clock, 0, 0, 10);
    }
  }
}

const REASONS: Readonly<Record<string, string>> = {
  EAGAIN: 'whoever reads the log did not keep up',
  EPIPE: 'whoever read the log was gone',
  ENOSPC: 'the disk of the log was full',
  EDQUOT: 'the disk quota of the log was used up',
};

/**
 * A descriptor that never makes a writer wait. Node sees to that for pipes and sockets; a terminal in which
 * somebody has pressed Ctrl-S would, so that is opened once more.
 */
function openStdout(): number {
  const { fd } = process.stdout;
  if (!isatty(fd)) return fd;
  const terminal = process.platform === 'linux' ? `/proc/self/fd/${fd}` : '/dev/tty';
  try {
    return openSync(terminal, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return fd; // such as a terminal of another user
  }
}
