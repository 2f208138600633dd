import { integer } from '../../../config/values.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import {
  type CommandSyntax,
  LINE_COMMANDS,
  type LineCommand,
  takesValue,
  usage,
} from '../request-parser.ts';
import { SHELL_COMMANDS } from '../shell/syntax.ts';
import { formatTable } from '../terminal.ts';
import {
  CONNECTION_OPTIONS,
  jsonOption,
  POSITIVE_INTEGER,
  SUBSCRIBER_OPTIONS,
  TEXT,
  TIMEOUT,
} from './common.ts';
import type { Syntax } from './types.ts';

const TYPED = [
  null,
  'read and print values as typed JSON, which represents any value exactly',
] as const;

const REQUEST_OPTIONS = {
  ...CONNECTION_OPTIONS,
  json: jsonOption('the reply'),
  timeout: TIMEOUT,
};

const COUNTER_TTL = [
  'MS',
  'if this creates the key, expire it after this many milliseconds (default: never)',
  POSITIVE_INTEGER,
] as const;
const TTL = [
  'MS',
  'expire the key after this many milliseconds (default: never)',
  POSITIVE_INTEGER,
] as const;

const STALE = [
  null,
  "read the node's local state, even without a quorum; the result may be out of date",
] as const;

const TYPED_MANUAL = `
With --typed, a value is JSON with tags for the types that JSON lacks, so it can be copied exactly:

  raftmq get a --typed | raftmq put b - --typed

  {"$bytes": "AQI="}    {"$timestamp": "2030-01-31T12:00:00.123456789Z"}    {"$map": [[1, "one"]]}
  {"$float64": "NaN"}   {"$uint64": "18446744073709551615"}                 {"$ext": [5, "AQI="]}

VALUE and EXPECT can then be - (standard input) or @FILE. docs/commands.md lists all tags.
`;

const CLIENT_NOTES = `
Lines are pipelined. Those for the same key or queue take effect in order, and others may be reordered. A failed
line does not stop later ones, but makes the exit code 1. The input is UTF-8, or UTF-16 with a byte order mark.`;
const SHELL_NOTES = `
The shell releases its locks when it exits, and they expire within 10 seconds of a SIGKILL. If a lock cannot be
acquired or may be lost, the shell discards the lines that are waiting to run.`;

function formatLineCommands(notes: string, commands: readonly CommandSyntax[]): string {
  const rows = commands.map((command) => [`  ${usage(command)}`, command.help]);
  const heading = '\nInput lines (# starts a comment; quote a key that contains whitespace):';
  return [notes, heading, ...formatTable(rows)].join('\n');
}

export const CLIENT = {
  summary: 'run commands from standard input, one per line',
  options: { ...REQUEST_OPTIONS, json: jsonOption('each reply'), typed: TYPED },
  manual: formatLineCommands(CLIENT_NOTES, LINE_COMMANDS),
} as const satisfies Syntax;

export const SHELL = {
  summary: 'open an interactive shell with completion and history',
  options: {
    ...SUBSCRIBER_OPTIONS,
    timeout: TIMEOUT,
    typed: TYPED,
    history: ['FILE', 'the history file, or none to disable history (default: ~/.raftmq_history)'],
  },
  manual: formatLineCommands(SHELL_NOTES, SHELL_COMMANDS),
} as const satisfies Syntax;

export const EVENTS = {
  arguments: '[TOPIC...]',
  summary: 'stream leader, membership and key events, or only the topics that start with TOPIC',
  options: {
    ...SUBSCRIBER_OPTIONS,
    endpoints: [
      'LIST',
      'the events ports to connect to: tcp://HOST:PORT,… (default: those of the configured nodes)',
    ],
    'event-endpoints': ['LIST', 'the same as --endpoints, which it overrides'],
    json: jsonOption('each event'),
  },
  manual: `
The command prints each event once for the whole cluster. With TOPIC or --json, it prints those of every node.`,
} as const satisfies Syntax;

