import { unambiguous } from './characters.ts';
import type { Undecodable } from './decode.ts';

/** The deepest nesting accepted. It keeps the code that walks a value within the stack. */
const DEPTH_MAX = 1000;
/** Matches the start of a number that JSON.parse may round, but not a UUID or a hash in a string. */
const LONG_NUMBER = /(?:^|[:,[\s])-?(?:\d{16}|[\d.]+[eE])/;
const [INT64_MIN, UINT64_MAX] = [-(2n ** 63n), 2n ** 64n - 1n];

/**
 * Parses JSON written by a user. Integers above 2^53 become BigInts, and duplicate field names are
 * rejected.
 *
 * @param allowsFloatDigits accepts an integer beyond 64 bits that is a float as JavaScript and Go print it.
 */
export function readJson(
  text: string,
  allowsFloatDigits = false,
): { readonly value: unknown } | Undecodable {
  const revive = (_: string, value: unknown, context?: { readonly source?: string }): unknown =>
    typeof value !== 'number' || Number.isSafeInteger(value)
      ? value
      : parseExactly(context?.source as string, allowsFloatDigits);
  try {
    checkStructure(text);
    return { value: JSON.parse(text, LONG_NUMBER.test(text) ? revive : undefined) };
  } catch (error) {
    return { problem: unambiguous((error as Error).message) };
  }
}

/**
 * Rejects what `JSON.parse` accepts: it keeps only the last of two fields with one name, and would
 * build a million levels. Other syntax errors are left to it.
 */
function checkStructure(text: string): void {
  /** The names of each open array or object. */
  const levels: (Set<string> | null)[] = [];
  let lastString = '';
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') {
      const end = findStringEnd(text, at) ?? text.length;
      lastString = text.slice(at, end);
      at = end - 1;
    } else if (char === ':' && lastString !== '') {
      const name = lastString.includes('\\') ? JSON.stringify(JSON.parse(lastString)) : lastString;
      if (levels.at(-1)?.has(name)) {
        const line = text.slice(0, at).split('\n').length;
        throw new SyntaxError(`duplicate field ${name} (line ${line}); remove one of the two`);
      }
      levels.at(-1)?.add(name);
      lastString = '';
    } else if (char === ']' || char === '}') levels.pop();
    else if (char === '[' || char === '{') levels.push(char === '{' ? new Set() : null);
    if (levels.length > DEPTH_MAX)
      throw new RangeError(`arrays and objects are nested more than ${DEPTH_MAX} levels deep`);
  }
}

/**
 * Returns the offset after the closing quote of the string at `start`, or null if there is none. A
 * regular expression would overflow its backtracking stack on a string of several megabytes.
 */
export function findStringEnd(text: string, start: number): number | null {
  for (let at = start + 1; at < text.length; at++) {
    if (text[at] === '"') return at + 1;
    if (text[at] === '\\') at++;
  }
  return null;
}

/** Parses a number that is not a safe integer, without rounding an integer. */
function parseExactly(literal: string, allowsFloatDigits: boolean): number | bigint {
  const number = Number(literal);
  const remedy = 'quote it to use it as a string';
  // This check comes first, because converting a million digits to a BigInt would take a long time.
  if (!Number.isFinite(number))
    throw new RangeError(`${literal} is too large for a number; ${remedy}`);
  const [, digits, point] = /^(-?\d+)(\.0+)?$/.exec(literal) ?? [];
  if (digits === undefined) return number;
  const integer = BigInt(digits);
  const fits = integer >= INT64_MIN && integer <= UINT64_MAX;
  // A decimal point asks for a float, which must not cost an integer its last digits.
  if (point !== undefined) return fits && BigInt(number) !== integer ? integer : number;
  // A float that holds such an integer exactly would still be printed with other digits.
  if (fits) return integer;
  if (BigInt(number) === integer || (allowsFloatDigits && `${number}` === literal)) return number;
  throw new RangeError(`${literal} does not fit in 64 bits; ${remedy}`);
}
