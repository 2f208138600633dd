/**
 * Validates the arguments of the client's methods before anything is sent. A node checks a request
 * too, but to a node, an argument that is undefined by mistake looks like an omitted one. The
 * table of operations drives both checks.
 */

import {
  BOUND_BYTES_MAX,
  CHANGE_OPERATIONS,
  CHANGES_MAX,
  KEY_BYTES_MAX,
  type OperationLookup,
  READ_MODES,
  TXN_ITEMS_MAX,
  TXN_OPERATIONS,
} from '../../protocol/client/arguments.ts';
import { isInt64 } from '../../protocol/client/int64.ts';
import {
  type Argument,
  type ArgumentTable,
  CONDITION,
  OPERATIONS,
  type OperationName,
  type OperationSpec,
  takesMemberIdOnly,
} from '../../protocol/client/operations.ts';
import { JOB_OPTIONS, JOB_STATES, QUEUE_SETTINGS } from '../../protocol/client/queue-fields.ts';
import {
  isQueueName,
  JOB_RESULT_FIELDS,
  JOBS_PER_OPERATION_MAX,
  QUEUE_NAME_BYTES_MAX,
  REASON_BYTES_MAX,
  RELEASE_KINDS,
} from '../../protocol/client/queue-operations.ts';
import { packNamed } from '../../protocol/msgpack/encode.ts';
import { appendFast } from '../../protocol/msgpack/fast-write.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { describeValue } from '../../util/describe-value.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { findUnknownOptions, isAbortSignal, isOptionsObject } from '../common/options.ts';
import {
  type Arguments,
  clientError,
  describeEncodingError,
  invalidValue,
  NO_OPTIONS,
} from '../common/request.ts';
import {
  findHint,
  findJobProblem,
  findRepeatProblem,
  type Hints,
  JOB_HINTS,
} from './job-options.ts';

/** A description of what is wrong, or null if nothing is. */
type Problem = string | null;

type Rule = {
  /** Completes the sentence "NAME must be …". */
  readonly expected: string | ((argument: Argument) => string);
  readonly accepts: (value: unknown, argument: Argument) => boolean;
  /** Checks the contents of an accepted value. */
  readonly inspect?: (name: string, value: never, argument: Argument) => Problem;
};

const INTEGER: Rule = {
  expected: ({ min, max }) => `an integer from ${min} to ${max}`,
  accepts: (value, { min, max }) => isInteger(value, min, max),
};

/** A TTL that is computed from a date or has jitter often has a fraction. `roundUpTtl` removes it. */
const TTL: Rule = {
  expected: ({ min, max }) => `a number from ${min} to ${max}`,
  accepts: (ttlMs, { min, max }) => isInteger(roundUpTtl(ttlMs), min, max),
};

/** Rounds up, because nothing may expire early. */
export function roundUpTtl(ttlMs: unknown): unknown {
  return typeof ttlMs === 'number' ? Math.ceil(ttlMs) : ttlMs;
}