export const WATCH = {
  arguments: '[PREFIX]',
  summary: 'stream every change to the keys with this prefix, exactly once and in order',
  options: {
    ...SUBSCRIBER_OPTIONS,
    since: [
      'REV',
      'start after this revision; 0 starts with the first change (default: now)',
      integer(0, Number.MAX_SAFE_INTEGER),
    ],
    reread: [
      null,
      'if the next revision has been compacted, print all keys and resume (default: exit with an error)',
    ],
    json: jsonOption('each change'),
    typed: TYPED,
  },
} as const satisfies Syntax;

export const RAW_REQUEST = {
  summary: 'send any protocol request as JSON',
  options: { ...REQUEST_OPTIONS, typed: TYPED },
} as const satisfies Syntax;

/** The options that a one-line command may have, apart from those of `flagArguments`. */
export type RequestOptions = typeof RAW_REQUEST.options & {
  readonly stale: typeof STALE;
  readonly bytes: readonly [null, string];
  readonly text: typeof TEXT;
  readonly ttl: typeof TTL;
};

/** Returns whether a command reads or prints the values of keys. */
function hasValues(command: LineCommand): boolean {
  if (command.name === 'count' || command.name === 'ttl') return false;
  return takesValue(command) || ['get', 'range', 'changes'].includes(command.op);
}

/** Returns the syntax of a one-line command such as `get` or `put`. */
export function describeRequest(command: LineCommand): Syntax {
  const { name, op } = command;
  const words = command.parameters.map((it) => (it.optional ? `[${it.name}]` : `<${it.name}>`));
  return {
    summary: command.help,
    arguments: words.join(' '),
    options: {
      ...REQUEST_OPTIONS,
      ...(findOperation(op, true)?.kind === 'read' && { stale: STALE }),
      ...(name === 'get' && {
        bytes: [null, 'print a string or binary value verbatim, without a trailing newline'],
      }),
      ...(takesValue(command) && {
        bytes: [null, 'with - as VALUE, store standard input as raw bytes'],
        text: TEXT,
      }),
      ...(hasValues(command) && { typed: TYPED }),
      ...((name === 'put' || name === 'cas') && { ttl: TTL }),
      ...(name === 'increment' && { ttl: COUNTER_TTL }),
      ...Object.fromEntries(
        flagsOf(command).map(([flag, [, help]]) => [flag, [null, help] as const]),
      ),
    },
    exclusive: [['typed', 'bytes', 'text']],
    ...(hasValues(command) && { manual: TYPED_MANUAL }),
  };
}

/** A command-line switch that sets a boolean argument of the request. */
type Flag = readonly [argument: string, help: string];
type Flags = Readonly<Record<string, Flag>>;

const LISTING_FLAGS: Flags = {
  reverse: ['reverse', 'list the keys in descending order'],
  'keys-only': ['keysOnly', 'list the keys without their values'],
};
const DELETE_FLAGS: Flags = {
  all: ['all', 'allow an empty P, FROM or TO, which leaves the deletion without that limit'],
  'no-atomic': ['inParts', 'delete any number of keys, in parts'],
};

const FLAGS_BY_COMMAND: Readonly<Record<string, Flags>> = {
  range: { ...LISTING_FLAGS, count: ['countOnly', 'print only the number of keys'] },
  prefix: LISTING_FLAGS,
  'delete-prefix': DELETE_FLAGS,
  'delete-range': DELETE_FLAGS,
  changes: {
    'with-leases': ['withLeases', 'show the lease of each key that was written with one'],
  },
};

function flagsOf({ name }: LineCommand): readonly (readonly [name: string, flag: Flag])[] {
  return Object.entries(FLAGS_BY_COMMAND[name] ?? {});
}

/** Returns the arguments for the given flags. */
export function flagArguments(
  command: LineCommand,
  options: Readonly<Record<string, unknown>>,
): Record<string, true> {
  const given = flagsOf(command).filter(([name]) => options[name] !== undefined);
  return Object.fromEntries(given.map(([, [argument]]) => [argument, true]));
}
