import type { Arguments } from '../client/common/request.ts';
import { INT64_MAX, INT64_MIN, isInt64 } from '../protocol/client/int64.ts';
import {
  type ArgumentTable,
  type ArgumentValues,
  findOperation,
  OPERATIONS,
  type OperationName,
  type OperationSpec,
} from '../protocol/client/operations.ts';
import { throwConfigError } from '../util/config-errors.ts';
import type { Undecodable } from '../util/decode.ts';
import { ConfigError } from '../util/errors.ts';
import { readJson } from '../util/json.ts';
import { nearest } from '../util/suggest.ts';
import {
  parseExpectation,
  parseValue,
  rejectOptionOrComment,
  Tokenizer,
  type Word,
} from './tokenizer.ts';
import {
  convertTypedFields,
  parseTypedExpectation,
  parseTypedValue,
  requireUntyped,
} from './typed-input.ts';

export type ParsedLine =
  | Request
  /** An empty line, whitespace or a comment (`# …`). */
  | { readonly kind: 'Blank' }
  | { readonly kind: 'Invalid'; readonly message: string };

export type Request = {
  readonly kind: 'Request';
  readonly op: string;
  readonly args: Arguments;
  readonly id?: number;
  /** Set by a command whose operation name a custom state machine may also use (`findOperation`). */
  readonly isBuiltIn?: true;
};

/** A command such as `put KEY VALUE`. These definitions drive parsing, help and completion. */
export type LineCommand = {
  readonly name: string;
  readonly parameters: readonly Parameter[];
  readonly help: string;
  readonly op: OperationName | typeof WATCH;
  /** Builds the request arguments from the parsed parameters. */
  readonly args: (...values: readonly unknown[]) => Arguments;
};

/** The part of a command that help and error messages need. */
export type CommandSyntax = Pick<LineCommand, 'name' | 'help'> & {
  readonly parameters: readonly Pick<Parameter, 'name' | 'optional'>[];
};

type Parameter = {
  readonly name: string;
  readonly optional: boolean;
  /** Selects the parser. The shell completes parameters of the types `key` and `member`. */
  readonly type: keyof typeof READERS;
};
/** Consumes and parses one argument. Returns undefined if there are none left. */
type Reader = (words: WordSource, name: string, isTyped: boolean) => unknown;
/** A source of arguments: a tokenized line or the process arguments. */
type WordSource = Pick<Tokenizer, 'next' | 'rest' | 'isAtEnd'>;

const text: Reader = (words) => words.next()?.text;
const integer: Reader = (words, name) => {
  const digits = words.next()?.text;
  if (digits === undefined) return undefined;
  const number = /^\d+$/.test(digits) ? Number(digits) : Number.NaN;
  if (Number.isSafeInteger(number)) return number;
  return throwConfigError(
    `${name} must be a non-negative integer, found ${JSON.stringify(digits)}`,
  );
};
const int64: Reader = (words, name) => {
  const digits = words.next()?.text;
  if (digits === undefined) return undefined;
  if (/^-?\d+$/.test(digits) && isInt64(BigInt(digits))) return BigInt(digits);
  return throwConfigError(
    `${name} must be an integer from ${INT64_MIN} to ${INT64_MAX}, found ${JSON.stringify(digits)}`,
  );
};
const ttl: Reader = (words, name) => {
  const word = words.next()?.text;
  if (word === undefined || /^\d{1,15}$/.test(word)) return word && Number(word);
  if (word === 'null') return null;
  return throwConfigError(
    `${name} must be a number of milliseconds, or null to keep the key; found ${JSON.stringify(word)}`,
  );
};

/**
 * The parser for each argument type. Arguments of other types can be sent only in a JSON request.
 */
const READERS = {
  key: text,
  bound: text,
  endpoint: text,
  uint: integer,
  int64,
  ttl,
  member: integer,
  expect: (words, _, isTyped) => {
    const word = words.next();
    if (word === null) return undefined;
    return isTyped ? parseTypedExpectation(word) : parseExpectation(word);
  },
  value: (words, _, isTyped) => {
    const word = words.rest();
    if (word === null) return undefined;
    if (words instanceof Tokenizer) rejectOptionOrComment(word);
    return isTyped ? parseTypedValue(word) : requireUntyped(parseValue(word.text));
  },
} as const satisfies Readonly<Partial<Record<keyof ArgumentValues | 'ttl', Reader>>>;

/**
 * Derives a command from an operation. The command is named after the last part of the operation's
 * name, and its parameters are the required arguments and any member ID.
 */
