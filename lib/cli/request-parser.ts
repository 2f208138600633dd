import type { ArgumentValues } from '../protocol/client/operations.ts';
import {
  type ArgumentTable,
  OPERATIONS,
  type OperationName,
  type OperationSpec,
  takesMemberIdOnly,
} from '../protocol/client/operations.ts';
import { throwConfigError } from '../util/config-errors.ts';
import type { Undecodable } from '../util/decode.ts';
import { ConfigError } from '../util/errors.ts';
import { readJson } from '../util/json.ts';
import { nearest } from '../util/suggest.ts';
import { parseExpectation, parseJsonOrText, Tokenizer, type Word } from './tokenizer.ts';
import { convertTypedFields, parseTypedExpectation, parseTypedValue } from './typed-input.ts';

export type ParsedLine =
  | Request
  /** Nothing but white space, or a comment (`# …`). */
  | { readonly kind: 'Blank' }
  | { readonly kind: 'Invalid'; readonly message: string };

type Request = {
  readonly kind: 'Request';
  readonly op: string;
  readonly args: RequestArgs;
  readonly id?: number;
};

type RequestArgs = { readonly [name: string]: unknown };

/** One command that people type: the table is parser, help and completion at once. */
export type LineCommand = {
  readonly name: string;
  readonly parameters: readonly Parameter[];
  readonly help: string;
  readonly op: OperationName | typeof WATCH;
  readonly args: (...values: readonly unknown[]) => RequestArgs;
};

type Parameter = {
  readonly name: string;
  readonly optional: boolean;
  /** What it must be. Keys and members can be completed. */
  readonly type: keyof typeof READERS;
};
/** Reads an argument off the line; undefined if there is none left. */
type Reader = (words: WordSource, name: string, isTyped: boolean) => unknown;
/** Where arguments come from: a line, or what a program was started with. */
type WordSource = Pick<Tokenizer, 'next' | 'rest' | 'isAtEnd'>;

const text: Reader = (words) => words.next()?.text;
const integer: Reader = (words, name) => {
  const digits = words.next()?.text;
  if (digits === undefined) return undefined;
  const number = /^\d+$/.test(digits) ? Number(digits) : Number.NaN;
  if (Number.isSafeInteger(number)) return number;
  return throwConfigError(`${name} must be a whole number, found ${JSON.stringify(digits)}`);
};
const withWord = (word: Word | null, read: (word: Word) => unknown): unknown => {
  return word === null ? undefined : read(word);
};

/** How arguments are typed, by their type; those of other types are written as JSON. */
const READERS = {
  key: text,
  bound: text,
  endpoint: text,
  uint: integer,
  member: integer,
  expect: (words, _, isTyped) =>
    withWord(words.next(), isTyped ? parseTypedExpectation : parseExpectation),
  value: (words, _, isTyped) => withWord(words.rest(), isTyped ? parseTypedValue : parseJsonOrText),
} as const satisfies Readonly<Partial<Record<keyof ArgumentValues, Reader>>>;

/** An operation as its row has it: by the last part of its name, with the arguments that it needs. */
function deriveCommand(op: OperationName, args: ArgumentTable, help: string): LineCommand {
  const needed = Object.entries(args).filter(
    ([, argument]) => !argument.optional || argument.type === 'member',
  );
  return {
    op,
    help,
    name: op.slice(op.lastIndexOf('.') + 1),
    parameters: needed.map(([name, { type, optional, defaultFrom }]) => ({
      name: type === 'member' ? 'ID' : name.toUpperCase(),
      optional: optional === true && defaultFrom === undefined,
      type: type as Parameter['type'],
    })),
    args: (...values) => {
      const named = needed.map(([name], index) => [name, values[index]] as const);
      return Object.fromEntries(named.filter(([, argument]) => argument !== undefined));
    },
  };
}

/** The command that is no request of the protocol: it goes on until it is told to stop. */
export const WATCH = 'watch';

/** What is typed in another way than its row has it. */
const CUSTOM_COMMANDS: readonly LineCommand[] = [
  {
    op: 'range',
    name: 'range',
    parameters: toParameters({ FROM: 'key', TO: 'bound' }),
    help: 'list the keys from FROM on and before TO, in the order of their bytes; "" is an open end',
    // no key is empty, so that end is open
    args: (from, to) => ({ from: from || undefined, to: to || undefined }),
  },
  {
    op: 'range',
    name: 'prefix',
    parameters: toParameters({ P: 'key' }),
    help: 'list the keys that start with P',
    args: (prefix) => ({ prefix }),
  },
  {
    op: WATCH,
    name: 'watch',
    parameters: toParameters({ PREFIX: 'key', SINCE: 'uint' }, true),
    help: 'show changes of the keys that start with PREFIX, from now or the rev SINCE on',
    args: (prefix, since) => ({ prefix, since }),
  },
  {
    op: 'put',
    name: 'lease',
    parameters: toParameters({ LEASE: 'uint', KEY: 'key', VALUE: 'value' }),
    help: 'write VALUE under KEY until the lease LEASE ends',
    args: (lease, key, value) => ({ key, value, lease }),
  },
  {
    op: 'member.add',
    name: 'add',
    parameters: toParameters({
      ID: 'uint',
      PEER: 'endpoint',
      CLIENT: 'endpoint',
      EVENTS: 'endpoint',
    }),
    help: 'add the node ID, which listens on these three endpoints; it votes once it has caught up',
    args: (id, peer, client, events) => ({ node: { id, peer, client, events } }),
  },
];

