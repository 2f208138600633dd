import { VALUE_BYTES_MAX } from '../../config/schema.ts';
import {
  choice,
  decimal,
  integer,
  integerList,
  matching,
  type ValueType,
} from '../../config/values.ts';
import { findOperation } from '../protocol/client/operations.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { type LineCommand, takesValue } from './request-parser.ts';
import { formatListing } from './terminal.ts';

/** The options of one command, by name. `CONFIG_OPTIONS` has those that commands share. */
export type OptionTable = Readonly<Record<string, OptionSpec>>;

/**
 * Describes one option. `value` is the placeholder shown in the help, or null for a boolean flag.
 * If `extra` is a ValueType, that type parses and validates the value. If `extra` is a string, it
 * is the value of a bare `--name`, and any other value must be written as `--name=VALUE`.
 */
export type OptionSpec = readonly [
  value: string | null,
  description: string,
  extra?: string | ValueType,
];

/**
 * The parsed options: true for a flag, the parsed value for a typed option, and otherwise a string.
 */
export type OptionValues<Table> = {
  readonly [Name in keyof Table]?: Table[Name] extends readonly [null, ...unknown[]]
    ? true
    : Table[Name] extends readonly [string, string, ValueType<infer Value>]
      ? Value
      : string;
};

/**
 * Parses and validates the options in `table`.
 *
 * @throws {ConfigError} listing every invalid value.
 */
export function parseOptionValues<Table extends OptionTable>(
  options: Readonly<Record<string, string>>,
  table: Table,
): OptionValues<Table> {
  const problems: string[] = [];
  const values = Object.entries(table).flatMap(([name, [value, , valueType]]) => {
    const text = options[name];
    if (text === undefined) return [];
    if (typeof valueType !== 'object') return [[name, value === null || text]];
    const parsed = valueType.parse(text);
    if (valueType.validate(parsed).length > 0) {
      const unit = value === 'MS' && !valueType.expected.includes('(') ? ' (ms)' : '';
      problems.push(`--${name} ${text}: expected ${valueType.expected}${unit}`);
    }
    return [[name, parsed]];
  });
  if (problems.length > 0) throwConfigError(...problems);
  return Object.fromEntries(values);
}

export const CONFIG_OPTIONS: OptionTable = {
  config: ['FILE', 'a JSON file with any subset of the settings'],
  data: ['DIR', 'the data directory; node N stores its files in DIR/N'],
  nodes: ['K', 'use only the first K configured nodes, as a cluster of K'],
  runtime: [
    'NAME',
    'async (one thread) or threaded (Raft and request handling in separate threads)',
  ],
  log: ['LEVEL', 'the log level: debug, info, warn or error'],
};

/** The settings that the help of a client command shows. It uses them only to find the nodes. */
export const CLIENT_CONFIG_OPTIONS: OptionTable = {
  data: ['DIR', 'connect to the nodes that run in this data directory, with their key'],
  config: ['FILE', 'a JSON file with any subset of the settings'],
};

export const KEYS = [
  'FILE',
  'the key file to authenticate with (default: RAFTMQ_KEYS, the secret in RAFTMQ_SECRET, or the cluster key in access.keys)',
] as const;
export const CONNECTION_OPTIONS = {
  endpoints: [
    'LIST',
    'the nodes to connect to: tcp://HOST:PORT,… (default: RAFTMQ_ENDPOINTS, or the configured nodes)',
  ],
  keys: KEYS,
} as const;
/** The options of a command that also receives events. */
export const SUBSCRIBER_OPTIONS = {
  ...CONNECTION_OPTIONS,
  'event-endpoints': [
    'LIST',
    'the events ports of all nodes, if this host cannot reach the advertised ones: tcp://HOST:PORT,…',
  ],
} as const;
export const TIMEOUT = ['MS', 'the request timeout (default: 5000)'] as const;
export const RECORD = [
  'BYTES',
  'record recent Raft turns on disk for raftmq replay (default size: 64 MiB)',
  String(64 << 20),
] as const;

export function jsonOption(subject: string) {
  return [null, `print ${subject} as a line of JSON`] as const;
}

export const TYPED = [
  null,
  'read and print values as typed JSON, which represents any value exactly',
] as const;

export const REQUEST_OPTIONS = {
  ...CONNECTION_OPTIONS,
  json: jsonOption('the reply'),
  timeout: TIMEOUT,
};

/** An index, turn, term, count or duration. */
const POSITIVE_INTEGER = integer(1, Number.MAX_SAFE_INTEGER);
const COUNTER_TTL = [
  'MS',
  'if this creates the key, expire it after this many milliseconds (default: never)',
  POSITIVE_INTEGER,
] as const;
export const TTL = [
  'MS',
  'expire the key after this many milliseconds (default: never)',
  POSITIVE_INTEGER,
] as const;

