import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/** A message that explains why an input cannot be read. */
export type Undecodable = { readonly problem: string };

const NEWLINE = 10;
const LINE_END = /\r?\n|\r/;

/**
 * Decodes a user's text in the encoding of its byte order mark, or else as UTF-8. Invalid bytes are an
 * error. So is NUL, because UTF-16 without a mark would otherwise pass as UTF-8.
 *
 * @param linesBefore the number of lines that precede `bytes`. Only the first can have a mark.
 */
export function decodeText(
  bytes: Uint8Array,
  linesBefore = 0,
): { readonly text: string } | Undecodable {
  const encoding = (linesBefore === 0 && getBOMEncoding(bytes)) || 'utf-8';
  let cause = { character: '\0', name: 'contains a NUL character' };
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    if (!text.includes('\0')) return { text };
  } catch {
    cause = { character: '\ufffd', name: `is not valid ${encoding.toUpperCase()}` };
  }
  // The decoder's error has no position, but a lenient decoder marks it.
  const [start = ''] = new TextDecoder(encoding).decode(bytes).split(cause.character, 1);
  const line = linesBefore + start.split(LINE_END).length;
  return { problem: `line ${line} ${cause.name}; save it as UTF-8` };
}

/** Yields the lines of a stream. A line that cannot be decoded yields an error, and reading continues. */
export async function* readLines(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<string | Undecodable> {
  let lineCount = 0;
  for await (const bytes of cutAfterNewlines(input)) {
    for (const line of decodeLines(bytes, lineCount)) {
      lineCount += 1;
      yield line;
    }
  }
}

/** Decodes whole lines in one call. If that fails, it decodes each half, so that an error affects only its line. */
function decodeLines(bytes: Uint8Array, linesBefore: number): readonly (string | Undecodable)[] {
  const decoded = decodeText(bytes, linesBefore);
  if ('text' in decoded) {
    // Concatenated files have a byte order mark each.
    const lines = decoded.text.replace(/^\ufeff/gm, '').split(LINE_END);
    return lines.at(-1) === '' ? lines.slice(0, -1) : lines;
  }
  const inner = bytes.subarray(0, -1);
  const cut = inner.lastIndexOf(NEWLINE, inner.length >> 1) + 1 || inner.indexOf(NEWLINE) + 1;
  if (cut === 0 || (linesBefore === 0 && isUtf16(bytes))) return [decoded];
  const first = decodeLines(bytes.subarray(0, cut), linesBefore);
  return [...first, ...decodeLines(bytes.subarray(cut), linesBefore + first.length)];
}

function isUtf16(bytes: Uint8Array): boolean {
  return (getBOMEncoding(bytes) ?? 'utf-8') !== 'utf-8';
}

/**
 * Yields the lines that each chunk completes. UTF-16 stays in one piece, because the byte of a newline
 * also occurs within its characters.
 */
async function* cutAfterNewlines(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let pending: Uint8Array[] = [];
  let staysWhole: boolean | undefined;
  for await (const chunk of input) {
    const end = staysWhole ? 0 : chunk.lastIndexOf(NEWLINE) + 1;
    if (end > 0) {
      const lines = Buffer.concat([...pending, chunk.subarray(0, end)]);
      staysWhole ??= isUtf16(lines);
      pending = staysWhole ? [lines] : [];
      if (!staysWhole) yield lines;
    }
    pending.push(chunk.subarray(end));
  }
  yield Buffer.concat(pending);
}
