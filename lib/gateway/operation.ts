/** Turns a caller's JSON into an operation that is valid, and that its token may request. */
import { RELAYED } from '../client/common/internal-options.ts';
import type { Arguments, SubmitOptions } from '../client/common/request.ts';
import { KEY_BYTES_MAX } from '../protocol/client/arguments.ts';
import { parseOperation } from '../protocol/client/command.ts';
import {
  type Argument,
  type ArgumentTable,
  OPERATIONS,
  type OperationName,
  type OperationSpec,
  type ParsedOperation,
} from '../protocol/client/operations.ts';
import { QUEUE_SETTINGS } from '../protocol/client/queue-fields.ts';
import { JOBS_PER_OPERATION_MAX } from '../protocol/client/queue-operations.ts';
import { RequestArguments } from '../protocol/client/request-arguments.ts';
import { isObject } from '../protocol/msgpack/decode.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { scanFields } from '../protocol/msgpack/scan.ts';
import { Span } from '../protocol/msgpack/span.ts';
import { quote } from '../protocol/quote.ts';
import { fromTypedJson } from '../protocol/typed-json/parse.ts';
import { findStandIn } from '../protocol/typed-json/stand-ins.ts';
import { authorize, authorizeOperation, denyLease } from './access/authorize.ts';
import { verifyLease } from './access/leases.ts';
import type { Token } from './access/tokens.ts';
import { HttpError, throwBadRequest } from './errors.ts';
import { WAIT_MS_MAX } from './limits.ts';

const TIMEOUT = { type: 'uint', optional: true, min: 1, max: WAIT_MS_MAX } as const;
/** The settings of a queue that null removes. A null `keepDead` counts as omitted, like any other argument. */
const REMOVABLE = Object.entries<Argument>(QUEUE_SETTINGS).filter(
  ([name, { removal }]) => removal !== undefined && name !== 'keepDead',
);

/** The operations that the gateway offers, with the fields that their bodies may have. */
export const OFFERED_OPERATIONS: ReadonlyMap<string, ArgumentTable> = new Map(
  Object.entries<OperationSpec>(OPERATIONS)
    .filter(([, { needs }]) => needs !== null)
    .map(([op, { args }]) => {
      const offered = Object.entries(args).filter(([, { notOverHttp }]) => !notOverHttp);
      return [op, { ...Object.fromEntries(offered), timeout: TIMEOUT }];
    }),
);

export type Operation<Name extends OperationName = OperationName> = {
  readonly parsed: ParsedOperation<Name>;
  /** The arguments to send, from whose encoding `parsed` was read. */
  readonly args: Arguments;
  readonly options: SubmitOptions;
};

/** @throws {HttpError} if the request is invalid or denied. */
export function prepareOperation(
  token: Token,
  op: string,
  body: unknown,
  isTyped: boolean,
): Operation {
  const table = OFFERED_OPERATIONS.get(op) ?? {};
  const fail = (problem: string): never =>
    throwBadRequest(`${op}: ${problem}; valid arguments are ${Object.keys(table).join(', ')}`);
  if (!isObject(body)) return fail('the body must be a JSON object');
  // This also keeps a caller from setting the fields of the request itself, such as `op` or `session`.
  const unknown = Object.keys(body).find((name) => !Object.hasOwn(table, name));
  if (unknown !== undefined) fail(`unknown argument ${quote(unknown)}`);
  // The parser of the nodes would ask for an integer, which the gateway denies.
  if (table['lease'] && !table['lease'].optional && body['lease'] == null)
    throwBadRequest(`${op}: argument lease is missing; pass the string that lease.grant returned`);
  const { timeout, ...fields } = body;
  const conversion: Conversion = { token, isTyped, leases: [] };
  const args = convertFields(fields, '', conversion);
  if (op === 'queue.configure')
    for (const [name, { removal }] of REMOVABLE) if (args[name] === null) args[name] = removal;
  const parsed = parseAsNode(op, args);
  authorizeOperation(token, parsed, conversion.leases);
  return {
    parsed,
    args,
    options: {
      builtIn: true,
      timeoutMs: parseTimeout(timeout),
      [RELAYED]: 'application',
      caller: token.name,
    },
  };
}

export type FastRequest = { readonly parsed: null; readonly args: Arguments };

/** UTF-8 takes at most three bytes for each unit of a string. */
const FAST_KEY_LENGTH_MAX = Math.floor(KEY_BYTES_MAX / 3);

