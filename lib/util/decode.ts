import { isUtf8 } from 'node:buffer';

/** Decoded text, or a message that explains why decoding failed. */
export type DecodedText = { readonly text: string } | Undecodable;
export type Undecodable = { readonly problem: string };

const UTF8_ADVICE = 'save it as UTF-8';

/**
 * Decodes a user's file as UTF-8, or as UTF-16 if its first bytes indicate that. Invalid bytes are
 * an error and are never replaced.
 */
export function decodeText(bytes: Uint8Array): DecodedText {
  const encoding = sniffEncoding(bytes);
  if (encoding === 'UTF-8') {
    const text = decodeUtf8(bytes);
    // Each invalid sequence has become U+FFFD, which is rare in valid text.
    if (text.includes('\ufffd') && !isUtf8(bytes)) return findInvalidLine(bytes);
    return { text: text.startsWith('\ufeff') ? text.slice(1) : text };
  }
  try {
    return { text: new TextDecoder(encoding, { fatal: true }).decode(bytes) };
  } catch {
    return {
      problem: `the text looks like ${encoding.slice(0, 6)} but cannot be decoded; ${UTF8_ADVICE}`,
    };
  }
}

/** Decoding the lines one by one would take seconds if there are a million of them. */
function findInvalidLine(bytes: Uint8Array): Undecodable {
  const replaced = Buffer.from(decodeUtf8(bytes));
  let at = 0;
  while (at < bytes.length && bytes[at] === replaced[at]) at++;
  const start = bytes.subarray(0, at).lastIndexOf(NEWLINE) + 1;
  const number = splitLines(decodeUtf8(bytes.subarray(0, start))).length + 1;
  return { problem: describeInvalidLine(bytes.subarray(start, at + 1), number) };
}

/**
 * Guesses the encoding from the first four bytes. Notepad's "Unicode" and PowerShell's `>` write
 * UTF-16.
 */
function sniffEncoding({ 0: a, 1: b, 2: c, 3: d }: Uint8Array): string {
  const hasLittleEndianMark = a === 0xff && b === 0xfe;
  if (hasLittleEndianMark && c === 0 && d === 0) return 'UTF-32';
  if (a === 0 && b === 0) return c === 0xfe && d === 0xff ? 'UTF-32' : 'UTF-8';
  if (hasLittleEndianMark || b === 0) return 'UTF-16LE';
  return (a === 0xfe && b === 0xff) || a === 0 ? 'UTF-16BE' : 'UTF-8';
}

function decodeUtf8(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

const NEWLINE = 10;

/**
 * Yields the lines of a stream. A line with invalid UTF-8 yields an error, and reading continues.
 */
export async function* readLines(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<string | Undecodable> {
  let encoding: string | null = null;
  let pending: Uint8Array[] = [];
  let lineCount = 0;
  for await (const chunk of input) {
    pending.push(chunk);
    const wasKnown = encoding !== null;
    encoding ??= detectEncoding(Buffer.concat(pending));
    if (encoding !== 'UTF-8' || (wasKnown && !chunk.includes(NEWLINE))) continue;
    const bytes = Buffer.concat(pending);
    const end = bytes.lastIndexOf(NEWLINE) + 1;
    pending = [bytes.subarray(end)];
    const lines = decodeLines(bytes.subarray(0, end), lineCount);
    lineCount += lines.length;
    yield* lines;
  }
  const rest = Buffer.concat(pending);
  if ((encoding ?? sniffEncoding(rest)) === 'UTF-8') return yield* decodeLines(rest, lineCount);
  const decoded = decodeText(rest);
  if ('problem' in decoded) yield decoded;
  else yield* splitLines(decoded.text);
}

/**
 * Returns the encoding, or null until enough bytes have arrived. A short but complete line is
 * enough.
 */
function detectEncoding(start: Buffer): string | null {
  const isEnough = start.length >= 4 || (start.length >= 2 && start.includes(NEWLINE));
  return isEnough ? sniffEncoding(start) : null;
}

/** @param linesBefore the number of lines that precede `bytes`, for error messages. */
function decodeLines(bytes: Uint8Array, linesBefore: number): (string | Undecodable)[] {
  if (isUtf8(bytes)) return splitLines(decodeUtf8(bytes));
  const lines: (string | Undecodable)[] = [];
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = bytes.indexOf(NEWLINE, start) + 1 || bytes.length;
    const line = bytes.subarray(start, end);
    if (isUtf8(line)) for (const part of splitLines(decodeUtf8(line))) lines.push(part);
    else lines.push({ problem: describeInvalidLine(line, linesBefore + lines.length + 1) });
  }
  return lines;
}

function describeInvalidLine(line: Uint8Array, number: number): string {
  const [validPrefix = ''] = Buffer.from(line).toString().split('\ufffd');
  const hex = line[Buffer.byteLength(validPrefix)]?.toString(16).toUpperCase();
  const column = [...validPrefix].length + 1;
  return `line ${number} is not valid UTF-8 (byte ${hex}, column ${column}); ${UTF8_ADVICE}`;
}

/**
 * Splits at \n, \r\n and \r. It strips byte-order marks from every line, because files may have
 * been concatenated.
 */
function splitLines(text: string): string[] {
  const lines = text.replace(/^\ufeff/gm, '').split(/\r?\n|\r/);
  if (lines.at(-1) === '') lines.pop();
  return lines;
}
