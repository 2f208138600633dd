import { nameOf, TYPOGRAPHIC_QUOTE } from '../util/characters.ts';
import { refuse } from '../util/config-errors.ts';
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
export class Words {
  readonly #line: string;
  #at: number;

  constructor(line: string) {
    this.#line = line.trimEnd();
    this.#at = placeOf(/\S|$/, this.#line, 0);
  }

  isAtEnd(): boolean {
    return this.#at >= this.#line.length;
  }

  /** Null at the end. */
  next(): Word | null {
    if (this.isAtEnd()) return null;
    const line = this.#line;
    const [word, end] = takeWord(line, this.#at);
    if (/^\S/.test(line.slice(end))) {
      return refuse(`white space is missing before ${JSON.stringify(line.slice(end))}`);
    }
    this.#at = placeOf(/\S|$/, line, end);
    return word;
  }

  /** All that is left, as it was written; a single word in single quotes loses them. */
  rest(): Word | null {
    if (this.isAtEnd()) return null;
    const text = this.#line.slice(this.#at);
    const column = this.#at + 1;
    this.#at = this.#line.length;
    const whole = /^'([^']*)'$/.exec(text)?.[1];
    return whole === undefined
      ? { text, quote: '', column }
      : { text: whole, quote: "'", column: column + 1 };
  }
}

function takeWord(line: string, start: number): readonly [word: Word, end: number] {
  const first = line[start] ?? '';
  if (first === "'") {
    const close = line.indexOf("'", start + 1);
    if (close < 0) refuse('a single quote is not closed');
    return [{ text: line.slice(start + 1, close), quote: "'", column: start + 2 }, close + 1];
  }
  if (first === '"') {
    const end = stringEnd(line, start) ?? refuse('a double quote is not closed');
    // only JSON can say what its escapes mean, so what it refuses has no meaning here
    const read = readJson(line.slice(start, end), start);
    if ('problem' in read) refuse(read.problem);
    return [{ text: read.value as string, quote: '"', column: start + 1 }, end];
  }
  // as an apostrophe one of them may begin a word
  if (TYPOGRAPHIC_QUOTE.test(first) && first !== '\u2019') {
    refuse(`column ${start + 1}: ${nameOf(first)} is no quote here: write "`);
  }
  const end = '{['.includes(first) ? bracketsEnd(line, start) : placeOf(/\s|$/, line, start);
  return [{ text: line.slice(start, end), quote: '', column: start + 1 }, end];
}

function placeOf(pattern: RegExp, line: string, from: number): number {
  return from + line.slice(from).search(pattern);
}

/** They may be in any order and need not be JSON: whoever uses the word finds out. */
function bracketsEnd(line: string, start: number): number {
  let depth = 0;
  for (let at = start; at < line.length; at++) {
    const char = line[at];
    if (char === '"') at = (stringEnd(line, at) ?? refuse('a double quote is not closed')) - 1;
    else if (char === '{' || char === '[') depth++;
    else if ((char === '}' || char === ']') && --depth === 0) return at + 1;
  }
  return refuse('a bracket is not closed');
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
export function jsonOrText({ text: written, column }: Word): unknown {
  const read = readJson(written, column - 1);
  if ('value' in read) return read.value;
  if (!isMeantAsJson(written)) return written;
  const { problem } = read;
  if (NUMBER.test(written)) return refuse(problem);
  const asText = JSON.stringify(written);
  const shown = asText.length > 60 ? 'write it as a JSON string' : `write ${asText}`;
  return refuse(`${problem}; to keep it as text, ${shown}`);
}

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const IN_TYPOGRAPHIC_QUOTES =
  /^[\u2018-\u201f\u00ab\u00bb][^\u2018-\u201f\u00ab\u00bb]*[\u2018-\u201f\u00ab\u00bb]$/;

/** By how it begins, or by being in quotes as a whole. */
function isMeantAsJson(written: string): boolean {
  if (/^[{[]/.test(written) || NUMBER.test(written)) return true;
  if (!written.startsWith('"')) return IN_TYPOGRAPHIC_QUOTES.test(written);
  const end = stringEnd(written, 0);
  return end === null || end === written.length;
}

/** `absent`, `rev:N`, `{"value": …}` and the like, or else the value itself. */
export function expectOf(word: Word): object {
  const { text: written, quote } = word;
  if (quote === '"') return { value: written };
  if (quote === '' && written === 'absent') return { absent: true };
  const rev = quote === '' ? /^rev:(\d+)$/.exec(written)?.[1] : undefined;
  const expected = rev === undefined ? jsonOrText(word) : { rev: Number(rev) };
  if (quote !== '' || !isExpectation(expected)) return { value: expected };
  if ('rev' in expected && !Number.isSafeInteger(expected.rev)) {
    refuse(`${rev ?? written} is beyond all revs`);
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
