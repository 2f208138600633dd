import { FEATURES } from '../../raft/membership/cluster-version.ts';
import type { Member } from '../../raft/types.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import type { Raw } from '../msgpack/raw.ts';
import { type Field, findField, scanArray, scanFields } from '../msgpack/scan.ts';
import type { Span } from '../msgpack/span.ts';
import { quote } from '../quote.ts';
import { INT64_MAX, INT64_MIN, isInt64, readInteger } from './int64.ts';
import {
  type Argument,
  type ArgumentTable,
  type ArgumentValues,
  CONDITION,
  type Expectation,
  formatVersionError,
  type Key,
  MEMBER,
  type MemberChange,
  OPERATIONS,
  type OperationSpec,
  type ParsedArguments,
  type TxnStep,
  takesMemberIdOnly,
} from './operations.ts';
import { findQueueConflict, findRepeatConflict } from './queue-conflicts.ts';
import { JOB_STATES, KEEP_DEAD_FIELDS, RATE_LIMIT_FIELDS, REPEAT_FIELDS } from './queue-fields.ts';
import {
  isQueueName,
  JOB_RESULT_FIELDS,
  JOBS_PER_OPERATION_MAX,
  QUEUE_NAME_BYTES_MAX,
  REASON_BYTES_MAX,
  RELEASE_KINDS,
} from './queue-operations.ts';
import { READ_OPTIONS } from './read-options.ts';
import { type ErrorReply, errorReply, TOO_LARGE_ADVICE } from './request.ts';

/** The maximum length of a key in UTF-8 bytes. The minimum is 1. */
export const KEY_BYTES_MAX = 1024;
/** A range bound may be one byte longer than a key, so it can start just after the longest key. */
export const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
/** A lease ID has up to 15 digits. */
const LOCK_PREFIX_BYTES_MAX = KEY_BYTES_MAX - 15;
/** The maximum number of conditions in a txn, and of steps in each branch. */
export const TXN_ITEMS_MAX = 128;
/** The maximum number of changes in one `member.change` request. */
export const CHANGES_MAX = 64;
/** The maximum number of `keys`, and of `prefixes`, in a `changes` request. */
export const FILTER_ITEMS_MAX = 5000;
export const READ_MODES = ['linearizable', 'lease', 'stale'];
/** The maximum number of nodes in the `quorum` argument of a read. */
const QUORUM_MAX = 64;

/** The limits that apply to the arguments of a request. */
type ParseContext = {
  /** False for a log entry, which keeps the meaning that it had when it was accepted. */
  readonly isArriving: boolean;
  readonly valueBytesMax: number;
  /** The enabled cluster version, which determines the features that a request may use. */
  readonly version: number;
};

/** The parser for one type of argument. `expected` completes the sentence "NAME must be …". */
type ArgumentType<Value> = {
  readonly expected: string | ((argument: Argument) => string);
  /** Returns null if the value does not have this type. */
  readonly read: (
    span: Span,
    context: ParseContext,
    name: string,
    argument: Argument,
  ) => Value | null;
};

const UINT: ArgumentType<number> = {
  expected: ({ min, max }) => `an integer from ${min} to ${max}`,
  read(span, context, name, { min = 0, max = Number.MAX_SAFE_INTEGER, earlier }) {
    const value = span.readUint();
    if (value === null || value < min || value > max) return null;
    if (earlier !== undefined && value > earlier.max)
      requireVersion(context, earlier.until, `${name} above ${earlier.max}`);
    return value;
  },
};

