import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { isObject } from '../protocol/msgpack/decode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { fromTypedJson } from '../protocol/typed-json/parse.ts';
import { findStandIn } from '../protocol/typed-json/stand-ins.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { decodeText } from '../util/decode.ts';
import { readJson } from '../util/json.ts';
import { parseExpectation, type Word } from './tokenizer.ts';

/** Parses a VALUE under `--typed`. Unlike a plain value, it never falls back to text. */
export function parseTypedValue({ text, quote }: Word, name = 'VALUE'): Raw {
  if (quote === '"') return new Raw(fromTypedJson(text, name));
  const json = readJson(text);
  if ('value' in json) return new Raw(fromTypedJson(json.value, name));
  return throwConfigError(
    `with --typed, ${name} must be JSON (a string needs double quotes): ${json.problem}`,
  );
}

/** Returns a plain VALUE, unless a part of it is what `get` prints for a type that JSON lacks. */
export function requireUntyped(value: unknown): unknown {
  const standIn = findStandIn(value, 'VALUE');
  return standIn === null ? value : throwConfigError(`${standIn}; read and write it with --typed`);
}

/**
 * Parses an EXPECT under `--typed`. Any JSON is the expected value itself, including `{"rev": 1}`,
 * so that the output of `get --typed` always works here.
 */
export function parseTypedExpectation(word: Word): object {
  const isKeyword = word.quote === '' && /^(?:absent|rev:\d+)$/.test(word.text);
  return isKeyword ? parseExpectation(word) : { value: parseTypedValue(word, 'EXPECT') };
}

/** The fields of a request that can contain further values. */
const NESTED_FIELDS = ['expect', 'if', 'then', 'else'];

/** Converts the `value` and `values` of a JSON request from typed JSON, also inside a `txn`. */
export function convertTypedFields(
  request: Readonly<Record<string, unknown>>,
  path = '',
): Record<string, unknown> {
  const convert = (part: unknown, fieldPath: string): unknown =>
    isObject(part) ? convertTypedFields(part, `${fieldPath}.`) : part;
  const fields = Object.entries(request).map(([name, field]) => {
    const fieldPath = path + name;
    if (name === 'value') return [name, new Raw(fromTypedJson(field, fieldPath))];
    if (name === 'values' && request['op'] === 'queue.publish' && Array.isArray(field)) {
      return [name, field.map((item, i) => new Raw(fromTypedJson(item, `${fieldPath}[${i}]`)))];
    }
    if (!NESTED_FIELDS.includes(name)) return [name, field];
    if (!Array.isArray(field)) return [name, convert(field, fieldPath)];
    return [name, field.map((item, i) => convert(item, `${fieldPath}[${i}]`))];
  });
  return Object.fromEntries(fields);
}

/**
 * Replaces `-` with standard input and `@FILE` with the content of the file, for values that are
 * too large for an argument. Neither form is valid JSON, so they cannot be mistaken for a value.
 *
 * @param isValue whether the argument at an index is a VALUE or an EXPECT.
 */
export async function loadTypedArguments(
  words: readonly string[],
  isValue: (index: number) => boolean,
): Promise<readonly string[]> {
  if (words.filter((word, i) => word === '-' && isValue(i)).length > 1) {
    throwConfigError('only one argument can be - (standard input); pass the other as @FILE');
  }
  return await Promise.all(words.map((word, i) => (isValue(i) ? loadArgument(word) : word)));
}

async function loadArgument(word: string): Promise<string> {
  if (word !== '-' && !word.startsWith('@')) return word;
  const name = word === '-' ? 'standard input' : word;
  const reading = word === '-' ? buffer(process.stdin) : readFile(word.slice(1));
  const bytes = await reading.catch(({ message }: Error) =>
    throwConfigError(`cannot read ${name}: ${message}`),
  );
  const decoded = decodeText(bytes);
  if ('problem' in decoded) return throwConfigError(`${name}: ${decoded.problem}`);
  const text = decoded.text.trimEnd();
  return text === '' ? throwConfigError(`${name} is empty; expected a value as typed JSON`) : text;
}
