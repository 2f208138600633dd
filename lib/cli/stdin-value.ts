import { buffer } from 'node:stream/consumers';
import { throwConfigError } from '../util/config-errors.ts';
import { decodeText } from '../util/decode.ts';
import type { ConfigError } from '../util/errors.ts';
import { parseJsonOrText } from './tokenizer.ts';

/**
 * Reads a value from standard input. For text, it strips the trailing newline that `get` and
 * editors add.
 */
export async function readValue(isBytes: boolean): Promise<unknown> {
  const bytes = await buffer(process.stdin);
  if (isBytes) return bytes;
  const decoded = decodeText(bytes);
  if ('problem' in decoded) {
    return throwConfigError(
      `standard input: ${decoded.problem}, or use --bytes to store the raw bytes`,
    );
  }
  try {
    return parseJsonOrText({ text: decoded.text.replace(/\r?\n$/, ''), quote: '', column: 1 });
  } catch (reason) {
    return throwConfigError(`standard input: ${(reason as ConfigError).message}`);
  }
}
