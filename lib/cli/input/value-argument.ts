import { VALUE_BYTES_MAX } from '../../../config/schema.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { decodeText } from '../../util/decode.ts';
import type { ConfigError } from '../../util/errors.ts';
import { parseValue } from '../tokenizer.ts';

/** The options that turn off the parsing of a VALUE. */
export type ValueFormat = { readonly bytes?: boolean; readonly text?: boolean };

/** @throws {ConfigError} if `--bytes` is given, but the value is not read from standard input. */
export function checkBytesOption({ bytes }: ValueFormat, word: string | undefined): void {
  if (bytes && word !== '-') {
    throwConfigError('--bytes requires - as VALUE, to read the value from standard input');
  }
}

/**
 * Returns the value of a VALUE argument. For `-`, it reads all of standard input, and strips the trailing
 * newline that `get` and editors add to text.
 */
export async function readValueArgument(word: string, format: ValueFormat): Promise<unknown> {
  const { bytes: isBytes, text: isText } = format;
  if (word !== '-') return isText ? word : parseValue(word);
  // Text in UTF-16 takes up to twice the size of its value.
  const bytes = await readInput(isBytes ? VALUE_BYTES_MAX : 2 * VALUE_BYTES_MAX);
  if (isBytes) return bytes;
  const decoded = decodeText(bytes);
  if ('problem' in decoded) {
    return throwConfigError(
      `standard input: ${decoded.problem}, or use --bytes to store the raw bytes`,
    );
  }
  const text = decoded.text.replace(/\r?\n$/, '');
  try {
    return isText ? text : parseValue(text);
  } catch (reason) {
    return throwConfigError(`standard input: ${(reason as ConfigError).message}, or pass --text`);
  }
}

/** Stops at `bytesMax`, so that a huge input cannot exhaust the memory before a node rejects it. */
async function readInput(bytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes <= bytesMax) continue;
    throwConfigError(
      `standard input has more than ${bytesMax} bytes, which no node accepts as a value; store the data elsewhere, and send its location`,
    );
  }
  return Buffer.concat(chunks);
}
