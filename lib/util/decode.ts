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
  for await (const bytes of splitAfterNewlines(input)) {
    const decoded = decodeText(bytes, lineCount);
    // Concatenated files have a byte order mark each.
    const lines =
      'text' in decoded ? decoded.text.replace(/^\ufeff/gm, '').split(LINE_END) : [decoded];
    if (lines.at(-1) === '') lines.pop();
    lineCount += lines.length;
    yield* lines;
  }
}

/**
 * Yields the bytes of each line, so that an error affects only its own. UTF-16 stays in one piece,
 * because the byte of a newline also occurs within its characters.
 */
async function* splitAfterNewlines(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let pending: Uint8Array[] = [];
  let isUtf16: boolean | undefined;
  for await (let chunk of input) {
    for (let at = chunk.indexOf(NEWLINE); at >= 0 && !isUtf16; at = chunk.indexOf(NEWLINE)) {
      const line: Uint8Array = Buffer.concat([...pending, chunk.subarray(0, at + 1)]);
      chunk = chunk.subarray(at + 1);
      isUtf16 ??= (getBOMEncoding(line) ?? 'utf-8') !== 'utf-8';
      pending = isUtf16 ? [line] : [];
      if (!isUtf16) yield line;
    }
    pending.push(chunk);
  }
  yield Buffer.concat(pending);
}
