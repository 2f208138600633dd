import { unambiguous } from './characters.ts';
import type { Undecodable } from './decode.ts';

/** The deepest nesting accepted. It keeps the code that walks a value within the stack. */
const DEPTH_MAX = 1000;
/** Matches a number that may be an integer beyond 2^53. */
const LONG_NUMBER = /^\d{16}|e/i;
/** Without an exponent, a float holds every number of up to this many characters. */
const SHORT_NUMBER_LENGTH = 15;
const [QUOTE, COLON, OPENING_BRACE, CLOSING_BRACE] = [0x22, 0x3a, 0x7b, 0x7d];
/** The bit by which the code of a brace differs from that of a square bracket. */
const BRACKET_TO_BRACE = 0x20;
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
    const { fieldCount, mayRound } = scan(text);
    const value = JSON.parse(text, mayRound ? revive : undefined);
    if (countFields(value) < fieldCount) throw new SyntaxError(describeDuplicate(text));
    return { value };
  } catch (error) {
    return { problem: unambiguous((error as Error).message) };
  }
}

/**
 * Counts the fields of all objects, and says whether `JSON.parse` may round an integer.
 *
 * @throws {RangeError} for what `JSON.parse` accepts: it rounds floats, and would build a million levels.
 */
function scan(text: string): { readonly fieldCount: number; readonly mayRound: boolean } {
  let [depth, fieldCount, mayRound] = [0, 0, false];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = (findStringEnd(text, at) ?? text.length) - 1;
    else if (code === COLON) fieldCount++;
    else if (isDigit(code)) {
      const start = at;
      while (isDigit(text.charCodeAt(at + 1)) || text[at + 1] === '.') at++;
      if (at - start < SHORT_NUMBER_LENGTH && text[at + 1] !== 'e' && text[at + 1] !== 'E')
        continue;
      at = Math.max(at, checkNumber(text, start) - 1);
      mayRound ||= LONG_NUMBER.test(text.slice(start, at + 1));
    } else if ((code | BRACKET_TO_BRACE) === CLOSING_BRACE) depth--;
    else if ((code | BRACKET_TO_BRACE) === OPENING_BRACE && ++depth > DEPTH_MAX)
      throw new RangeError(`arrays and objects are nested more than ${DEPTH_MAX} levels deep`);
  }
  return { fieldCount, mayRound };
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

function countFields(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const parts: unknown[] = Array.isArray(value) ? value : Object.values(value);
  let count = parts === value ? 0 : parts.length;
  for (const part of parts) count += countFields(part);
  return count;
}

/** Names the first field of valid JSON that its object already has. `JSON.parse` keeps only the last. */
function describeDuplicate(text: string): string {
  const levels: Set<string>[] = [];
  let [at, lastString] = [0, ''];
  for (; at < text.length; at++) {
    if (text[at] === '{') levels.push(new Set());
    else if (text[at] === '}') levels.pop();
    else if (text[at] === '"') {
      lastString = text.slice(at, findStringEnd(text, at) as number);
      at += lastString.length - 1;
    } else if (text[at] === ':') {
      lastString = JSON.stringify(JSON.parse(lastString));
      if (levels.at(-1)?.has(lastString)) break;
      levels.at(-1)?.add(lastString);
    }
  }
  const line = text.slice(0, at).split('\n').length;
  return `duplicate field ${lastString} (line ${line}); remove one of the two`;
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
  if (INTEGER.test(literal)) return end;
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
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - backslashes - 1] === '\\') backslashes++;
    if (backslashes % 2 === 0) return at + 1;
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