function toParameters(types: Readonly<Record<string, Parameter['type']>>, optional = false) {
  return Object.entries(types).map(([name, type]) => ({ name, type, optional }));
}

/** Behind which operation these are listed, if it is not their own. */
const LISTED_AFTER: Readonly<Record<string, OperationName>> = {
  watch: 'changes',
  lease: 'lease.grant',
};

export const LINE_COMMANDS: readonly LineCommand[] = Object.entries(
  OPERATIONS as Readonly<Record<string, OperationSpec>>,
).flatMap(([op, { args, help }]) => {
  const others = CUSTOM_COMMANDS.filter((other) => (LISTED_AFTER[other.name] ?? other.op) === op);
  return help === undefined ? others : [deriveCommand(op as OperationName, args, help), ...others];
});

export function findCommand(name: string): LineCommand | null {
  return LINE_COMMANDS.find((command) => command.name === name) ?? null;
}

export function usage({ name, parameters }: LineCommand): string {
  const words = parameters.map((parameter) =>
    parameter.optional ? `[${parameter.name}]` : parameter.name,
  );
  return [name, ...words].join(' ');
}

export function takesValue({ parameters }: LineCommand): boolean {
  return parameters.at(-1)?.type === 'value';
}

/** Reads one line: a command, or a raw request as JSON. Never throws. */
export function parseLine(line: string | Undecodable, isTyped = false): ParsedLine {
  if (typeof line !== 'string') return { kind: 'Invalid', message: line.problem };
  const trimmed = line.trim();
  if (trimmed === '' || trimmed.startsWith('#')) return { kind: 'Blank' };
  try {
    return trimmed.startsWith('{')
      ? parseRaw(line, isTyped)
      : parseCommand(new Tokenizer(line), isTyped);
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    return { kind: 'Invalid', message: reason.message };
  }
}

function parseCommand(words: Tokenizer, isTyped: boolean): Request {
  const name = words.next()?.text ?? '';
  return readArguments(
    findCommand(name.toLowerCase()) ?? throwUnknownCommand(name),
    words,
    isTyped,
  );
}

/** The same for a command whose arguments a shell has taken apart. */
export function parseWords(
  command: LineCommand,
  values: readonly string[],
  isTyped = false,
): Request {
  const remaining = values.map((text): Word => ({ text, quote: '', column: 1 }));
  const next = (): Word | null => remaining.shift() ?? null;
  return readArguments(
    command,
    { next, rest: next, isAtEnd: () => remaining.length === 0 },
    isTyped,
  );
}

function readArguments(command: LineCommand, words: WordSource, isTyped: boolean): Request {
  try {
    const values = command.parameters.map(({ name, optional, type }) => {
      const value = READERS[type](words, name, isTyped);
      return value === undefined && !optional ? throwConfigError(`${name} is missing`) : value;
    });
    if (!words.isAtEnd()) {
      const extra = JSON.stringify(words.rest()?.text);
      throwConfigError(`${extra} is too much (quote what holds white space)`);
    }
    return { kind: 'Request', op: command.op, args: command.args(...values) };
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    return throwConfigError(`${command.name}: ${reason.message}; usage: ${usage(command)}`);
  }
}

/** A request as it would be on the wire, with an id of its own if it likes. */
export function parseRaw(line: string, isTyped = false): Request {
  // of white space JSON knows little, and places must stay as they are
  const read = readJson(line.trimEnd().replace(/^\s+/, (space) => ' '.repeat(space.length)));
  if ('problem' in read) {
    return throwConfigError(`a line that starts with { must be a request as JSON: ${read.problem}`);
  }
  const request = read.value as Record<string, unknown>;
  const { op, id, ...others } = isTyped ? convertTypedFields(request) : request;
  if (typeof op !== 'string')
    return throwConfigError('a request as JSON needs an "op", such as "get"');
  // the requests that are about a member may name it by their id, and get one of their own
  const idNamesMember = takesMemberIdOnly(op) && others['node'] === undefined;
  const args = idNamesMember ? { node: id, ...others } : others;
  if (id === undefined) return { kind: 'Request', op, args };
  if (typeof id === 'number' && Number.isSafeInteger(id) && id >= 0) {
    return { kind: 'Request', op, args, id };
  }
  return throwConfigError('the "id" of a request must be a whole number');
}

/** What people type who know other databases. */
const SYNONYMS: Readonly<Record<string, string>> = {
  set: 'put',
  write: 'put',
  read: 'get',
  del: 'delete',
  rm: 'delete',
  keys: 'prefix',
  ls: 'prefix',
  list: 'prefix',
  scan: 'prefix',
  subscribe: 'watch',
};

/** The one of `names` that goes by this word elsewhere, or is spelled nearly so; or null. */
export function suggestCommand(word: string, names: readonly string[]): string | null {
  const name = word.toLowerCase();
  return Object.hasOwn(SYNONYMS, name) ? (SYNONYMS[name] as string) : nearest(word, names);
}

function throwUnknownCommand(word: string): never {
  const names = LINE_COMMANDS.map(({ name }) => name);
  const suggested = findCommand(suggestCommand(word, names) ?? '');
  const isExit = /^(?:exit|quit|bye)$/i.test(word);
  const exitHint = isExit ? 'the end of the input (Ctrl-D) ends; ' : '';
  const hint = suggested
    ? `did you mean ${usage(suggested)}?`
    : `${exitHint}there are ${names.join(', ')}`;
  return throwConfigError(`${JSON.stringify(word)} is no command; ${hint}`);
}
