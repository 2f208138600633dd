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

/** The options of one command, besides those that every command with a configuration has. */
export type OptionTable = Readonly<Record<string, OptionSpec>>;

/**
 * A switch takes no `value`. What may stand alone has the last text for its value then, and takes another only as
 * --name=VALUE. Of others the last says what they must be.
 */
export type OptionSpec = readonly [
  value: string | null,
  description: string,
  extra?: string | ValueType,
];

/** What was given of them: a switch is true, the others are text or what their kind makes of it. */
export type OptionValues<Table> = {
  readonly [Name in keyof Table]?: Table[Name] extends readonly [null, ...unknown[]]
    ? true
    : Table[Name] extends readonly [string, string, ValueType<infer Value>]
      ? Value
      : string;
};

/** @throws {ConfigError} with all that are not what they must be. */
export function parseOptionValues<Table extends OptionTable>(
  options: Readonly<Record<string, string>>,
  table: Table,
): OptionValues<Table> {
  const problems: string[] = [];
  const values = Object.entries(table).flatMap(([name, [value, , kind]]) => {
    const text = options[name];
    if (text === undefined) return [];
    if (typeof kind !== 'object') return [[name, value === null || text]];
    const parsed = kind.parse(text);
    if (kind.validate(parsed).length > 0) {
      problems.push(`--${name} ${text}: allowed is ${kind.expected}`);
    }
    return [[name, parsed]];
  });
  if (problems.length > 0) throwConfigError(...problems);
  return Object.fromEntries(values);
}

export const CONFIG_OPTIONS: OptionTable = {
  config: ['FILE', 'a JSON file with any part of the configuration'],
  data: ['DIR', 'directory of all data; node N keeps its files in DIR/N'],
  nodes: ['K', 'only the first K nodes of the configuration, as a cluster of K'],
  runtime: ['NAME', 'async (one thread) or threaded (Raft in one, the rest in another)'],
  log: ['LEVEL', 'what is logged: debug, info, warn or error'],
};

export const KEYS = [
  'FILE',
  'the key to come in with, NAME.key_secret (RAFTMQ_KEYS, or that of access.keys)',
] as const;
export const CONNECTION_OPTIONS = {
  endpoints: [
    'LIST',
    'where to connect, as tcp://HOST:PORT,… (RAFTMQ_ENDPOINTS, or the nodes of the configuration)',
  ],
  keys: KEYS,
  plain: [null, 'while the cluster moves to keys: also ask nodes that take none yet, in the clear'],
} as const;
export const TIMEOUT = ['MS', 'how long a command may take (5000)'] as const;
export const RECORD = [
  'BYTES',
  'keep the newest turns on disk, for raftmq replay (64 MiB of them)',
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

/** Of entries, turns, terms and the like. */
const POSITIVE_INTEGER = integer(1, Number.MAX_SAFE_INTEGER);
export const TTL = ['MS', 'let the key end after so long (it stays)', POSITIVE_INTEGER] as const;

export const REPLAY = {
  at: ['MS', 'show the turn at MS since the recording began, or at a time of the log'],
  turn: ['N', 'show turn N: inputs, decisions, state, and why', POSITIVE_INTEGER],
  from: ['N', 'tell all turns from N on, a line each thing', POSITIVE_INTEGER],
  to: ['N', 'tell all turns up to N', POSITIVE_INTEGER],
  find: ['TEXT', 'tell what says TEXT, such as alarm, candidate or term=7'],
  json: jsonOption('each turn, or the summary,'),
} as const satisfies OptionTable;

export const LOG = {
  batches: [null, 'a line each batch: what one sync made durable'],
  entries: [null, 'a line each entry, and what it asks for'],
  from: ['INDEX', 'entries from this one on', POSITIVE_INTEGER],
  to: ['INDEX', 'entries up to this one', POSITIVE_INTEGER],
  term: ['T', 'only entries of this term', POSITIVE_INTEGER],
  limit: ['N', 'at most so many lines of entries or batches', POSITIVE_INTEGER],
  json: jsonOption('the summary, and each line,'),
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
  curve: [null, 'compare a cluster with CURVE encryption to one without'],
  rounds: ['N', 'pairs of samples per level in a comparison (default: 5)', integer(1, 999)],
  data: ['DIR', 'where to create the temporary work directory (default: .)'],
  json: jsonOption('each result'),
} as const satisfies OptionTable;

export const SEED_MAX = 2 ** 32 - 1;

export const SIMULATE = {
  seed: ['N', 'the first seed (1); alone: just this run', integer(0, SEED_MAX)],
  seeds: ['N', 'how many seeds', integer(1, SEED_MAX)],
  seconds: ['S', 'for how long (20, unless seeds are given)', integer(1, 86_400)],
  nodes: ['K', 'servers of each cluster (as the seed has it)', integer(1, 9)],
  faults: ['LIST', 'only these classes of faults; none for none (as the seed)'],
  keep: [
    'LIST',
    'only these actions of the script, by place; none for none',
    matching('none, or places such as 0,3,4', /^(?:none|\d+(?:,\d+)*)$/),
  ],
  trouble: [
    'MS',
    'how long there is trouble, in simulated time (as the seed)',
    integer(1, 3_600_000),
  ],
  connections: ['N', 'connections of clients (as the seed)', integer(1, 9)],
  calm: ['X', 'clients pause so many times as long (1)', integer(1, 10_000)],
  twice: [null, 'play every seed twice: both runs must be the same'],
  watch: [
    'HOW',
    'show one run as a transcript, story, diagram or svg',
    choice(['diagram', 'svg', 'transcript', 'story']),
  ],
  from: ['MS', 'where the diagram begins (shortly before the end)', integer(0, 1e9)],
  to: ['MS', 'where it ends (at the end)', integer(0, 1e9)],
  json: jsonOption('the outcome'),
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
  return takesValue(command) || ['get', 'range', 'changes'].includes(command.op);
}

/** Those of a command for a running cluster. */
export function requestOptionsFor(command: LineCommand): OptionTable {
  const { name, op } = command;
  return {
    ...REQUEST_OPTIONS,
    ...(findOperation(op)?.kind === 'read' && {
      stale: [null, 'what the node has, without a majority too; it may be old'],
    }),
    ...(name === 'get' && {
      bytes: [null, 'print text and bytes as they are, without a line end'],
    }),
    ...(takesValue(command) && {
      bytes: [null, 'with - as VALUE: store the very bytes of standard input'],
    }),
    ...(hasValues(command) && { typed: TYPED }),
    ...(name === 'put' && { ttl: TTL }),
  };
}