export const REPLAY = {
  at: [
    'MS',
    'show the turn at MS after the start of the recording, or at a timestamp from the log',
  ],
  turn: ['N', 'show turn N with its inputs, outputs, state and reasons', POSITIVE_INTEGER],
  from: ['N', 'list the turns starting at turn N', POSITIVE_INTEGER],
  to: ['N', 'list the turns up to turn N', POSITIVE_INTEGER],
  find: ['TEXT', 'list the lines that contain TEXT, such as alarm, candidate or term=7'],
  json: jsonOption('the summary or each turn'),
} as const satisfies OptionTable;

export const LOG = {
  batches: [null, 'list the batches; each batch is what one fsync made durable'],
  entries: [null, 'list the entries and their commands'],
  from: ['INDEX', 'list the entries starting at this index', POSITIVE_INTEGER],
  to: ['INDEX', 'list the entries up to this index', POSITIVE_INTEGER],
  term: ['T', 'list only the entries of this term', POSITIVE_INTEGER],
  limit: ['N', 'list at most N entries or batches', POSITIVE_INTEGER],
  json: jsonOption('the summary and each entry or batch'),
} as const satisfies OptionTable;

export const BENCH = {
  op: ['OP', 'put, get, or mixed for half of each (default: put)', choice(['put', 'get', 'mixed'])],
  outstanding: [
    'LIST',
    'concurrency levels: numbers of requests in flight (default: 1,64,256,1000)',
    integerList('up to 20 integers from 1 to 10000, such as 1,64', [1, 20], integer(1, 10_000)),
  ],
  seconds: ['S', 'seconds to measure each level, after a warm-up (default: 5)', decimal(0.1, 3600)],
  size: ['BYTES', 'value size (default: 100)', integer(1, VALUE_BYTES_MAX)],
  keys: [
    'COUNT',
    'number of keys; give two, such as 10000,1000000, to compare them (default: 100000)',
    integerList(
      'an integer from 1 to 10000000, or two to compare: 10000,1000000',
      [1, 2],
      integer(1, 10_000_000),
    ),
  ],
  nodes: ['K', 'number of nodes (default: 3)', integer(1, 15)],
  runtime: [
    'NAME',
    'async or threaded; async,threaded compares them (default: the runtime setting)',
    matching(
      'async, threaded, or both: async,threaded',
      /^(?:async|threaded|async,threaded|threaded,async)$/,
    ),
  ],
  library: [null, 'send the load through the client library (default: raw protocol)'],
  open: [null, 'run the nodes without authentication and encryption (default: with a new secret)'],
  curve: [null, 'compare a cluster with a secret to an open one'],
  rounds: ['N', 'pairs of samples per level in a comparison (default: 5)', integer(1, 999)],
  data: ['DIR', 'where to create the temporary work directory (default: .)'],
  json: jsonOption('each result'),
} as const satisfies OptionTable;

export function formatOptions(commandOptions: OptionTable, common: OptionTable): string {
  const entries = Object.entries({ ...commandOptions, ...common, ...commandOptions });
  const rows = entries.map(([name, [value, description, extra]]) => {
    const placeholder = typeof extra !== 'string' ? ` ${value ?? ''}` : `[=${value}]`;
    return [`--${name}${placeholder}`, description];
  });
  return formatListing(rows);
}

/** Returns whether a command reads or prints the values of keys. */
export function hasValues(command: LineCommand): boolean {
  if (command.name === 'count' || command.name === 'ttl') return false;
  return takesValue(command) || ['get', 'range', 'changes'].includes(command.op);
}

/** Returns the options of a one-line command such as `get` or `put`. */
export function requestOptionsFor(command: LineCommand): OptionTable {
  const { name, op } = command;
  return {
    ...REQUEST_OPTIONS,
    ...(findOperation(op, true)?.kind === 'read' && {
      stale: [
        null,
        "read the node's local state, even without a quorum; the result may be out of date",
      ],
    }),
    ...(name === 'get' && {
      bytes: [null, 'print a string or binary value verbatim, without a trailing newline'],
    }),
    ...(takesValue(command) && {
      bytes: [null, 'with - as VALUE, store standard input as raw bytes'],
    }),
    ...(hasValues(command) && { typed: TYPED }),
    ...((name === 'put' || name === 'cas') && { ttl: TTL }),
    ...(name === 'increment' && { ttl: COUNTER_TTL }),
    ...flagOptions(command),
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
  all: ['all', 'allow an empty P or TO, which deletes every key, or every key from FROM on'],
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

/** Returns a command's flags as rows of an option table. */
function flagOptions(command: LineCommand): Record<string, readonly [null, string]> {
  return Object.fromEntries(flagsOf(command).map(([name, [, help]]) => [name, [null, help]]));
}

/** Returns the arguments for the given flags. The others are omitted, since old nodes reject them. */
export function flagArguments(
  command: LineCommand,
  options: Readonly<Record<string, string>>,
): Record<string, true> {
  const given = flagsOf(command).filter(([name]) => options[name] !== undefined);
  return Object.fromEntries(given.map(([, [argument]]) => [argument, true]));
}
