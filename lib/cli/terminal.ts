import { once } from 'node:events';
import { styleText } from 'node:util';
import { printable } from '../util/characters.ts';

/** Whoever wrote it: of control characters only line ends and styles reach a terminal. */
export function sanitize(text: string): string {
  if (/^[ -~\n]*$/.test(text)) return text;
  return text
    .split(ALLOWED_CONTROLS)
    .map((part, index) => (index % 2 === 1 ? part : printable(part)))
    .join('');
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: styles begin with one
const ALLOWED_CONTROLS = /(\n|\u001b\[\d{1,2}m)/;

export function printLine(text: string): void {
  process.stdout.write(`${sanitize(text)}\n`);
}

/** For people, beside what is printed for whoever reads that. */
export function warn(text: string): void {
  process.stderr.write(`${sanitize(text)}\n`);
}

/** Collected before they are handed over: a line each would be a system call each. */
const BLOCK_CHARACTERS = 64 * 1024;

/** No faster than lines are read: however much is printed, little of it is in memory. */
export class BufferedOutput {
  #block = '';

  async line(text: string): Promise<void> {
    this.#block += `${sanitize(text)}\n`;
    if (this.#block.length >= BLOCK_CHARACTERS) await this.flush();
  }

  async flush(): Promise<void> {
    const block = this.#block;
    this.#block = '';
    // a reader that has gone ends the process (main.ts)
    if (block !== '' && !process.stdout.write(block)) await once(process.stdout, 'drain');
  }
}

export type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'blue' | 'magenta' | 'cyan';

export type Paint = (style: Style, text: string) => string;

export const colored: Paint = (style, text) => styleText(style, text, { validateStream: false });
export const plain: Paint = (_style, text) => text;

/** How to paint for a stream: NO_COLOR and FORCE_COLOR decide before the kind of the stream does. */
export function paintFor(stream: { readonly isTTY?: boolean }): Paint {
  if (process.env['NO_COLOR']) return plain;
  const forced = process.env['FORCE_COLOR'];
  if (forced !== undefined) return forced === '0' ? plain : colored;
  return stream.isTTY === true ? colored : plain;
}

export function timeOfDay(at: string | number): string {
  const time = new Date(at);
  if (Number.isNaN(time.getTime())) return 'at no time  ';
  return `${time.toTimeString().slice(0, 8)}.${`${time.getMilliseconds()}`.padStart(3, '0')}`;
}

export function formatTable(rows: readonly (readonly string[])[]): readonly string[] {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => (row[column] ?? '').length)),
  );
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

export function formatListing(rows: readonly (readonly string[])[]): string {
  return formatTable(rows)
    .map((line) => `  ${line}\n`)
    .join('');
}