export const ARGUMENT_TYPES: {
  readonly [Type in keyof ArgumentValues]: ArgumentType<ArgumentValues[Type]>;
} = {
  key: { expected: 'a string (msgpack str, UTF-8)', read: readKey },
  value: { expected: 'any msgpack value', read: readValue },
  expect: {
    expected: 'one of {value: v}, {rev: n} with n from 1, {absent: true}, {created: n}',
    read: readExpectation,
  },
  leaseOption: {
    expected: 'an integer from 1, or "keep"',
    read(span, context, name) {
      if (span.readName() !== 'keep') return span.readUint() || null;
      requireVersion(context, FEATURES.keepLease, `${name} "keep"`);
      return 'keep';
    },
  },
  bound: stringType(BOUND_BYTES_MAX),
  filter: {
    expected: `a list of at most ${FILTER_ITEMS_MAX} strings of at most ${KEY_BYTES_MAX} bytes`,
    read(span) {
      const items = scanArray(span, FILTER_ITEMS_MAX);
      if (typeof items === 'string') return null;
      const texts = items.map((item) => readShortString(item, KEY_BYTES_MAX));
      return texts.every((text) => text !== null) ? texts : null;
    },
  },
  uint: UINT,
  int64: {
    expected: `an integer from ${INT64_MIN} to ${INT64_MAX}`,
    read(span) {
      const value = readInteger(span);
      return value !== null && isInt64(value) ? value : null;
    },
  },
  boolean: { expected: 'true or false', read: (span) => span.readBoolean() },
  mode: choiceType(READ_MODES),
  quorum: {
    expected: `a list of at most ${QUORUM_MAX} integers, each the quorumId of a node`,
    read: readQuorum,
  },
  member: UINT,
  endpoint: {
    expected: 'an endpoint such as tcp://10.0.0.1:7101',
    read(span, _context, name) {
      const endpoint = span.readString();
      const problem = endpoint === null ? null : validateEndpoint(endpoint);
      return problem === null ? endpoint : throwInvalid(`${name}: ${problem}`);
    },
  },
  node: mapType('a map {id, peer, client, events}', readNode),
  conditions: listType(0, TXN_ITEMS_MAX, (item, context) =>
    parseArguments(context, item, CONDITION),
  ),
  steps: listType(
    0,
    TXN_ITEMS_MAX,
    (item, context) => readListItem(item, context, TXN_OPERATIONS) as TxnStep,
  ),
  changes: listType(1, CHANGES_MAX, readChange),
  queue: {
    expected: `a name of 1 to ${QUEUE_NAME_BYTES_MAX} bytes without control characters`,
    read(span, _context, _name, { removal }) {
      const name = readShortString(span, QUEUE_NAME_BYTES_MAX);
      return isQueueName(name) || name === removal ? name : null;
    },
  },
  values: {
    expected: `a list of 1 to ${JOBS_PER_OPERATION_MAX} values`,
    read: (span, context) => readJobList(span)?.map((item) => readValue(item, context)) ?? null,
  },
  valueSpans: {
    expected: `a list of 1 to ${JOBS_PER_OPERATION_MAX} values`,
    read: (span, context) =>
      readJobList(span)?.map((item) => checkValueSize(item, context)) ?? null,
  },
  ids: {
    expected: `a list of 1 to ${JOBS_PER_OPERATION_MAX} job IDs`,
    read(span, context, name, argument) {
      const ids = readJobList(span)?.map((item) => UINT.read(item, context, name, argument));
      return ids?.every((id) => id !== null) ? ids : null;
    },
  },
  labels: {
    expected: 'a list with a string or nil for each value',
    read(span, context, name) {
      const read = (item: Span) => (item.isNil ? null : (readKey(item, context, name) ?? false));
      const labels = readJobList(span)?.map(read);
      return labels?.every((label) => label !== false) ? labels : null;
    },
  },
  releaseKind: choiceType(RELEASE_KINDS, { interrupted: FEATURES.deliveries }),
  jobState: choiceType(JOB_STATES, { completed: FEATURES.jobHistory }),
  jobResults: listType(0, JOBS_PER_OPERATION_MAX, (item, context) => {
    const { id, value, error } = parseArguments(context, item, JOB_RESULT_FIELDS);
    if (value !== null && error !== null) throwInvalid('set either value or error, not both');
    // Unlike other optional arguments, a result can be nil.
    const nil = value === null && error === null ? findField(item, 'value')?.toRaw() : null;
    return { id, value: nil ?? value, error };
  }),
  reason: stringType(REASON_BYTES_MAX),
  repeat: mapType('a map {cron, timeZone} or {every}', (fields, context) => {
    const parsed = parseArguments(context, fields, REPEAT_FIELDS);
    const conflict = findRepeatConflict(parsed);
    if (conflict !== null) throwInvalid(conflict);
    const { cron, timeZone, every } = parsed;
    return cron ? { cron: cron.text, timeZone: timeZone?.text ?? 'UTC' } : { every: Number(every) };
  }),
  rateLimit: mapType('a map {count, period}', (fields, context) => {
    const { count, period } = parseArguments(context, fields, RATE_LIMIT_FIELDS);
    if ((count === null) !== (period === null))
      throwInvalid('set both count and period, or neither to remove the limit');
    return { count: count ?? 0, period: period ?? 0 };
  }),
  keepDead: mapType('a map {count, age}', (fields, context) =>
    parseArguments(context, fields, KEEP_DEAD_FIELDS),
  ),
};

