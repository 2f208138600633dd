import { VALUE_BYTES_MAX } from '../../../config/schema.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { decodeText } from '../../util/decode.ts';
import type { ConfigError } from '../../util/errors.ts';
import { parseJobValue, parseJsonOrText } from '../tokenizer.ts';

/** @throws {ConfigError} if `--bytes` is given, but the value is not read from standard input. */
export function checkBytesOption(isBytes: boolean, text: string | undefined): void {
  if (isBytes && text !== '-') {
    throwConfigError('--bytes requires - as VALUE, to read the value from standard input');
  }
}

/** Returns the VALUE of `publish` or `send`. For `-`, it reads all of standard input. */
export async function readValueArgument(text: string, isBytes: boolean): Promise<unknown> {
  if (text === '-') return await readValue(isBytes, parseJobValue);
  return parseJobValue(text);
}

/**
 * Reads a value from standard input. For text, it strips the trailing newline that `get` and
 * editors add.
 */
export async function readValue(isBytes: boolean, parse = parseJsonOrText): Promise<unknown> {
  // Text in UTF-16 takes up to twice the size of its value.
  const bytes = await readInput(isBytes ? VALUE_BYTES_MAX : 2 * VALUE_BYTES_MAX);
  if (isBytes) return bytes;
  const decoded = decodeText(bytes);
  if ('problem' in decoded) {
    return throwConfigError(
      `standard input: ${decoded.problem}, or use --bytes to store the raw bytes`,
    );
  }
  try {
    return parse(decoded.text.replace(/\r?\n$/, ''));
  } catch (reason) {
    return throwConfigError(`standard input: ${(reason as ConfigError).message}`);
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