const RULES: { readonly [Type in Argument['type']]: Rule } = {
  key: {
    expected: `a string of 1 to ${KEY_BYTES_MAX} bytes`,
    accepts: (key) => key !== '' && isString(key, KEY_BYTES_MAX),
  },
  bound: stringRule(BOUND_BYTES_MAX),
  value: { expected: 'data that can be stored, such as null', accepts: isStorable },
  expect: {
    expected:
      'one of { value }, { rev } or { created } with a revision from 1, or { absent: true }',
    accepts: isExpectation,
  },
  leaseOption: {
    expected: "a lease ID, such as lease.id, or 'keep'",
    accepts: (lease) => lease === 'keep' || isInteger(lease, 1),
  },
  uint: INTEGER,
  member: INTEGER,
  int64: {
    expected: 'a signed 64-bit integer',
    accepts: (by) => (typeof by === 'bigint' ? isInt64(by) : Number.isSafeInteger(by)),
  },
  boolean: { expected: 'true or false', accepts: (flag) => typeof flag === 'boolean' },
  mode: choiceRule(READ_MODES),
  filter: { expected: 'an array of strings', accepts: Array.isArray },
  quorum: { expected: 'an array of quorum IDs', accepts: Array.isArray },
  endpoint: {
    expected: 'an endpoint such as tcp://10.0.0.1:7101',
    accepts: (endpoint) => typeof endpoint === 'string' && validateEndpoint(endpoint) === null,
  },
  node: objectRule('an object { id, peer, client, events }'),
  repeat: {
    expected: 'an object { cron, timeZone } or { everyMs }',
    accepts: isOptionsObject,
    inspect: (name, repeat: Arguments) => locate(name, findRepeatProblem(repeat)),
  },
  rateLimit: objectRule('an object { count, periodMs }'),
  keepDead: objectRule('an object { count, ageMs }'),
  conditions: listRule(0, TXN_ITEMS_MAX, (item) => findFieldProblem(item, CONDITION)),
  steps: listRule(0, TXN_ITEMS_MAX, (step) => findItemProblem(step, TXN_OPERATIONS)),
  changes: listRule(1, CHANGES_MAX, (change) => findItemProblem(change, CHANGE_OPERATIONS)),
  queue: {
    expected: `a string of 1 to ${QUEUE_NAME_BYTES_MAX} bytes without control characters`,
    accepts: (name, { removal }) =>
      name === '' ? removal === '' : isQueueName(name) && name.isWellFormed(),
  },
  values: jobListRule('values', 'value'),
  valueSpans: jobListRule('values', 'value'),
  ids: jobListRule('job IDs', 'uint'),
  labels: {
    expected: 'an array with a string or null for each value',
    accepts: (labels, argument) =>
      Array.isArray(labels) && labels.every((it) => it == null || RULES.key.accepts(it, argument)),
  },
  jobResults: listRule(0, JOBS_PER_OPERATION_MAX, (item) =>
    findFieldProblem(item, JOB_RESULT_FIELDS),
  ),
  releaseKind: choiceRule(RELEASE_KINDS),
  jobState: choiceRule(JOB_STATES),
  reason: stringRule(REASON_BYTES_MAX),
};

function choiceRule(choices: readonly unknown[]): Rule {
  return { expected: `one of ${choices.join(', ')}`, accepts: (it) => choices.includes(it) };
}

function stringRule(bytes: number): Rule {
  return { expected: `a string of at most ${bytes} bytes`, accepts: (it) => isString(it, bytes) };
}

function objectRule(expected: string): Rule {
  return {
    expected,
    accepts: isOptionsObject,
    inspect: (name, object: Arguments, { fields = {} }) =>
      locate(name, findFieldProblem(object, fields)),
  };
}

function jobListRule(items: string, type: 'value' | 'uint'): Rule {
  return {
    expected: `an array of 1 to ${JOBS_PER_OPERATION_MAX} ${items}`,
    accepts: (list) =>
      Array.isArray(list) && list.length > 0 && list.length <= JOBS_PER_OPERATION_MAX,
    inspect(name, list: readonly unknown[], argument) {
      // Unlike `every`, `findIndex` does not skip the holes of a sparse array.
      const i = list.findIndex((item) => !RULES[type].accepts(item, argument));
      return i < 0 ? null : findValueProblem(`${name}[${i}]`, list[i], { ...argument, type });
    },
  };
}

function listRule(min: number, max: number, inspectItem: (item: Arguments) => Problem): Rule {
  return {
    expected: `an array of ${min === 0 ? 'at most' : `${min} to`} ${max} objects`,
    accepts: (list) => Array.isArray(list) && list.length >= min && list.length <= max,
    inspect(name, list: readonly unknown[]) {
      for (let i = 0; i < list.length; i += 1) {
        const item = list[i];
        if (!isOptionsObject(item))
          return `${name}[${i}] must be an object, found ${describeValue(item)}`;
        const problem = inspectItem(item);
        if (problem !== null) return `${name}[${i}]: ${problem}`;
      }
      return null;
    },
  };
}

