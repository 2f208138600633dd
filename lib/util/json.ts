import { unambiguous } from './characters.ts';
import type { Undecodable } from './decode.ts';

/** The deepest nesting accepted. It keeps the code that walks a value within the stack. */
const DEPTH_MAX = 1000;
/** Matches the start of a number that JSON.parse may round, but not a UUID or a hash in a string. */
const LONG_NUMBER = /(?:^|[:,[\s])-?(?:\d{16}|[\d.]+[eE])/;
const [INT64_MIN, UINT64_MAX] = [-(2n ** 63n), 2n ** 64n - 1n];

/**
 * Parses JSON written by a user. Integers above 2^53 become BigInts. Duplicate field names, and
 * numbers that would be rounded, are rejected.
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
 * Rejects what `JSON.parse` accepts: it keeps only the last of two fields with one name, rounds
 * numbers, and would build a million levels. Other syntax errors are left to it.
 */
function checkStructure(text: string): void {
  /** The names of each open array or object. */
  const levels: (Set<string> | null)[] = [];
  let lastString = '';
  for (let at = 0; at < text.length; at++) {
    const char = text[at] as string;
    if (char >= '0' && char <= '9') at = checkNumber(text, at) - 1;
    else if (char === '"') {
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

const UNSIGNED_NUMBER = /\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
/** `parseExactly` keeps these, or rejects them. */
const INTEGER = /^(?:\d+|\d{1,19}\.0+)$/;

/**
 * Returns the offset after the number at `start`. Programs print a float with up to 17 digits, of which the
 * last may differ, or with more of its exact digits, as 0.10000000000000000555 for 0.1.
 *
 * @throws {RangeError} if a float cannot hold the digits.
 */
function checkNumber(text: string, start: number): number {
  UNSIGNED_NUMBER.lastIndex = start;
  const literal = UNSIGNED_NUMBER.exec(text)?.[0] as string;
  const end = start + literal.length;
  if ((literal.length < 16 && !/e/i.test(literal)) || INTEGER.test(literal)) return end;
  const number = Number(literal);
  if (`${number}` === literal || !Number.isFinite(number)) return end;
  const digits = significantDigits(literal);
  if (digits.length <= 17 && (!Number.isInteger(number) || number >= 1e17)) return end;
  if (significantDigits(number.toPrecision(Math.min(digits.length || 1, 100))) === digits)
    return end;
  throw new RangeError(
    `${literal} would be rounded to ${number}; round it, or quote it to use it as a string`,
  );
}

function significantDigits(literal: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(literal.replace(/\.|e.*/gi, ''))?.[0] ?? '';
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
