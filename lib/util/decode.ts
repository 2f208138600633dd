import { isUtf8 } from 'node:buffer';

/** A text, or a sentence about why the bytes are none. */
export type Decoded = { readonly text: string } | Undecodable;
export type Undecodable = { readonly problem: string };

const SAVE = 'save it as UTF-8';

/** The text of a file that people wrote: UTF-8, or UTF-16 if it begins so. Nothing is replaced. */
export function decodeText(bytes: Uint8Array): Decoded {
  const encoding = encodingOf(bytes);
  if (encoding === 'UTF-8') {
    if (isUtf8(bytes)) return { text: textOf(bytes).replace(/^\ufeff/, '') };
    return linesIn(bytes, 0).find((line) => typeof line !== 'string') as Undecodable;
  }
  try {
    return { text: new TextDecoder(encoding, { fatal: true }).decode(bytes) };
  } catch {
    return { problem: `it begins as ${encoding.slice(0, 6)}, and cannot be read: ${SAVE}` };
  }
}

/** Where files come from that are not UTF-8: Notepad's "Unicode", PowerShell's `>`. */
function encodingOf([a, b, c, d]: Uint8Array): string {
  const first = Buffer.from([a ?? 1, b ?? 1, c ?? 1, d ?? 1]).toString('hex');
  if (first === 'fffe0000' || first === '0000feff') return 'UTF-32';
  if (first.startsWith('fffe') || /^(?!00)..00/.test(first)) return 'UTF-16LE';
  return first.startsWith('feff') || /^00(?!00)/.test(first) ? 'UTF-16BE' : 'UTF-8';
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

const LINE_END = 10;

/** The lines of a text that is still on its way. After one that is not UTF-8 the others go on. */
export async function* linesOf(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<string | Undecodable> {
  let encoding: string | null = null;
  let held: Uint8Array[] = [];
  let count = 0;
  for await (const chunk of input) {
    held.push(chunk);
    const wasKnown = encoding !== null;
    encoding ??= detectEncoding(Buffer.concat(held));
    if (encoding !== 'UTF-8' || (wasKnown && !chunk.includes(LINE_END))) continue;
    const bytes = Buffer.concat(held);
    const end = bytes.lastIndexOf(LINE_END) + 1;
    held = [bytes.subarray(end)];
    const lines = linesIn(bytes.subarray(0, end), count);
    count += lines.length;
    yield* lines;
  }
  const rest = Buffer.concat(held);
  if ((encoding ?? encodingOf(rest)) === 'UTF-8') return yield* linesIn(rest, count);
  const decoded = decodeText(rest);
  if ('problem' in decoded) yield decoded;
  else yield* split(decoded.text);
}

/** Returns null until the start of a stream is long enough to tell. A short, complete line is enough. */
function detectEncoding(start: Buffer): string | null {
  const isEnough = start.length >= 4 || (start.length >= 2 && start.includes(LINE_END));
  return isEnough ? encodingOf(start) : null;
}

/** @param before how many lines there were before `bytes`. */
function linesIn(bytes: Uint8Array, before: number): (string | Undecodable)[] {
  if (isUtf8(bytes)) return split(textOf(bytes));
  const lines: (string | Undecodable)[] = [];
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = bytes.indexOf(LINE_END, start) + 1 || bytes.length;
    const line = bytes.subarray(start, end);
    if (isUtf8(line)) for (const part of split(textOf(line))) lines.push(part);
    else lines.push({ problem: faultIn(line, before + lines.length + 1) });
  }
  return lines;
}

function faultIn(line: Uint8Array, number: number): string {
  const [sound = ''] = Buffer.from(line).toString().split('\ufffd');
  const hex = line[Buffer.byteLength(sound)]?.toString(16).toUpperCase();
  const column = [...sound].length + 1;
  return `line ${number} is not UTF-8 (byte ${hex}, column ${column}): ${SAVE}`;
}

/** Lines end with \n, \r\n or \r, and the last one need not. Files that were joined have marks within. */
function split(text: string): string[] {
  const lines = text.replace(/^\ufeff/gm, '').split(/\r?\n|\r/);
  if (lines.at(-1) === '') lines.pop();
  return lines;
}
