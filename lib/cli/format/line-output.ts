import { constants, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { attempt } from '../../util/attempt.ts';
import { sanitize } from '../terminal.ts';

/** The limit on output that is queued for a full disk or a slow reader. */
const QUEUED_BYTES_MAX = 1 << 20;
const RETRY_MS = 20;
/** How long an exiting process waits for a slow reader. */
const EXIT_FLUSH_TIMEOUT_MS = 500;

export type DroppedLines = { readonly lines: number; readonly reason: string };

/** Text that stays below the log lines on a terminal. */
export type Footer = {
  /** Returns the control sequence that erases the text. It is written before the next line. */
  erase(): string;
  /** Draws the text again, once all queued lines have been written. */
  draw(): void;
};

/**
 * Writes log lines without blocking or throwing. Writes are synchronous when possible, so that a
 * crash loses no lines. If the disk is full or the reader is slow, up to 1 MiB is queued, and
 * further lines are dropped and counted.
 *
 * `pino.destination` cannot do this. With `sync`, it blocks on a full pipe, or never resumes once it
 * has reached `maxLength`. Without it, a crash loses the last lines.
 */
export class LineOutput {
  readonly #fd: number;
  readonly #onDropped: (dropped: DroppedLines) => void;
  readonly #queue: Buffer[] = [];
  #queuedBytes = 0;
  #droppedLines = 0;
  #lastWriteError = '';
  #timer: NodeJS.Timeout | undefined;
  #footer: Footer | null = null;

  /** @param onDropped reports the dropped lines, once writing is possible again. */
  constructor(onDropped: (dropped: DroppedLines) => void, fd = openStdout()) {
    this.#fd = fd;
    this.#onDropped = onDropped;
    process.on('exit', () => this.#flushOnExit());
  }

  /** False for a terminal that could not be reopened, whose writes block while it is paused. */
  get isNonBlocking(): boolean {
    return this.#fd !== process.stdout.fd || !isatty(this.#fd);
  }

  setFooter(footer: Footer): void {
    this.#footer = footer;
  }

  /**
   * Writes as much of a footer as the reader accepts now, and returns the number of bytes. The rest
   * is not queued, so a footer never takes the place of a line.
   */
  writeFooter(text: string): number {
    if (this.#queue.length > 0) return 0;
    return attempt(() => writeSync(this.#fd, text)) ?? 0; // The terminal may be paused, or have hung up.
  }

  write(text: string): void {
    this.#flush();
    const bytes = Buffer.from((this.#footer?.erase() ?? '') + sanitize(text));
    const isFull = this.#queuedBytes > 0 && this.#queuedBytes + bytes.length > QUEUED_BYTES_MAX;
    // After dropping a line, keep dropping lines until the loss is reported, so that the report
    // marks the gap in the log.
    if (isFull || this.#droppedLines > 0) {
      this.#droppedLines += 1;
      return;
    }
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    this.#flush();
  }

  #flush(): void {
    if (this.#queue.length === 0) return;
    while (this.#queue.length > 0) if (!this.#writeSome()) return this.#scheduleRetry();
    if (this.#droppedLines === 0) return this.#footer?.draw();
    const dropped = { lines: this.#droppedLines, reason: this.#lastWriteError };
    this.#droppedLines = 0;
    this.#onDropped(dropped);
  }

  /** Writes from the head of the queue. Returns false if nothing can be written right now. */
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
      this.#lastWriteError = WRITE_ERROR_REASONS[code] ?? message;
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
    const sleepCell = new Int32Array(new SharedArrayBuffer(4));
    while (this.#queue.length > 0) {
      if (this.#writeSome()) continue;
      if (this.#lastWriteError !== WRITE_ERROR_REASONS['EAGAIN'] || performance.now() > deadline)
        return;
      Atomics.wait(sleepCell, 0, 0, 10);
    }
  }
}

const WRITE_ERROR_REASONS: Readonly<Record<string, string>> = {
  EAGAIN: 'the log reader did not keep up',
  EPIPE: 'the log reader closed the pipe',
  ENOSPC: 'the disk that holds the log was full',
  EDQUOT: 'the disk quota for the log was exceeded',
};

/**
 * Returns a non-blocking descriptor for standard output. Node.js already makes pipes and sockets
 * non-blocking. A terminal blocks after Ctrl-S, so it is reopened with O_NONBLOCK.
 */
function openStdout(): number {
  const { fd } = process.stdout;
  if (!isatty(fd)) return fd;
  const terminal = process.platform === 'linux' ? `/proc/self/fd/${fd}` : '/dev/tty';
  const flags = constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY;
  return attempt(() => openSync(terminal, flags)) ?? fd; // It may belong to another user.
}