/** @param since The cluster version that introduced each of the later choices. */
function choiceType<Choice extends string>(
  choices: readonly Choice[],
  since?: Readonly<Partial<Record<NoInfer<Choice>, number>>>,
): ArgumentType<Choice> {
  return {
    expected: `one of ${choices.join(', ')}`,
    read(span, context, name) {
      const choice = span.readName() as Choice;
      if (!choices.includes(choice)) return null;
      if (since?.[choice]) requireVersion(context, since[choice], `${name} "${choice}"`);
      return choice;
    },
  };
}

function stringType(bytesMax: number): ArgumentType<string> {
  const expected = `a string of at most ${bytesMax} bytes`;
  return { expected, read: (span) => readShortString(span, bytesMax) };
}

function mapType<Value>(
  expected: string,
  read: (fields: readonly Field[], context: ParseContext, argument: Argument) => Value,
): ArgumentType<Value> {
  return {
    expected,
    read(span, context, name, argument) {
      const fields = scanFields(span);
      try {
        return typeof fields === 'string' ? null : read(fields, context, argument);
      } catch (error) {
        throw addLocation(name, error);
      }
    },
  };
}

function readShortString(span: Span, bytesMax: number): string | null {
  return span.end - span.contentStart > bytesMax ? null : span.readString();
}

function readJobList(span: Span): readonly Span[] | null {
  const items = scanArray(span, JOBS_PER_OPERATION_MAX);
  return typeof items === 'string' || items.length === 0 ? null : items;
}

function listType<Item>(
  itemsMin: 0 | 1,
  itemsMax: number,
  read: (item: readonly Field[], context: ParseContext) => Item,
): ArgumentType<readonly Item[]> {
  return {
    expected: `a list of ${itemsMin === 0 ? 'at most' : '1 to'} ${itemsMax} maps`,
    read(span, context, name) {
      const items = scanArray(span, itemsMax);
      if (typeof items === 'string' || items.length < itemsMin) return null;
      return items.map((item, i) => {
        const fields = scanFields(item);
        if (typeof fields === 'string') throwInvalid(`${name}[${i}] must be a map: ${fields}`);
        try {
          return read(fields, context);
        } catch (error) {
          throw addLocation(`${name}[${i}]`, error);
        }
      });
    },
  };
}

/** Parses the `quorum` of a read: the `quorumId` of each node that the client queries itself. */
export function readQuorum(span: Span): readonly number[] | null {
  const items = scanArray(span, QUORUM_MAX);
  const numbers = typeof items === 'string' ? [null] : items.map((item) => item.readUint());
  return numbers.every((number) => number !== null) ? numbers : null;
}

function readKey(span: Span, _context: ParseContext, name: string): Key | null {
  const text = span.readString();
  if (text === null) return null;
  const bytes = span.source.subarray(span.contentStart, span.end);
  if (bytes.length > 0 && bytes.length <= KEY_BYTES_MAX) return { text, bytes };
  return throwInvalid(`${name} must have 1 to ${KEY_BYTES_MAX} bytes, not ${bytes.length}`);
}

function readValue(span: Span, context: ParseContext): Raw {
  return checkValueSize(span, context).toRaw();
}

function checkValueSize(span: Span, { valueBytesMax: max }: ParseContext): Span {
  // Measure as a user would: the content of a str or bin, and the encoding of any other value.
  const bytes = span.end - span.contentStart;
  if (bytes <= max) return span;
  return throwInvalid(
    `the value has ${bytes} bytes, but the limit is ${max} (client.valueBytes); ${TOO_LARGE_ADVICE}`,
    'TOO_LARGE',
  );
}

function readExpectation(span: Span, context: ParseContext): Expectation | null {
  const fields = scanFields(span);
  if (typeof fields === 'string' || fields.length !== 1) return null;
  const { name, value } = fields[0] as Field;
  if (name === 'value') return { kind: 'value', value: readValue(value, context) };
  if (name === 'absent' && value.readBoolean() === true) return { kind: 'absent' };
  if (name === 'created')
    requireVersion(context, FEATURES.createdCondition, 'the condition created');
  else if (name !== 'rev') return null;
  const rev = value.readUint();
  return rev ? { kind: name, rev } : null;
}

