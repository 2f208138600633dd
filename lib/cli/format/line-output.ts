import { constants, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { screened } from '../terminal.ts';

/** Lines that wait for room on a disk, or for their reader. */
const WAITING_BYTES_MAX = 1 << 20;
/** How long what waits lies before it is tried again. */
const AGAIN_MS = 20;
/** How long a process that ends waits for a reader that is slow. */
const LAST_MS = 500;

export type Lost = { readonly lines: number; readonly reason: string };

/**
 * A line is written before `write` returns, so that none is lost however the process ends. Where a disk is
 * full or a reader slow, up to 1 MiB waits, and the rest is counted. Nothing here throws or makes anybody wait.
 */
export class LineOutput {
  readonly #fd: number;
  readonly #tell: (lost: Lost) => void;
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #lost = 0;
  #reason = '';
  #timer: NodeJS.Timeout | undefined;

  /** @param tell writes a line about those that are lost, once lines can be written again. */
  constructor(tell: (lost: Lost) => void, fd = openStdout()) {
    this.#fd = fd;
    this.#tell = tell;
    process.on('exit', () => this.#flushLast());
  }

  write(text: string): void {
    this.#flush();
    const bytes = Buffer.from(screened(text));
    const isFull = this.#waitingBytes > 0 && this.#waitingBytes + bytes.length > WAITING_BYTES_MAX;
    // none overtakes those before it, not even the line that tells of the lost
    if (isFull || this.#lost > 0) {
      this.#lost += 1;
      return;
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#flush();
  }

  #flush(): void {
    while (this.#waiting.length > 0) if (!this.#writeSome()) return this.#tryLater();
    if (this.#lost === 0) return;
    const lost = { lines: this.#lost, reason: this.#reason };
    this.#lost = 0;
    this.#tell(lost);
  }

  /** @returns false if nothing can be written now. */
  #writeSome(): boolean {
    const bytes = this.#waiting[0] as Buffer;
    try {
      const written = writeSync(this.#fd, bytes);
      this.#waitingBytes -= written;
      if (written === bytes.length) this.#waiting.shift();
      else this.#waiting[0] = bytes.subarray(written);
      return true;
    } catch (fault) {
      const { code = '', message } = fault as NodeJS.ErrnoException;
      this.#reason = REASONS[code] ?? message;
      return false;
    }
  }

  #tryLater(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#flush();
    }, AGAIN_MS).unref();
  }

  #flushLast(): void {
    const end = performance.now() + LAST_MS;
    const clock = new Int32Array(new SharedArrayBuffer(4));
    while (this.#waiting.length > 0) {
      if (this.#writeSome()) continue;
      if (this.#reason !== REASONS['EAGAIN'] || performance.now() > end) return;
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