/**
 * Prepares a valid `put` or `get` without options, and returns null for any other request. Its key
 * has only one reading, so the request need not be encoded for the parser of the nodes.
 *
 * @throws {HttpError} if the value is invalid or the request is denied.
 */
export function prepareFastRequest(
  token: Token,
  op: string,
  body: unknown,
  isTyped: boolean,
): FastRequest | null {
  if ((op !== 'put' && op !== 'get') || !isObject(body)) return null;
  const { key, value } = body;
  const isPut = op === 'put';
  if (Object.keys(body).length !== (isPut ? 2 : 1) || (isPut && value === undefined)) return null;
  if (typeof key !== 'string' || key === '' || key.length > FAST_KEY_LENGTH_MAX) return null;
  if (!key.isWellFormed() || (typeof value === 'string' && !value.isWellFormed())) return null;
  if (isPut) body['value'] = convertValue(value, 'value', isTyped);
  authorize(token, [{ kind: 'key', action: isPut ? 'write' : 'read', key }]);
  return { parsed: null, args: body };
}

function parseTimeout(timeout: unknown): number | undefined {
  if (timeout === undefined || timeout === null) return undefined;
  const ms = Number.isInteger(timeout) ? (timeout as number) : 0;
  if (ms >= TIMEOUT.min && ms <= TIMEOUT.max) return ms;
  return throwBadRequest(`timeout must be an integer from ${TIMEOUT.min} to ${TIMEOUT.max} ms`);
}

function parseAsNode(op: string, args: Arguments): ParsedOperation<OperationName> {
  const fields = scanFields(Span.of(encode(args, op)));
  if (typeof fields === 'string') throwBadRequest(`${op}: ${fields}`);
  const request = { id: 0, op, args: new RequestArguments(fields), session: null, seq: null };
  const parsed = parseOperation(request);
  if ('ok' in parsed) throw new HttpError(parsed);
  return parsed;
}

function encode(json: unknown, location: string): Buffer {
  try {
    return pack(json);
  } catch (error) {
    if (error instanceof RangeError) throwBadRequest(`${location}: ${error.message}`);
    throw error;
  }
}

type Conversion = { readonly token: Token; readonly isTyped: boolean; readonly leases: number[] };

/** Encodes the values and verifies the leases of a request, in place and also inside a `txn`. */
function convertFields(
  fields: Record<string, unknown>,
  prefix: string,
  conversion: Conversion,
): Record<string, unknown> {
  for (const [name, field] of Object.entries(fields)) {
    const path = prefix + name;
    if (name === 'value') fields[name] = convertValue(field, path, conversion.isTyped);
    else if (name === 'lease') fields[name] = convertLease(field, conversion);
    else if (isObject(field)) convertFields(field, `${path}.`, conversion);
    else if (Array.isArray(field)) {
      // The parser rejects a longer list, so encoding its items one by one would be wasted.
      for (const [i, item] of field.slice(0, JOBS_PER_OPERATION_MAX).entries()) {
        if (name === 'values') field[i] = convertValue(item, `${path}[${i}]`, conversion.isTyped);
        else if (isObject(item)) convertFields(item, `${path}[${i}].`, conversion);
      }
    }
  }
  return fields;
}

/** A decoded object can take many times the size of its JSON, so only its encoding is kept. */
function convertValue(json: unknown, path: string, isTyped: boolean): unknown {
  if (isTyped) return new Raw(fromTypedJson(json, path));
  if (typeof json !== 'object' || json === null) return json;
  const [bytes, standIn] = [encode(json, path), findStandIn(json, path)];
  if (standIn !== null) throwBadRequest(`${standIn}; add ?typed to both reads and writes`);
  return new Raw(bytes);
}

function convertLease(field: unknown, { token, leases }: Conversion): unknown {
  if (typeof field !== 'string' || field === 'keep') return field;
  const lease = verifyLease(token, field) ?? denyLease(token);
  leases.push(lease);
  return lease;
}

/**
 * The client leaves a write out of its session if the arguments have this field. All callers share that
 * session, so a parked take would hold back their writes, and their writes would delay a renewal.
 */
export const OUTSIDE_SESSION: Arguments = { session: undefined };

/** Lets a request overtake those that wait in the client, as the library's own renewals do. */
export function asUpkeep(options: SubmitOptions): SubmitOptions {
  return { ...options, [RELAYED]: 'upkeep' };
}
