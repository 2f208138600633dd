import { describeCharacter, TYPOGRAPHIC_QUOTE } from './characters.ts';
import type { Undecodable } from './decode.ts';

/** Matches any token except a string, which `stringEnd` scans. */
const TOKEN =
  /(?<punctuation>[{}[\],:])|(?<number>-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.+-]))|(?<word>(?:true|false|null)(?!\w))/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;

/** The deepest nesting accepted. It keeps this parser, and code that walks its result, within the stack. */
const DEPTH_MAX = 1000;

type Token = Partial<Record<'punctuation' | 'text' | 'number' | 'word', string>>;

const EXPECT_VALUE = 'a value';
const EXPECT_VALUE_OR_END = 'a value or "]"';
const EXPECT_NAME = 'a double-quoted name';
const EXPECT_NAME_OR_END = 'a double-quoted name or "}"';
const EXPECT_END = 'the end of the text';

/** Matches the start of a number that JSON.parse may round, but not a UUID or a hash in a string. */
const LONG_NUMBER = /(?:^|[:,[\s])-?(?:\d{16}|[\d.]+[eE])/;
/**
 * Matches the end of a field name. It can also match inside a string, which only forces the slow
 * path.
 */
const NAME_ENDS = /"[ \t\r\n]*:/g;

/**
 * Parses JSON written by a user, with helpful errors. Integers above 2^53 become
 * BigInts, and duplicate field names are rejected. An error starts with its position, as in `line
 * 2, column 7: found …`.
 *
 * @param columnOffset the number of characters that precede `text` on its first line.
 * @param allowsFloatDigits accepts an integer beyond 64 bits that is a float as JavaScript and Go print it.
 */
export function readJson(
  text: string,
  columnOffset = 0,
  allowsFloatDigits = false,
): { readonly value: unknown } | Undecodable {
  // JSON.parse is faster, but it neither locates an error nor notices a duplicate name.
  if (!isTooDeep(text)) {
    try {
      const reviver = LONG_NUMBER.test(text) ? createReviver(allowsFloatDigits) : undefined;
      const value: unknown = JSON.parse(text, reviver);
      if (countFields(value) === countNameEnds(text)) return { value };
    } catch {
      // Parse it again below to locate the error.
    }
  }
  try {
    return { value: new Reader(text, columnOffset, allowsFloatDigits).read() };
  } catch (reason) {
    if (!(reason instanceof JsonSyntaxError)) throw reason;
    const { line, column } = locate(text, reason.offset, columnOffset);
    const location = text.includes('\n') ? `line ${line}, column ${column}` : `column ${column}`;
    return { problem: `${location}: ${reason.message}` };
  }
}

/** Returns a reviver that parses numbers from their source text, and throws if one is too large. */
function createReviver(allowsFloatDigits: boolean) {
  return (_: string, value: unknown, context?: { readonly source?: string }): unknown => {
    if (typeof value !== 'number' || Number.isSafeInteger(value)) return value;
    const number = parseNumber(context?.source as string, allowsFloatDigits);
    if (typeof number === 'string') throw new RangeError(number);
    return number;
  };
}

class JsonSyntaxError extends Error {
  readonly offset: number;

  constructor(offset: number, problem: string) {
    super(problem);
    this.offset = offset;
  }
}

function locate(text: string, at: number, columnOffset: number) {
  const lines = text.slice(0, at).split('\n');
  const column = (lines.at(-1) ?? '').length + 1;
  return { line: lines.length, column: lines.length === 1 ? columnOffset + column : column };
}

/** `JSON.parse` has no limit, and would build a million levels before they could be rejected. */
function isTooDeep(text: string): boolean {
  if (text.length <= DEPTH_MAX) return false;
  let isInString = false;
  for (let at = 0, depth = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') isInString = !isInString;
    else if (char === '\\') at++;
    else if (isInString) continue;
    else if (char === ']' || char === '}') depth--;
    else if ((char === '[' || char === '{') && ++depth > DEPTH_MAX) return true;
  }
  return false;
}

function countNameEnds(text: string): number {
  let count = 0;
  while (NAME_ENDS.test(text)) count += 1;
  return count;
}

/** Counts the fields of all objects in a value. */
function countFields(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const parts = Object.values(value);
  let count = Array.isArray(value) ? 0 : parts.length;
  for (const part of parts) count += countFields(part);
  return count;
}

class Reader {
  readonly #text: string;
  readonly #columnOffset: number;
  readonly #allowsFloatDigits: boolean;
  /** The start and end offsets of the current token. */
  #start = 0;
  #end = 0;
  #depth = 0;

  constructor(text: string, columnOffset: number, allowsFloatDigits: boolean) {
    this.#text = text;
    this.#columnOffset = columnOffset;
    this.#allowsFloatDigits = allowsFloatDigits;
  }

  read(): unknown {
    const value = this.#value(EXPECT_VALUE);
    this.#skipWhitespace();
    return this.#start < this.#text.length ? this.#fail(EXPECT_END) : value;
  }

  #skipWhitespace(): void {
    SPACE.lastIndex = this.#end;
    SPACE.exec(this.#text);
    this.#start = SPACE.lastIndex;
  }

  /** @param expected describes the valid tokens, for the error message. */
  #next(expected: string): Token {
    this.#skipWhitespace();
    if (this.#text[this.#start] === '"') {
      const end = stringEnd(this.#text, this.#start);
      if (end instanceof JsonSyntaxError) throw end;
      this.#end = end;
      return { text: this.#text.slice(this.#start, end) };
    }
    TOKEN.lastIndex = this.#start;
    const token: Token | undefined = TOKEN.exec(this.#text)?.groups;
    this.#end = TOKEN.lastIndex;
    return token ?? this.#fail(expected);
  }

  #fail(expected: string): never {
    throw diagnose(this.#text, this.#start, expected);
  }

  #value(expected: string, { punctuation, text, number, word } = this.#next(expected)): unknown {
    if (punctuation === '[' || punctuation === '{') return this.#nested(punctuation);
    if (punctuation !== undefined) return this.#fail(expected);
    if (number === undefined) return JSON.parse(text ?? word ?? 'null');
    const value = parseNumber(number, this.#allowsFloatDigits);
    if (typeof value === 'string') throw new JsonSyntaxError(this.#start, value);
    return value;
  }

  #nested(punctuation: '[' | '{'): unknown {
    if (this.#depth === DEPTH_MAX) {
      throw new JsonSyntaxError(
        this.#start,
        `arrays and objects are nested more than ${DEPTH_MAX} levels deep`,
      );
    }
    this.#depth += 1;
    const value = punctuation === '[' ? this.#array() : this.#object();
    this.#depth -= 1;
    return value;
  }

  #array(): unknown[] {
    const items: unknown[] = [];
    let token = this.#next(EXPECT_VALUE_OR_END);
    if (token.punctuation === ']') return items;
    for (let expected = EXPECT_VALUE_OR_END; ; expected = EXPECT_VALUE) {
      items.push(this.#value(expected, token));
      if (this.#readSeparator(']')) return items;
      token = this.#next(EXPECT_VALUE);
    }
  }

  #object(): Record<string, unknown> {
    const fields: Record<string, unknown> = {};
    /** The offset of each field name, for reporting duplicates. */
    const offsets = new Map<string, number>();
    let token = this.#next(EXPECT_NAME_OR_END);
    if (token.punctuation === '}') return fields;
    for (let expected = EXPECT_NAME_OR_END; ; expected = EXPECT_NAME) {
      const name = token.text === undefined ? this.#fail(expected) : JSON.parse(token.text);
      const first = offsets.get(name);
      if (first !== undefined) this.#failDuplicate(name, first);
      offsets.set(name, this.#start);
      if (this.#next('":"').punctuation !== ':') this.#fail('":"');
      const attributes = { writable: true, enumerable: true, configurable: true };
      // A plain assignment to `__proto__` would set the prototype.
      Object.defineProperty(fields, name, { value: this.#value(EXPECT_VALUE), ...attributes });
      if (this.#readSeparator('}')) return fields;
      token = this.#next(EXPECT_NAME);
    }
  }

  /** Consumes the separator after a value, and returns whether it closed the array or object. */
  #readSeparator(end: string): boolean {
    const { punctuation } = this.#next(`"," or "${end}"`);
    if (punctuation !== end && punctuation !== ',') this.#fail(`"," or "${end}"`);
    return punctuation === end;
  }

  #failDuplicate(name: string, first: number): never {
    const [a, b] = [first, this.#start].map((at) => locate(this.#text, at, this.#columnOffset));
    const where =
      a?.line === b?.line
        ? `columns ${a?.column} and ${b?.column}`
        : `lines ${a?.line} and ${b?.line}`;
    const problem = `duplicate field ${JSON.stringify(name)} (${where}); merge the two or remove one`;
    throw new JsonSyntaxError(this.#start, problem);
  }
}

const SPACE = /[ \t\r\n]*/y;
const [INT64_MIN, UINT64_MAX] = [-(2n ** 63n), 2n ** 64n - 1n];

/** Parses a number without rounding integers, or returns an error message. */
function parseNumber(literal: string, allowsFloatDigits: boolean): number | bigint | string {
  const number = Number(literal);
  if (Number.isSafeInteger(number)) return number;
  if (!/^-?\d+$/.test(literal)) {
    if (Number.isFinite(number)) return number;
    return `${literal} is too large for a number; quote it to use it as a string`;
  }
  // Converting a million digits to a BigInt would take a long time.
  if (Number.isFinite(number)) {
    const integer = BigInt(literal);
    // A float that holds such an integer exactly would still be printed with other digits.
    if (integer >= INT64_MIN && integer <= UINT64_MAX) return integer;
    if (BigInt(number) === integer || (allowsFloatDigits && `${number}` === literal)) return number;
  }
  return `${literal} does not fit in 64 bits; quote it to use it as a string`;
}

/**
 * Builds the error for an invalid or unexpected token, with a hint for syntax from other languages.
 */
function diagnose(text: string, at: number, expected: string): JsonSyntaxError {
  const rest = text.slice(at, at + 200);
  const [first = ''] = rest;
  const expectation = `where ${expected} is expected`;
  const fail = (found: string, remedy = ''): JsonSyntaxError =>
    new JsonSyntaxError(at, `found ${found} ${expectation}${remedy && `; ${remedy}`}`);
  const end = first === '"' ? stringEnd(text, at) : null;
  if (end instanceof JsonSyntaxError) return end;
  if (first === '') return fail('the end of the text');
  if (TYPOGRAPHIC_QUOTE.test(first)) return fail(describeCharacter(first), 'use "');
  if (first === "'") return fail(first, 'JSON requires double quotes');
  if (/^(?:\/[/*]|#)/.test(rest)) return fail('a comment', 'JSON does not allow comments');
  if (rest.startsWith('```')) return fail('```', 'remove the code fence');
  if ('}]'.includes(first) && (expected === EXPECT_NAME || expected === EXPECT_VALUE)) {
    const isAfterComma = text.slice(0, at).trimEnd().endsWith(',');
    return fail(first, isAfterComma ? 'remove the trailing comma' : '');
  }
  if (first === ',' && expected === EXPECT_END) return fail(first, 'remove it');
  const word = /^[\p{L}\p{N}_$.+-]{1,30}/u.exec(rest)?.[0];
  if (word === undefined) {
    if (/[!-~]/.test(first)) return fail(/^"[^"\n]{0,30}"?/.exec(rest)?.[0] ?? first);
    return fail(describeCharacter([...rest][0] ?? ''), 'remove it');
  }
  if (expected === EXPECT_NAME || expected === EXPECT_NAME_OR_END)
    return fail(word, `use "${word}"`);
  const replacement = Object.hasOwn(FOREIGN_LITERALS, word) ? FOREIGN_LITERALS[word] : undefined;
  return fail(word, replacement === undefined ? '' : `use ${replacement}`);
}

const FOREIGN_LITERALS: Readonly<Record<string, string>> = {
  True: 'true',
  False: 'false',
  None: 'null',
  nil: 'null',
  undefined: 'null',
};

/**
 * Returns the offset after the string that begins at `start`, or the reason why the string is invalid.
 * A regular expression would overflow its backtracking stack on a string of several megabytes.
 */
function stringEnd(text: string, start: number): number | JsonSyntaxError {
  for (let at = start + 1; at < text.length; at++) {
    const char = text[at] ?? '';
    if (char === '"') return at + 1;
    if (char === '\\') {
      ESCAPE.lastIndex = at;
      if (ESCAPE.test(text)) at++;
      else {
        const problem = `invalid escape: backslash before ${describeCharacter(text[at + 1] ?? '"')}; use \\\\, or / in a path`;
        return new JsonSyntaxError(at, problem);
      }
    } else if (char === '\n') break;
    else if (char < ' ') {
      const escaped = JSON.stringify(char).slice(1, -1);
      return new JsonSyntaxError(
        at,
        `found ${describeCharacter(char)} inside a string; use ${escaped}`,
      );
    }
  }
  return new JsonSyntaxError(
    start,
    'unterminated string: the closing double quote is missing on this line',
  );
}
