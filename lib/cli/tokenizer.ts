import { describeCharacter, TYPOGRAPHIC_QUOTE } from '../util/characters.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { readJson } from '../util/json.ts';

export type Word = {
  readonly text: string;
  /** The quotes around it, which keep it from being a keyword; '' if there are none. */
  readonly quote: '"' | "'" | '';
  /** Where the text begins on its line, counted from 1. */
  readonly column: number;
};

/**
 * The words of a line, one after another. A word ends at white space, unless it is in quotes or JSON brackets:
 * `"a \"b\""`, `'a b'`, `{"a": 1}`. What cannot be read is a ConfigError, here and below.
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

  /** Null at the end. */
  next(): Word | null {
    if (this.isAtEnd()) return null;
    const line = this.#line;
    const [word, end] = scanWord(line, this.#offset);
    if (/^\S/.test(line.slice(end))) {
      return throwConfigError(`white space is missing before ${JSON.stringify(line.slice(end))}`);
    }
    this.#offset = searchFrom(/\S|$/, line, end);
    return word;
  }

  /** All that is left, as it was written; a single word in single quotes loses them. */
  rest(): Word | null {
    if (this.isAtEnd()) return null;
    const text = this.#line.slice(this.#offset);
    const column = this.#offset + 1;
    this.#offset = this.#line.length;
    const unquoted = /^'([^']*)'$/.exec(text)?.[1];
    return unquoted === undefined
      ? { text, quote: '', column }
      : { text: unquoted, quote: "'", column: column + 1 };
  }
}

function scanWord(line: string, start: number): readonly [word: Word, end: number] {
  const first = line[start] ?? '';
  if (first === "'") {
    const close = line.indexOf("'", start + 1);
    if (close < 0) throwConfigError('a single quote is not closed');
    return [{ text: line.slice(start + 1, close), quote: "'", column: start + 2 }, close + 1];
  }
  if (first === '"') {
    const end = stringEnd(line, start) ?? throwConfigError('a double quote is not closed');
    // only JSON can say what its escapes mean, so what it refuses has no meaning here
    const read = readJson(line.slice(start, end), start);
    if ('problem' in read) throwConfigError(read.problem);
    return [{ text: read.value as string, quote: '"', column: start + 1 }, end];
  }
  // as an apostrophe one of them may begin a word
  if (TYPOGRAPHIC_QUOTE.test(first) && first !== '\u2019') {
    throwConfigError(`column ${start + 1}: ${describeCharacter(first)} is no quote here: write "`);
  }
  const end = '{['.includes(first) ? bracketsEnd(line, start) : searchFrom(/\s|$/, line, start);
  return [{ text: line.slice(start, end), quote: '', column: start + 1 }, end];
}

function searchFrom(pattern: RegExp, line: string, from: number): number {
  return from + line.slice(from).search(pattern);
}

/** They may be in any order and need not be JSON: whoever uses the word finds out. */
function bracketsEnd(line: string, start: number): number {
  let depth = 0;
  for (let at = start; at < line.length; at++) {
    const char = line[at];
    if (char === '"')
      at = (stringEnd(line, at) ?? throwConfigError('a double quote is not closed')) - 1;
    else if (char === '{' || char === '[') depth++;
    else if ((char === '}' || char === ']') && --depth === 0) return at + 1;
  }
  return throwConfigError('a bracket is not closed');
}

/**
 * Returns the offset after the closing quote, or null if there is none. A regular expression would
 * overflow its backtracking stack on a string of several megabytes.
 */
function stringEnd(line: string, start: number): number | null {
  for (let at = start + 1; at < line.length; at++) {
    if (line[at] === '"') return at + 1;
    if (line[at] === '\\') at++;
  }
  return null;
}

/** JSON where it is JSON, else text. What was meant as JSON and is none would be stored as text in silence. */
export function parseJsonOrText({ text: source, column }: Word): unknown {
  const read = readJson(source, column - 1);
  if ('value' in read) return read.value;
  if (!looksLikeJson(source)) return source;
  const { problem } = read;
  if (NUMBER.test(source)) return throwConfigError(problem);
  const asText = JSON.stringify(source);
  const remedy = asText.length > 60 ? 'write it as a JSON string' : `write ${asText}`;
  return throwConfigError(`${problem}; to keep it as text, ${remedy}`);
}

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const IN_TYPOGRAPHIC_QUOTES =
  /^[\u2018-\u201f\u00ab\u00bb][^\u2018-\u201f\u00ab\u00bb]*[\u2018-\u201f\u00ab\u00bb]$/;

/** By how it begins, or by being in quotes as a whole. */
function looksLikeJson(source: string): boolean {
  if (/^[{[]/.test(source) || NUMBER.test(source)) return true;
  if (!source.startsWith('"')) return IN_TYPOGRAPHIC_QUOTES.test(source);
  const end = stringEnd(source, 0);
  return end === null || end === source.length;
}

/** `absent`, `rev:N`, `{"value": …}` and the like, or else the value itself. */
export function parseExpectation(word: Word): object {
  const { text: source, quote } = word;
  if (quote === '"') return { value: source };
  if (quote === '' && source === 'absent') return { absent: true };
  const rev = quote === '' ? /^rev:(\d+)$/.exec(source)?.[1] : undefined;
  const expected = rev === undefined ? parseJsonOrText(word) : { rev: Number(rev) };
  if (quote !== '' || !isExpectation(expected)) return { value: expected };
  if ('rev' in expected && !Number.isSafeInteger(expected.rev)) {
    throwConfigError(`${rev ?? source} is beyond all revs`);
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