/** Parses a node and its endpoints, each of which other nodes must be able to dial. */
function readNode(fields: readonly Field[], context: ParseContext, argument: Argument): Member {
  const table = argument.fields as (typeof OPERATIONS)['member.add']['args']['node']['fields'];
  const { http: _, version, ...node } = parseArguments(context, fields, table);
  if (new Set([node.peer, node.client, node.events]).size < 3)
    throwInvalid('peer, client and events must be three different endpoints');
  return version ? { ...node, version } : node;
}

/** The operations allowed in a `txn` branch or in `member.change`, by the `op` of the list item. */
export type OperationLookup = ReadonlyMap<string, OperationSpec & { readonly op: string }>;
const ALL_OPERATIONS = Object.entries<OperationSpec>(OPERATIONS).map(([op, definition]) => ({
  op,
  ...definition,
}));

export const TXN_OPERATIONS: OperationLookup = new Map(
  ALL_OPERATIONS.filter(({ isStep }) => isStep).map((operation) => {
    const stepArguments = Object.entries(operation.args).filter(
      ([name, { notInStep }]) => !Object.hasOwn(READ_OPTIONS, name) && !notInStep,
    );
    const args = Object.fromEntries(stepArguments.map(([name, arg]) => [name, arg.inStep ?? arg]));
    return [operation.op, { ...operation, args }];
  }),
);

/** In `member.change`, `id` names the member, because a list item has no request ID. */
export const CHANGE_OPERATIONS: OperationLookup = new Map(
  ALL_OPERATIONS.filter(({ kind, args }) => kind === 'change' && !args['changes']).map(
    (operation) => {
      const args = takesMemberIdOnly(operation.op) ? { id: MEMBER } : operation.args;
      return [operation.op.replace('member.', ''), { ...operation, args }];
    },
  ),
);

/** Parses a list item whose `op` is in `allowed` and whose other fields are the arguments. */
function readListItem(
  item: readonly Field[],
  context: ParseContext,
  allowed: OperationLookup,
): object {
  const name = findField(item, 'op')?.readName() ?? null;
  const definition = allowed.get(name ?? '');
  if (definition === undefined) {
    const found = name === null ? '' : `, not ${quote(name)}`;
    return throwInvalid(`op must be one of ${[...allowed.keys()].join(', ')}${found}`);
  }
  requireVersion(context, definition.stepSince ?? definition.since, `op ${name}`);
  const args = item.filter((field) => field.name !== 'op');
  return parseArguments(context, args, definition.args, definition.op);
}

function readChange(item: readonly Field[], context: ParseContext): MemberChange {
  const { id, ...change } = readListItem(item, context, CHANGE_OPERATIONS) as {
    readonly id?: number;
  };
  return (id === undefined ? change : { ...change, node: id }) as MemberChange;
}

/**
 * Throws an ErrorReply. It is not wrapped in an Error, because creating one takes ten times as long
 * as parsing a request.
 */
export function throwInvalid(message: string, code: ErrorReply['code'] = 'BAD_REQUEST'): never {
  throw errorReply(code, message);
}

/**
 * Prefixes a caught ErrorReply with a location, such as `then[2]`. Locations are added while the
 * stack unwinds, so that a valid request builds none. Any other exception is thrown again.
 */
export function addLocation(location: string, error: unknown): ErrorReply {
  if (error instanceof Error) throw error;
  const reply = error as ErrorReply;
  return { ...reply, message: `${location}: ${reply.message}` };
}

/**
 * Rejects a feature that the cluster version does not enable yet. Nodes that run an older release
 * could not apply it, so replicas would diverge.
 */
export function requireVersion(
  context: Pick<ParseContext, 'version'>,
  version: number,
  feature: string,
): void {
  if (version <= context.version) return;
  const message = formatVersionError(feature, version, context.version);
  throw { ...errorReply('BAD_REQUEST', message), requiresVersion: version };
}

/**
 * Parses the arguments that `table` lists, and adds `op` to the result if it is given.
 * @throws {ErrorReply} if an argument is missing, unknown or invalid.
 */