function isInteger(value: unknown, min = 0, max = Number.MAX_SAFE_INTEGER): boolean {
  const number = typeof value === 'bigint' ? Number(value) : value;
  return Number.isInteger(number) && (number as number) >= min && (number as number) <= max;
}

function isString(value: unknown, bytesMax: number): boolean {
  // One UTF-16 code unit takes at most three bytes, so most strings need not be measured.
  return (
    typeof value === 'string' &&
    (value.length * 3 <= bytesMax || Buffer.byteLength(value) <= bytesMax)
  );
}

/** The encoder checks the contents of a value, but would omit a field of these types. */
function isStorable(value: unknown): boolean {
  return value !== undefined && typeof value !== 'function' && typeof value !== 'symbol';
}

function isExpectation(expect: unknown): boolean {
  if (!isOptionsObject(expect)) return false;
  const [name, other] = Object.keys(expect).filter((field) => expect[field] !== undefined);
  if (other !== undefined) return false;
  if (name === 'rev' || name === 'created') return isInteger(expect[name], 1);
  return name === 'value' ? isStorable(expect[name]) : expect['absent'] === true;
}

function locate(name: string, problem: Problem): Problem {
  return problem && `${name}: ${problem}`;
}

function findValueProblem(name: string, value: unknown, argument: Argument): Problem {
  const { accepts, expected, inspect } = name === 'ttlMs' ? TTL : RULES[argument.type];
  if (accepts(value, argument)) return inspect?.(name, value as never, argument) ?? null;
  const requirement = typeof expected === 'string' ? expected : expected(argument);
  return `${name} must be ${requirement}, found ${describeValue(value)}`;
}

/** The wire names of the durations, which the library calls by a name that has the unit. */
export const DURATION_NAMES: ReadonlyMap<string, string> = new Map([
  ['ttlMs', 'ttl'],
  ['forMs', 'for'],
  ...Object.entries<Argument>({ ...JOB_OPTIONS, ...QUEUE_SETTINGS }).flatMap(
    ([name, { libraryName }]) => (libraryName ? [[libraryName, name] as const] : []),
  ),
]);

/** Looks up an argument by its name in the library. */
function findArgument(table: ArgumentTable, name: string): Argument | undefined {
  const wireName = DURATION_NAMES.get(name) ?? name;
  return Object.hasOwn(table, wireName) ? table[wireName] : undefined;
}

function libraryName(name: string): string {
  return DURATION_NAMES.has(`${name}Ms`) ? `${name}Ms` : name;
}

/** Checks an object with the fields in `table`. An optional field may be undefined or null. */
function findFieldProblem(
  fields: Arguments,
  table: ArgumentTable,
  extraNames: readonly string[] = [],
): Problem {
  for (const name of Object.keys(fields)) {
    const value = fields[name];
    const argument = findArgument(table, name);
    // An increment by null is a mistake, although a node would add 1.
    const isOmitted = value === undefined || (value === null && argument?.type !== 'int64');
    if (isOmitted || extraNames.includes(name)) continue;
    if (argument === undefined) {
      const names = Object.keys(table).map(libraryName).join(', ');
      return `unknown argument ${JSON.stringify(name)}; valid arguments are ${names}`;
    }
    const problem = findValueProblem(name, value, argument);
    if (problem !== null) return problem;
  }
  for (const name in table) {
    const argument = table[name] as Argument;
    if (argument.optional || fields[name] != null) continue;
    const problem = findValueProblem(name, fields[name], argument);
    if (problem !== null) return problem;
  }
  return null;
}

const ITEM_NAMES = ['op'];
const PUBLISH_STEP_NAMES = ['op', 'at'];

