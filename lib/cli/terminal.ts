import { once } from 'node:events';
import { styleText } from 'node:util';
import { printable } from '../util/characters.ts';

/** Whoever wrote it: of control characters only line ends and styles reach a terminal. */
export function screened(text: string): string {
  if (/^[ -~\n]*$/.test(text)) return text;
  return text
    .split(LEFT)
    .map((part, place) => (place % 2 === 1 ? part : printable(part)))
    .join('');
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: styles begin with one
const LEFT = /(\n|\u001b\[\d{1,2}m)/;

export function say(text: string): void {
  process.stdout.write(`${screened(text)}\n`);
}

/** For people, beside what is printed for whoever reads that. */
export function warn(text: string): void {
  process.stderr.write(`${screened(text)}\n`);
}

/** Collected before they are handed over: a line each would be a system call each. */
const BLOCK_CHARACTERS = 64 * 1024;

/** No faster than lines are read: however much is printed, little of it is in memory. */
export class Output {
  #block = '';

  async line(text: string): Promise<void> {
    this.#block += `${screened(text)}\n`;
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

export const coloured: Paint = (style, text) => styleText(style, text, { validateStream: false });
export const plain: Paint = (_style, text) => text;

/** How to paint for a stream: NO_COLOR and FORCE_COLOR decide before the kind of the stream does. */
export function paintFor(stream: { readonly isTTY?: boolean }): Paint {
  if (process.env['NO_COLOR']) return plain;
  const forced = process.env['FORCE_COLOR'];
  if (forced !== undefined) return forced === '0' ? plain : coloured;
  return stream.isTTY === true ? coloured : plain;
}

export function timeOfDay(at: string | number): string {
  const time = new Date(at);
  if (Number.isNaN(time.getTime())) return 'at no time  ';
  return `${time.toTimeString().slice(0, 8)}.${`${time.getMilliseconds()}`.padStart(3, '0')}`;
}

export function table(rows: readonly (readonly string[])[]): readonly string[] {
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

export function listing(rows: readonly (readonly string[])[]): string {
  return table(rows)
    .map((line) => `  ${line}\n`)
    .join('');
}