export function parseArguments<Table extends ArgumentTable>(
  context: ParseContext,
  input: readonly Field[],
  table: Table,
  op?: string,
): ParsedArguments<Table> {
  const definitions = COMPILED_TABLES.getOrInsertComputed(table, compileTable);
  const parsed: Record<string, unknown> = {};
  if (op !== undefined) parsed['op'] = op;
  let knownCount = 0;
  try {
    for (const definition of definitions) {
      const span = findField(input, definition.name);
      if (span) knownCount += 1;
      parsed[definition.name] = parseArgument(context, definition, span);
    }
  } finally {
    // An unknown name replaces any other error, because a misspelled argument is also missing.
    if (knownCount < input.length) rejectUnknownArguments(input, table, context.version);
  }
  const conflict = op === undefined ? null : findConflict(op, parsed, context.version);
  return conflict === null ? (parsed as ParsedArguments<Table>) : throwInvalid(conflict);
}

/** Returns the error message for arguments that are each valid, but not in this combination. */
function findConflict(
  op: string,
  parsed: Readonly<Record<string, unknown>>,
  version: number,
): string | null {
  if (parsed['ttl'] && parsed['lease'])
    return 'a key has either a ttl or a lease; omit one of the two';
  if (op === 'session.open' && (parsed['offer'] === null) !== (parsed['offeredAt'] === null))
    return 'offer and offeredAt come from one status reply; give both or neither';
  if (op === 'channel.send' && (parsed['sender'] === null) !== (parsed['number'] === null))
    return 'sender and number identify a message together; give both or neither';
  if (op === 'lock.join' && (parsed['prefix'] as Key).bytes.length > LOCK_PREFIX_BYTES_MAX)
    return `prefix must have at most ${LOCK_PREFIX_BYTES_MAX} bytes, because the key also has a lease ID; use a shorter name`;
  if (op === 'queue.jobs' && parsed['reverse'] && parsed['state'] !== 'dead')
    requireVersion({ version }, FEATURES.jobHistory, 'reverse for a state other than dead');
  if (op === 'queue.jobs' && parsed['group'] && parsed['state'])
    requireVersion({ version }, FEATURES.groupIndex, 'state with group');
  if (op !== 'delete.range') return findQueueConflict(op, parsed, version);
  if (parsed['all']) return null;
  const { from, to, prefix } = parsed;
  // An unset variable in a script must not delete the whole database.
  if (prefix === '') return 'an empty prefix matches every key; set all: true if that is intended';
  if (from || to || prefix) return null;
  return 'the range has no bounds; give from, to or prefix, or set all: true to delete every key';
}

/** The hint omits the arguments that the cluster version would reject too. */
function rejectUnknownArguments(
  input: readonly Field[],
  table: ArgumentTable,
  version: number,
): void {
  const unknown = input.find(({ name, value }) => !Object.hasOwn(table, name) && !value.isNil);
  const names = Object.keys(table).filter((name) => (table[name]?.since ?? 0) <= version);
  const hint =
    names.length === 0
      ? 'this operation takes no arguments'
      : `valid arguments are ${names.join(', ')}`;
  if (unknown) throwInvalid(`unknown argument ${quote(unknown.name)}; ${hint}`);
}

/** Treats nil as an omitted optional argument, because many encoders write it that way. */
function parseArgument(
  context: ParseContext,
  definition: CompiledArgument,
  span: Span | undefined,
): unknown {
  const { name, argument, isOptional, defaultValue, since, typeError } = definition;
  if (span === undefined)
    return isOptional ? defaultValue : throwInvalid(`argument ${name} is missing; ${typeError}`);
  if (isOptional && span.isNil) {
    if (!context.isArriving || !argument.isSelector) return defaultValue;
    return throwInvalid(
      `${name} is nil, which would widen the request; omit it if that is intended`,
    );
  }
  if (since !== undefined) requireVersion(context, since, `argument ${name}`);
  return definition.read(span, context, name, argument) ?? throwInvalid(typeError);
}

/**
 * Combines an argument's definition with the parser for its type. Every returned object has the
 * same properties, which lets V8 optimize access to them.
 */
function compileArgument([name, argument]: readonly [string, Argument]) {
  const { optional: isOptional = false, defaultValue = null, since, type } = argument;
  const { expected, read } = ARGUMENT_TYPES[type];
  const typeError = `${name} must be ${typeof expected === 'string' ? expected : expected(argument)}`;
  return { name, argument, isOptional, defaultValue, since, typeError, read };
}

type CompiledArgument = ReturnType<typeof compileArgument>;

const COMPILED_TABLES = new WeakMap<ArgumentTable, readonly CompiledArgument[]>();

function compileTable(table: ArgumentTable): readonly CompiledArgument[] {
  return Object.entries(table).map(compileArgument);
}