/** Checks a step of a `txn`, or a membership change. */
function findItemProblem(item: Arguments, allowed: OperationLookup): Problem {
  const operation = allowed.get(item['op'] as string);
  if (operation === undefined)
    return `op must be one of ${[...allowed.keys()].join(', ')}, found ${describeValue(item['op'])}`;
  if (operation.op === 'queue.publish') {
    const problem = findFieldProblem(item, operation.args, PUBLISH_STEP_NAMES);
    return problem === null ? findJobProblem(item) : (findHint(item, JOB_HINTS) ?? problem);
  }
  return findOmission(operation.op, item) ?? findFieldProblem(item, operation.args, ITEM_NAMES);
}

/** The names of the arguments that limit what an operation destroys, by operation. */
const SELECTORS: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries<OperationSpec>(OPERATIONS).flatMap(([op, { args }]) => {
    const names = Object.keys(args).filter((name) => args[name]?.isSelector);
    return names.length > 0 ? [[op, names] as const] : [];
  }),
);

/**
 * Finds a missing argument that a node would accept, with a far larger effect than the caller
 * intended. Unlike the other checks, this one also applies to `request`.
 */
export function findOmission(op: string, args: Arguments): Problem {
  const selector = SELECTORS.get(op)?.find((name) => name in args && args[name] == null);
  if (selector !== undefined)
    return `${selector} is ${args[selector]}, which would widen the request; omit it if that is intended`;
  if (op === 'delete.range') return findOpenBound(args);
  if (op === 'expire' && args['ttlMs'] === undefined && args['ttl'] === undefined)
    return 'the TTL is undefined; pass a number of milliseconds, or null to clear the TTL';
  return null;
}

/** Only null opens a bound, because JSON drops an undefined one, and an unset variable is empty. */
function findOpenBound(args: Arguments): Problem {
  const { from, to, prefix, all } = args;
  const needsBoth = !all && prefix === undefined && Boolean(from || to);
  const name = ['from', 'to'].find((it) => args[it] === undefined && (needsBoth || it in args));
  const advice = 'which would widen the range; pass null for an open bound';
  if (name !== undefined) return `${name} is undefined, ${advice}`;
  return from === '' && !all ? `from is empty, ${advice}` : null;
}

/** Fields of every request, for callers that set them directly. */
const WIRE_FIELDS = ['timeout', 'session', 'seq', 'history'];
const TXN_EXTRA_NAMES = [...WIRE_FIELDS, 'acked'];
export const REQUEST_OPTIONS = ['timeoutMs', 'signal'];

/** The arguments for which null has a meaning: an open bound, or no TTL. */
function isNullable(op: OperationName, name: string): boolean {
  if (op === 'expire') return name === 'ttlMs';
  return op === 'delete.range' && name !== 'prefix';
}

/**
 * Checks a call of a method.
 *
 * @param args The positional arguments by name, each of which must be present.
 * @param options The request options, and any optional arguments of the operation.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkCall(op: OperationName, args: Arguments, options: object): void {
  const table: ArgumentTable = OPERATIONS[op].args;
  if (op === 'txn') throwIf(op, findTxnProblem(args));
  else {
    for (const name in args) {
      if (args[name] === null && isNullable(op, name)) continue;
      const problem = findValueProblem(name, args[name], findArgument(table, name) as Argument);
      if (problem !== null)
        throwIf(op, isNullable(op, name) ? `${problem}; or pass null` : problem);
    }
  }
  if (SELECTORS.has(op)) throwIf(op, findOmission(op, { ...args, ...options }));
  if (options === NO_OPTIONS) return;
  checkOptions(op, options, listOptions(op));
  for (const [name, value] of Object.entries(options)) {
    const argument = findArgument(table, name);
    if (argument && value != null) throwIf(op, findValueProblem(name, value, argument));
  }
}

function findTxnProblem(txn: unknown): Problem {
  if (isOptionsObject(txn)) return findFieldProblem(txn, OPERATIONS.txn.args, TXN_EXTRA_NAMES);
  return `the transaction must be an object { if, then, else }, found ${describeValue(txn)}`;
}

const OPTION_NAMES = new Map<OperationName, readonly string[]>();

/** Returns the names of the options of the method that sends `op`. */
export function listOptions(op: OperationName): readonly string[] {
  return OPTION_NAMES.getOrInsertComputed(op, () => {
    const args = Object.entries<Argument>(OPERATIONS[op].args);
    const own = args.flatMap(([name, { optional, notInLibrary }]) =>
      optional && !notInLibrary ? libraryName(name) : [],
    );
    return [...own, ...REQUEST_OPTIONS, ...WIRE_FIELDS];
  });
}

