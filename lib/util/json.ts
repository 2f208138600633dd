import { nameOf, TYPOGRAPHIC_QUOTE } from './characters.ts';
import type { Undecodable } from './decode.ts';

/** Matches any token except a string, which `stringEnd` scans. */
const TOKEN =
  /(?<mark>[{}[\],:])|(?<number>-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.+-]))|(?<word>(?:true|false|null)(?!\w))/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;

/** The deepest nesting accepted. It keeps this parser, and code that walks its result, within the stack. */
const DEPTH_MAX = 1000;

type Token = Partial<Record<'mark' | 'text' | 'number' | 'word', string>>;

const VALUE = 'a value';
const VALUE_OR_END = 'a value or "]"';
const NAME = 'a name in double quotes';
const NAME_OR_END = 'a name in double quotes or "}"';
const END = 'the end of the text';

/** What may be a number that JSON.parse rounds. */
const LONG_NUMBER = /\d{16}|\d[eE]/;
/** The end of a name; inside of texts there may be more of them. */
const NAME_ENDS = /"[ \t\r\n]*:/g;

/**
 * Reads JSON as people write it. Integers that a float would round become BigInts, and a name that
 * is twice in one map is refused. A problem begins with its place: `line 2, column 7: found …`.
 * @param before characters that stand on its first line before it: columns count them.
 */
export function readJson(text: string, before = 0): { readonly value: unknown } | Undecodable {
  // as a rule JSON.parse loses nothing, and it is several times as fast
  if (!LONG_NUMBER.test(text)) {
    try {
      const value: unknown = JSON.parse(text);
      if (countNames(value) === (text.match(NAME_ENDS)?.length ?? 0)) return { value };
    } catch {
      // read again below, to find the place
    }
  }
  try {
    return { value: new Reader(text, before).read() };
  } catch (reason) {
    if (!(reason instanceof Fault)) throw reason;
    const { line, column } = placeIn(text, reason.at, before);
    const place = text.includes('\n') ? `line ${line}, column ${column}` : `column ${column}`;
    return { problem: `${place}: ${reason.message}` };
  }
}

class Fault extends Error {
  readonly at: number;

  constructor(at: number, problem: string) {
    super(problem);
    this.at = at;
  }
}

function placeIn(text: string, at: number, before: number) {
  const lines = text.slice(0, at).split('\n');
  const column = (lines.at(-1) ?? '').length + 1;
  return { line: lines.length, column: lines.length === 1 ? before + column : column };
}

/** Counts the names in all maps of a value. Returns NaN if the value is nested too deeply. */
function countNames(value: unknown, depth = 1): number {
  if (typeof value !== 'object' || value === null) return 0;
  if (depth > DEPTH_MAX) return Number.NaN;
  const parts = Object.values(value);
  let count = Array.isArray(value) ? 0 : parts.length;
  for (const part of parts) count += countNames(part, depth + 1);
  return count;
}

class Reader {
  readonly #text: string;
  readonly #before: number;
  /** Where the token begins that was taken last, and where it ends. */
  #start = 0;
  #end = 0;
  #depth = 0;

  constructor(text: string, before: number) {
    this.#text = text;
    this.#before = before;
  }

  read(): unknown {
    const value = this.#value(VALUE);
    this.#skip();
    return this.#start < this.#text.length ? this.#refuse(END) : value;
  }

  #skip(): void {
    SPACE.lastIndex = this.#end;
    SPACE.exec(this.#text);
    this.#start = SPACE.lastIndex;
  }