function deriveCommand(op: OperationName, args: ArgumentTable, help: string): LineCommand {
  const positionalArgs = Object.entries(args).filter(
    ([, argument]) => !argument.optional || argument.type === 'member',
  );
  return {
    op,
    help,
    name: op.slice(op.lastIndexOf('.') + 1),
    parameters: positionalArgs.map(([name, { type, optional }]) => ({
      name: type === 'member' ? 'ID' : name.toUpperCase(),
      optional: optional === true,
      type: type as Parameter['type'],
    })),
    args: (...values) => {
      const named = positionalArgs.map(([name], index) => [name, values[index]] as const);
      return Object.fromEntries(named.filter(([, argument]) => argument !== undefined));
    },
  };
}

/** The only command that is not a protocol operation. It runs until it is canceled. */
export const WATCH = 'watch';

/** The commands whose syntax cannot be derived from the operation table. */
const CUSTOM_COMMANDS: readonly LineCommand[] = [
  {
    op: 'range',
    name: 'range',
    parameters: toParameters({ FROM: 'key', TO: 'bound' }),
    help: 'list the keys from FROM up to but excluding TO, in byte order; "" means unbounded',
    // Keys are never empty, so an empty string can mean an unbounded end.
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
    op: 'range',
    name: 'count',
    parameters: toParameters({ P: 'key' }, true),
    help: 'count the keys that start with P, or all keys',
    args: (prefix) => ({ prefix, countOnly: true }),
  },
  {
    op: 'increment',
    name: 'increment',
    parameters: [...toParameters({ KEY: 'key' }), ...toParameters({ BY: 'int64' }, true)],
    help: 'add BY (default: 1) to the integer in KEY, and print the sum',
    args: (key, by) => ({ key, by }),
  },
  {
    op: 'expire',
    name: 'expire',
    parameters: toParameters({ KEY: 'key', TTL: 'ttl' }),
    help: 'make KEY expire after TTL ms, or never if TTL is null',
    args: (key, ttl) => ({ key, ttl }),
  },
  {
    op: 'delete.range',
    name: 'delete-range',
    parameters: toParameters({ FROM: 'key', TO: 'bound' }),
    help: 'delete the keys from FROM up to but excluding TO atomically; either may be "" with --all',
    // `submitRequest` decides what an empty bound means, because that depends on a flag.
    args: (from, to) => ({ from, to }),
  },
  {
    op: 'delete.range',
    name: 'delete-prefix',
    parameters: toParameters({ P: 'key' }),
    help: 'delete the keys that start with P atomically',
    args: (prefix) => ({ prefix }),
  },
  {
    op: 'get',
    name: 'ttl',
    parameters: toParameters({ KEY: 'key' }),
    help: 'show the time until KEY expires',
    args: (key) => ({ key, withTtl: true }),
  },
  {
    op: 'lease.get',
    name: 'lease-info',
    parameters: toParameters({ LEASE: 'uint' }),
    help: 'show the remaining time and the keys of a lease',
    args: (lease) => ({ lease }),
  },
  {
    op: 'lease.list',
    name: 'leases',
    parameters: [],
    help: 'list the leases and their remaining times',
    args: () => ({}),
  },
  {
    op: WATCH,
    name: 'watch',
    parameters: toParameters({ PREFIX: 'key', SINCE: 'uint' }, true),
    help: 'stream changes to the keys that start with PREFIX, from now or after revision SINCE',
    args: (prefix, since) => ({ prefix, since }),
  },
  {
    op: 'put',
    name: 'lease',
    parameters: toParameters({ LEASE: 'uint', KEY: 'key', VALUE: 'value' }),
    help: 'set KEY to VALUE, and delete the key when LEASE expires',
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
    help: 'add node ID with these three endpoints; it becomes a voter once it has caught up',
    args: (id, peer, client, events) => ({ node: { id, peer, client, events } }),
  },
];

function toParameters(types: Readonly<Record<string, Parameter['type']>>, optional = false) {
  return Object.entries(types).map(([name, type]) => ({ name, type, optional }));
}

/**
 * The help lists a custom command after the operation that it sends, unless this table names
 * another operation.
 */
const LISTED_AFTER: Readonly<Record<string, OperationName>> = {
  watch: 'changes',
  lease: 'lease.grant',
  ttl: 'expire',
};

export const LINE_COMMANDS: readonly LineCommand[] = Object.entries(
  OPERATIONS as Readonly<Record<string, OperationSpec>>,
).flatMap(([op, { args, help }]) => {
  const customCommands = CUSTOM_COMMANDS.filter(
    (custom) => (LISTED_AFTER[custom.name] ?? custom.op) === op,
  );
  return help === undefined
    ? customCommands
    : [deriveCommand(op as OperationName, args, help), ...customCommands];
});