/**
 * Checks that `options` is an object, has only these names, and has a real `signal`.
 * @param hints The advice for names that users of other libraries are likely to try.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkOptions(
  op: string,
  options: unknown,
  names: readonly string[],
  hints?: Hints,
): void {
  if (!isOptionsObject(options)) {
    const example = `{ ${names.slice(0, 2).join(', ')} }`;
    throw invalidValue(op, `the options must be an object such as ${example}`, options);
  }
  const [unknownOption] = findUnknownOptions(options, names);
  if (unknownOption) throwIf(op, (hints && findHint(options, hints)) ?? unknownOption);
  const { signal } = options;
  if (signal != null && !isAbortSignal(signal))
    throw invalidValue(op, 'signal must be an AbortSignal', signal);
}

/**
 * Checks one argument of a method that is not an operation, such as the key of `register`.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkArgument(op: string, name: string, value: unknown, argument: Argument): void {
  throwIf(op, findValueProblem(name, value, argument));
}

/**
 * Checks the options of `close`, and returns `waitMs`.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkCloseOptions(options: { readonly waitMs?: number | undefined }): number {
  checkOptions('close', options, ['waitMs']);
  const waitMs = options.waitMs ?? 0;
  if (typeof waitMs === 'number' && !Number.isNaN(waitMs)) return waitMs;
  throw invalidValue('close', 'waitMs must be a number', waitMs);
}

const NO_BYTES = new Uint8Array(0);

/**
 * Encodes a value that is sent later, so that an error is reported now, and later changes to the
 * caller's object have no effect.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function encodeValue(op: string, value: unknown): Raw {
  checkArgument(op, 'value', value, OPERATIONS.put.args.value);
  const simple = appendFast(NO_BYTES, [value]);
  if (simple !== null) return new Raw(simple);
  try {
    return new Raw(packNamed('value', value));
  } catch (reason) {
    throw clientError(op, 'BAD_REQUEST', describeEncodingError(reason));
  }
}

function throwIf(op: string, problem: Problem): void {
  if (problem !== null) throw clientError(op, 'BAD_REQUEST', problem);
}

/**
 * Checks a call of `request`. Its operation may belong to a custom state machine, so this rejects only
 * the omissions that would do damage if it did not.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkRawArguments(op: string, args: Arguments, isBuiltIn: boolean): void {
  throwIf(op, findRawProblem(op, args ?? {}, isBuiltIn));
}

function findRawProblem(op: string, args: Arguments, isBuiltIn: boolean): string | null {
  if (typeof args !== 'object') return null;
  // A node of the previous release would take the ID of the request for that of the member.
  if (takesMemberIdOnly(op) && args['node'] == null)
    return 'node is missing; pass the ID of the member as node';
  if (op !== 'txn') return SELECTORS.has(op) || isBuiltIn ? findOmission(op, args) : null;
  for (const branch of ['then', 'else']) {
    const steps = args[branch];
    for (const [i, step] of (Array.isArray(steps) ? steps : []).entries()) {
      const problem = step?.op === 'delete.range' ? findOmission(step.op, step) : null;
      if (problem !== null) return `${branch}[${i}]: ${problem}`;
    }
  }
  return null;
}
