import { TYPOGRAPHIC_QUOTE } from '../util/characters.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { findStringEnd, readJson } from '../util/json.ts';

export type Word = {
  readonly text: string;
  /** The quote character around the word, or ''. A quoted word is never a keyword. */
  readonly quote: '"' | "'" | '';
};

/**
 * Splits a line into words. A word ends at whitespace, except inside quotes or JSON brackets:
 * `"a \"b\""`, `'a b'`, `{"a": 1}`. Invalid input causes a ConfigError.
 */
export class Tokenizer {
  readonly #line: string;
  #offset: number;

  constructor(line: string) {
    this.#line = line.trimEnd();
    this.#offset = searchFrom(/\S|$/, this.#line, 0);
  }

  isAtEnd(): boolean {
    return this.#offset >= this.#line.length;
  }

  /** Returns the next word, or null at the end of the line. */
  next(): Word | null {
    if (this.isAtEnd()) return null;
    const line = this.#line;
    const [word, end] = scanWord(line, this.#offset);
    if (/^\S/.test(line.slice(end))) {
      return throwConfigError(`missing whitespace before ${JSON.stringify(line.slice(end))}`);
    }
    this.#offset = searchFrom(/\S|$/, line, end);
    return word;
  }

  /**
   * Returns the rest of the line verbatim. If that is one single-quoted word, the quotes are
   * removed.
   */
  rest(): Word | null {
    if (this.isAtEnd()) return null;
    const text = this.#line.slice(this.#offset);
    this.#offset = this.#line.length;
    const unquoted = /^'([^']*)'$/.exec(text)?.[1];
    return unquoted === undefined ? { text, quote: '' } : { text: unquoted, quote: "'" };
  }
}

function scanWord(line: string, start: number): readonly [word: Word, end: number] {
  const first = line[start] ?? '';
  if (first === "'") {
    const close = line.indexOf("'", start + 1);
    if (close < 0) throwConfigError('unterminated single quote');
    return [{ text: line.slice(start + 1, close), quote: "'" }, close + 1];
  }
  if (first === '"') {
    const end = findStringEnd(line, start) ?? throwConfigError('unterminated double quote');
    // A double-quoted word follows the JSON rules for escapes.
    const json = readJson(line.slice(start, end));
    if ('problem' in json) throwConfigError(`column ${start + 1}: ${json.problem}`);
    return [{ text: json.value as string, quote: '"' }, end];
  }
  // U+2019 is allowed, because it is also the apostrophe and can start a word.
  if (TYPOGRAPHIC_QUOTE.test(first) && first !== '\u2019') {
    throwConfigError(`column ${start + 1}: ${first} is not a valid quote; use "`);
  }
  const end = '{['.includes(first) ? bracketsEnd(line, start) : searchFrom(/\s|$/, line, start);
  return [{ text: line.slice(start, end), quote: '' }, end];
}

function searchFrom(pattern: RegExp, line: string, from: number): number {
  return from + line.slice(from).search(pattern);
}

/**
 * Returns the offset after the closing bracket. It only counts brackets; the JSON is validated
 * later.
 */
function bracketsEnd(line: string, start: number): number {
  let depth = 0;
  for (let offset = start; offset < line.length; offset++) {
    const char = line[offset];
    if (char === '"')
      offset = (findStringEnd(line, offset) ?? throwConfigError('unterminated double quote')) - 1;
    else if (char === '{' || char === '[') depth++;
    else if ((char === '}' || char === ']') && --depth === 0) return offset + 1;
  }
  return throwConfigError('unclosed bracket');
}

/**
 * Parses a VALUE as JSON, and falls back to plain text. A scalar that would be printed as other text,
 * such as the version `1.10` or the hash `4521e12`, is a string.
 *
 * @throws {ConfigError} if the text is almost JSON, so that a typo is not stored as a string.
 */
export function parseValue(text: string): unknown {
  const json = readJson(text);
  if (SCALAR.test(text.trim()))
    return 'value' in json && `${json.value}` === text ? json.value : text;
  if ('value' in json) return json.value;
  const problem = looksLikeJson(text) ? json.problem : findTextBeforeJson(text);
  if (problem === null) return text;
  const asText = JSON.stringify(text);
  const remedy = asText.length > 60 ? 'quote it as a JSON string' : `use ${asText}`;
  return throwConfigError(`${problem}; to store it as text, ${remedy}`);
}

/** Finds lines, such as a comment or a Markdown fence, that precede a complete JSON object or array. */
function findTextBeforeJson(text: string): string | null {
  const start = text.search(/^[{[]/m);
  if (start < 0 || 'problem' in readJson(text.slice(start).replace(/```\s*$/, ''))) return null;
  const line = text.slice(0, start).split('\n').length;
  return `line ${line} starts a JSON value, but text precedes it; remove that text`;
}

/**
 * Rejects an option or a comment in an unquoted argument of a line. A value extends to the end of the
 * line, so `hello --ttl 5000` could be meant as a value, or as a value with an option.
 */
export function rejectOptionOrComment({ text, quote }: Word): void {
  if (quote !== '' || /^["[{]/.test(text)) return;
  const found = /(?<!\S)(?:--[a-z]\S*|#(?=\s))/.exec(text)?.[0];
  if (found === undefined) return;
  throwConfigError(
    `found ${found}, but the command on a line has no options or comment; remove it, run the command by itself, or quote the argument to pass it as text`,
  );
}

const SCALAR = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;
const IN_TYPOGRAPHIC_QUOTES =
  /^[\u2018-\u201f\u00ab\u00bb][^\u2018-\u201f\u00ab\u00bb]*[\u2018-\u201f\u00ab\u00bb]$/;

/** Returns whether the text starts with a bracket, or is quoted as a whole. */
function looksLikeJson(source: string): boolean {
  if (/^[{[]/.test(source)) return true;
  if (!source.startsWith('"')) return IN_TYPOGRAPHIC_QUOTES.test(source);
  const end = findStringEnd(source, 0);
  return end === null || end === source.length;
}

/**
 * Parses the EXPECT of `cas`: `absent`, `rev:N`, an object such as `{"value": …}`, or the expected
 * value itself.
 */
export function parseExpectation({ text: source, quote }: Word): object {
  if (quote === '"') return { value: source };
  if (quote === '' && source === 'absent') return { absent: true };
  const rev = quote === '' ? /^rev:(\d+)$/.exec(source)?.[1] : undefined;
  const expected = rev === undefined ? parseValue(source) : { rev: Number(rev) };
  if (quote !== '' || !isExpectation(expected)) return { value: expected };
  if ('rev' in expected && !Number.isSafeInteger(expected.rev)) {
    throwConfigError(`revision ${rev ?? source} is out of range`);
  }
  return expected;
}

function isExpectation(parsed: unknown): parsed is object {
  if (typeof parsed !== 'object' || parsed === null || Object.keys(parsed).length !== 1)
    return false;
  if ('value' in parsed) return true;
  if ('rev' in parsed) return typeof parsed.rev === 'bigint' || Number.isInteger(parsed.rev);
  return 'absent' in parsed && parsed.absent === true;
}