  /** @param allowed what may come next, for a message. */
  #next(allowed: string): Token {
    this.#skip();
    if (this.#text[this.#start] === '"') {
      const end = stringEnd(this.#text, this.#start);
      if (end instanceof Fault) throw end;
      this.#end = end;
      return { text: this.#text.slice(this.#start, end) };
    }
    TOKEN.lastIndex = this.#start;
    const token: Token | undefined = TOKEN.exec(this.#text)?.groups;
    this.#end = TOKEN.lastIndex;
    return token ?? this.#refuse(allowed);
  }

  #refuse(allowed: string): never {
    throw diagnose(this.#text, this.#start, allowed);
  }

  #value(allowed: string, { mark, text, number, word } = this.#next(allowed)): unknown {
    if (mark === '[' || mark === '{') return this.#nested(mark);
    if (mark !== undefined) return this.#refuse(allowed);
    if (number === undefined) return JSON.parse(text ?? word ?? 'null');
    const value = exactly(number);
    if (typeof value === 'string') throw new Fault(this.#start, value);
    return value;
  }

  #nested(mark: '[' | '{'): unknown {
    if (this.#depth === DEPTH_MAX) {
      throw new Fault(this.#start, `lists and maps are nested more than ${DEPTH_MAX} levels deep`);
    }
    this.#depth += 1;
    const value = mark === '[' ? this.#list() : this.#map();
    this.#depth -= 1;
    return value;
  }

  #list(): unknown[] {
    const items: unknown[] = [];
    let token = this.#next(VALUE_OR_END);
    if (token.mark === ']') return items;
    for (let allowed = VALUE_OR_END; ; allowed = VALUE) {
      items.push(this.#value(allowed, token));
      if (this.#isClosed(']')) return items;
      token = this.#next(VALUE);
    }
  }

  #map(): Record<string, unknown> {
    const members: Record<string, unknown> = {};
    /** Where each name was found first. */
    const places = new Map<string, number>();
    let token = this.#next(NAME_OR_END);
    if (token.mark === '}') return members;
    for (let allowed = NAME_OR_END; ; allowed = NAME) {
      const name = token.text === undefined ? this.#refuse(allowed) : JSON.parse(token.text);
      const first = places.get(name);
      if (first !== undefined) this.#refuseTwice(name, first);
      places.set(name, this.#start);
      if (this.#next('":"').mark !== ':') this.#refuse('":"');
      const own = { writable: true, enumerable: true, configurable: true };
      // assignment would take `__proto__` for the prototype
      Object.defineProperty(members, name, { value: this.#value(VALUE), ...own });
      if (this.#isClosed('}')) return members;
      token = this.#next(NAME);
    }
  }

  /** After a value in a list or a map: whether that was the last one. */
  #isClosed(end: string): boolean {
    const { mark } = this.#next(`"," or "${end}"`);
    if (mark !== end && mark !== ',') this.#refuse(`"," or "${end}"`);
    return mark === end;
  }

  #refuseTwice(name: string, first: number): never {
    const [a, b] = [first, this.#start].map((at) => placeIn(this.#text, at, this.#before));
    const where =
      a?.line === b?.line
        ? `columns ${a?.column} and ${b?.column}`
        : `lines ${a?.line} and ${b?.line}`;
    const problem = `${JSON.stringify(name)} is there twice (${where}), and only one can count: make one of both`;
    throw new Fault(this.#start, problem);
  }
}

const SPACE = /[ \t\r\n]*/y;
const [INT64_MIN, UINT64_MAX] = [-(2n ** 63n), 2n ** 64n - 1n];

/** The number that is written there, or a sentence about why there is none. */
function exactly(written: string): number | bigint | string {
  const number = Number(written);
  if (Number.isSafeInteger(number)) return number;
  if (!/^-?\d+$/.test(written)) {
    if (Number.isFinite(number)) return number;
    return `${written} is too large for a number: write it in double quotes`;
  }
  const integer = BigInt(written);
  if (Number.isFinite(number) && BigInt(number) === integer) return number;
  if (integer >= INT64_MIN && integer <= UINT64_MAX) return integer;
  return `${written} has more than 64 bits: write it in double quotes`;
}

/** Why there is no token at `at`, or none that is allowed: as a rule, the habits of other notations. */
function diagnose(text: string, at: number, allowed: string): Fault {
  const rest = text.slice(at, at + 200);
  const [first = ''] = rest;
  const wanted = `where ${allowed} is expected`;
  const say = (found: string, remedy = ''): Fault =>
    new Fault(at, `found ${found} ${wanted}${remedy && `: ${remedy}`}`);
  const end = first === '"' ? stringEnd(text, at) : null;
  if (end instanceof Fault) return end;
  if (first === '') return say('the end of the text');
  if (TYPOGRAPHIC_QUOTE.test(first)) return say(nameOf(first), 'write "');
  if (first === "'") return say(first, 'JSON has double quotes only');
  if (/^(?:\/[/*]|#)/.test(rest)) return say('a comment', 'JSON has none, leave it out');
  if (rest.startsWith('```')) return say('```', 'leave out the fence around it');
  if ('}]'.includes(first) && (allowed === NAME || allowed === VALUE)) {
    const isAfterComma = text.slice(0, at).trimEnd().endsWith(',');
    return say(first, isAfterComma ? 'leave out the comma before it' : '');
  }
  if (first === ',' && allowed === END) return say(first, 'leave it out');
  const word = /^[\p{L}\p{N}_$.+-]{1,30}/u.exec(rest)?.[0];
  if (word === undefined) {
    if (/[!-~]/.test(first)) return say(/^"[^"\n]{0,30}"?/.exec(rest)?.[0] ?? first);
    return say(nameOf([...rest][0] ?? ''), 'leave it out');
  }
  if (allowed === NAME || allowed === NAME_OR_END) return say(word, `write "${word}"`);
  const meant = Object.hasOwn(WORDS, word) ? WORDS[word] : undefined;
  return say(word, meant === undefined ? '' : `write ${meant}`);
}

const WORDS: Readonly<Record<string, string>> = {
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
function stringEnd(text: string, start: number): number | Fault {
  for (let at = start + 1; at < text.length; at++) {
    const char = text[at] ?? '';
    if (char === '"') return at + 1;
    if (char === '\\') {
      ESCAPE.lastIndex = at;
      if (ESCAPE.test(text)) at++;
      else {
        const problem = `the backslash before ${nameOf(text[at + 1] ?? '"')} means nothing in JSON: write \\\\, or / in a path`;
        return new Fault(at, problem);
      }
    } else if (char === '\n') break;
    else if (char < ' ') {
      const spelled = JSON.stringify(char).slice(1, -1);
      return new Fault(at, `found ${nameOf(char)} inside of quotes: write ${spelled}`);
    }
  }
  return new Fault(start, 'a double quote is not closed on its line');
}