export function findCommand(name: string): LineCommand | null {
  return LINE_COMMANDS.find((command) => command.name === name) ?? null;
}

export function usage({ name, parameters }: CommandSyntax): string {
  const words = parameters.map((parameter) =>
    parameter.optional ? `[${parameter.name}]` : parameter.name,
  );
  return [name, ...words].join(' ');
}

export function takesValue({ parameters }: LineCommand): boolean {
  return parameters.at(-1)?.type === 'value';
}

/**
 * Parses one line as a command or a raw JSON request. Invalid input is returned, not thrown.
 *
 * @param suggestions the commands to suggest in place of an unknown one.
 */
export function parseLine(
  line: string | Undecodable,
  isTyped = false,
  suggestions: readonly CommandSyntax[] = LINE_COMMANDS,
): ParsedLine {
  if (typeof line !== 'string') return { kind: 'Invalid', message: line.problem };
  const trimmed = line.trim();
  if (trimmed === '' || trimmed.startsWith('#')) return { kind: 'Blank' };
  try {
    if (trimmed.startsWith('{')) return parseRaw(line, isTyped);
    const words = new Tokenizer(line);
    const name = words.next()?.text ?? '';
    const command = findCommand(name.toLowerCase()) ?? throwUnknownCommand(name, suggestions);
    return readArguments(command, words, isTyped);
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    return { kind: 'Invalid', message: reason.message };
  }
}

/** Parses a command whose arguments the operating system's shell has already split. */
export function parseWords(
  command: LineCommand,
  values: readonly string[],
  isTyped = false,
): Request {
  const remaining = values.map((text): Word => ({ text, quote: '' }));
  const next = (): Word | null => remaining.shift() ?? null;
  return readArguments(
    command,
    { next, rest: next, isAtEnd: () => remaining.length === 0 },
    isTyped,
  );
}

function readArguments(command: LineCommand, words: WordSource, isTyped: boolean): Request {
  const values = readParameters(command, words, ({ name, type }) =>
    READERS[type](words, name, isTyped),
  );
  const { op } = command;
  const isNameShared = findOperation(op) !== findOperation(op, true);
  const args = command.args(...values);
  return { kind: 'Request', op, args, ...(isNameShared && { isBuiltIn: true }) };
}

/**
 * Reads one value for each parameter of a command.
 *
 * @param read consumes one argument from `words`, or returns undefined if there are none left.
 * @throws {ConfigError} with the command's usage, if an argument is missing, invalid or extra.
 */
export function readParameters<Command extends CommandSyntax>(
  command: Command,
  words: WordSource,
  read: (parameter: Command['parameters'][number]) => unknown,
): readonly unknown[] {
  try {
    const values = command.parameters.map((parameter) => {
      const { name, optional } = parameter;
      const value = read(parameter);
      return value === undefined && !optional ? throwConfigError(`${name} is missing`) : value;
    });
    if (!words.isAtEnd()) {
      const extra = JSON.stringify(words.rest()?.text);
      throwConfigError(`unexpected argument ${extra} (quote arguments that contain whitespace)`);
    }
    return values;
  } catch (reason) {
    if (!(reason instanceof ConfigError)) throw reason;
    return throwConfigError(`${command.name}: ${reason.message}; usage: ${usage(command)}`);
  }
}

/** Parses a raw request in the form used on the wire. The `id` field is optional. */
export function parseRaw(line: string, isTyped = false): Request {
  // JSON allows only a few whitespace characters. Replace the others with spaces to preserve
  // columns.
  const parsed = readJson(line.trimEnd().replace(/^\s+/, (space) => ' '.repeat(space.length)));
  if ('problem' in parsed) {
    return throwConfigError(`a line that starts with { must be a JSON request: ${parsed.problem}`);
  }
  const request = parsed.value as Record<string, unknown>;
  const { op, id, ...args } = isTyped ? convertTypedFields(request) : request;
  if (typeof op !== 'string')
    return throwConfigError('a JSON request requires an "op" field, such as "get"');
  if (id === undefined) return { kind: 'Request', op, args };
  if (typeof id === 'number' && Number.isSafeInteger(id) && id >= 0) {
    return { kind: 'Request', op, args, id };
  }
  return throwConfigError('the "id" of a request must be a non-negative integer');
}

function throwUnknownCommand(word: string, commands: readonly CommandSyntax[]): never {
  const names = commands.map(({ name }) => name);
  const suggested = commands[names.indexOf(nearest(word, names) ?? '')];
  const hint = suggested
    ? `did you mean ${usage(suggested)}?`
    : `the commands are ${names.join(', ')}`;
  return throwConfigError(`unknown command ${JSON.stringify(word)}; ${hint}`);
}
