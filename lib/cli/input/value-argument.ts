import { throwConfigError } from '../../util/config-errors.ts';
import { readValue } from '../stdin-value.ts';
import { parseJobValue } from '../tokenizer.ts';

/** @throws {ConfigError} if `--bytes` is given, but the value is not read from standard input. */
export function checkBytesOption(isBytes: boolean, text: string | undefined): void {
  if (isBytes && text !== '-') {
    throwConfigError('--bytes requires - as VALUE, to read the value from standard input');
  }
}

/** Returns the VALUE of `publish` or `send`. For `-`, it reads all of standard input. */
export async function readValueArgument(text: string, isBytes: boolean): Promise<unknown> {
  if (text === '-') return await readValue(isBytes, parseJobValue);
  return parseJobValue({ text, quote: '', column: 1 });
}
