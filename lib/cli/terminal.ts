import { once } from 'node:events';
import { styleText } from 'node:util';
import { printable } from '../util/characters.ts';

/**
 * Escapes all control characters except newlines and color codes, so that untrusted text cannot
 * control the terminal.
 */
export function sanitize(text: string): string {
  if (/^[ -~\n]*$/.test(text)) return text;
  return text
    .split(ALLOWED_CONTROLS)
    .map((part, index) => (index % 2 === 1 ? part : printable(part)))
    .join('');
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: color codes start with ESC
const ALLOWED_CONTROLS = /(\n|\u001b\[\d{1,2}m)/;

/** Moves the cursor to the start of the line, and erases the line. */
const ERASE_LINE = '\r\u001b[K';
let statusLine: string | null = null;

/** Shows a temporary line on standard error, which must be a terminal. Other output erases it. */
export function showStatusLine(text: string): void {
  if (text === statusLine) return;
  // A line that wraps could not be erased.
  const width = (process.stderr.columns || 80) - 1;
  process.stderr.write(`${ERASE_LINE}${printable(text).slice(0, width)}`);
  statusLine = text;
}

export function clearStatusLine(): void {
  if (statusLine !== null) process.stderr.write(ERASE_LINE);
  statusLine = null;
}

export function printLine(text: string): void {
  clearStatusLine();
  process.stdout.write(`${sanitize(text)}\n`);
}

/** Prints a message to standard error, so that it does not mix with output that scripts parse. */
export function warn(text: string): void {
  clearStatusLine();
  process.stderr.write(`${sanitize(text)}\n`);
}

/** Output is written in blocks of this size, to avoid one system call per line. */
const BLOCK_CHARACTERS = 64 * 1024;

/**
 * Buffers standard output and applies backpressure, so that memory use stays bounded for any amount
 * of output.
 */
export class BufferedOutput {
  #block = '';
  #isFlushDue = false;
  #flushed = Promise.resolve();

  async line(text: string): Promise<void> {
    this.#block += `${sanitize(text)}\n`;
    if (this.#block.length >= BLOCK_CHARACTERS) await this.flush();
  }

  /**
   * Flushes at the end of this iteration of the event loop, so that lines that arrive together share
   * a write. The promise waits for the previous such flush, which is the backpressure.
   */
  flushSoon(): Promise<void> {
    if (!this.#isFlushDue) {
      this.#isFlushDue = true;
      setImmediate(() => {
        this.#isFlushDue = false;
        this.#flushed = this.flush();
      });
    }
    return this.#flushed;
  }

  async flush(): Promise<void> {
    const block = this.#block;
    this.#block = '';
    clearStatusLine();
    if (block === '' || process.stdout.write(block)) return;
    // A closed pipe ends the wait with an error, which main.ts handles.
    await once(process.stdout, 'drain').catch(() => {});
  }
}

export type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'blue' | 'magenta' | 'cyan';

export type Paint = (style: Style, text: string) => string;

export const plain: Paint = (_style, text) => text;

/** Returns the color function for a stream. Node.js decides by the terminal, NO_COLOR and FORCE_COLOR. */
export function paintFor(stream: NodeJS.WriteStream): Paint {
  return (style, text) => styleText(style, text, { stream });
}

export function timeOfDay(at: string | number): string {
  const time = new Date(at);
  if (Number.isNaN(time.getTime())) return 'invalid time';
  return `${time.toTimeString().slice(0, 8)}.${`${time.getMilliseconds()}`.padStart(3, '0')}`;
}

/** Aligns columns. cli-table3 takes quadratic time, and `raftmq queues` can have thousands of rows. */
export function formatTable(rows: readonly (readonly string[])[]): readonly string[] {
  const widths = (rows[0] ?? []).map((_, column) =>
    rows.reduce((width, row) => Math.max(width, row[column]?.length ?? 0), 0),
  );
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}
