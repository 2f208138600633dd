import type { Member } from '../../raft/types.ts';
import { endpointProblem } from '../../util/endpoint.ts';
import type { Raw } from '../msgpack/raw.ts';
import {
  isNothing,
  readBoolean,
  readBytes,
  readString,
  readUint,
  scanArray,
  scanMap,
} from '../msgpack/scan.ts';
import { asBuffer, textStart } from '../msgpack/walk.ts';
import { shown } from '../quote.ts';
import {
  type Argument,
  type ArgumentTable,
  type ArgumentValues,
  CONDITION,
  type Expectation,
  isByMember,
  type Key,
  MEMBER,
  type MemberChange,
  notSwitchedOn,
  OPERATIONS,
  type Operation,
  READ_OPTIONS,
  type Step,
  type Taken,
} from './operations.ts';
import { type Refusal, type Request, refuse } from './request.ts';

/** Longest key, in bytes of UTF-8; the shortest has one. */
export const KEY_BYTES_MAX = 1024;
/** Longest bound of a range: one byte more makes the first place after the longest key. */
const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
/** Conditions, and steps of either branch, in one txn. */
const TXN_ITEMS_MAX = 128;
export const CHANGES_MAX = 64;
/** The version of the cluster that the holder `keep` came with. */
const KEPT_SINCE = 3;
const READ_MODES = ['linearizable', 'lease', 'stale'];
const QUORUM_MAX = 64;

/** What arguments are read of, and by which limits. */
type Reading = Pick<Request, 'id' | 'session'> & {
  /** For messages: `txn: then[2]`. */
  readonly place: string;
  readonly valueBytesMax: number;
  readonly version: number;
};

function within(reading: Reading, place: string): Reading {
  return { ...reading, place: `${reading.place}: ${place}` };
}

/** What an argument must be, in words, and how it is read. */
type ArgumentType<Value> = {
  readonly must: string | ((argument: Argument) => string);
  /** @returns null if it is not that. */
  readonly read: (raw: Raw, reading: Reading, name: string, argument: Argument) => Value | null;
};

const UINT: ArgumentType<number> = {
  must: ({ min, max }) => `an integer from ${min} to ${max}`,
  read(raw, _, _name, argument) {
    const value = readUint(raw);
    return value !== null && isWithin(value, argument) ? value : null;
  },
};

function isWithin(value: number, { min = 0, max = Number.MAX_SAFE_INTEGER }: Argument): boolean {
  return value >= min && value <= max;
}

const ARGUMENT_TYPES: {
  readonly [Type in keyof ArgumentValues]: ArgumentType<ArgumentValues[Type]>;
} = {
  key: { must: 'a string (msgpack str, UTF-8)', read: readKey },
  value: { must: 'any msgpack value', read: checkSize },
  expect: {
    must: 'one of {value: v}, {rev: n} with n from 1, {absent: true}',
    read: readExpectation,
  },
  holder: {
    must: 'an integer from 1, or "keep"',
    read(raw, reading, name) {
      if (readString(raw) !== 'keep') return readUint(raw) || null;
      needs(reading, KEPT_SINCE, `${name} "keep"`);
      return 'keep';
    },
  },
  bound: {
    must: `a string of at most ${BOUND_BYTES_MAX} bytes`,
    read: (raw) => (textBytes(raw).length > BOUND_BYTES_MAX ? null : readString(raw)),
  },
  uint: UINT,
  boolean: { must: 'true or false', read: readBoolean },
  mode: {
    must: `one of ${READ_MODES.join(', ')}`,
    read(raw) {
      const mode = readString(raw) ?? '';
      return READ_MODES.includes(mode) ? mode : null;
    },
  },
  quorum: {
    must: `a list of at most ${QUORUM_MAX} integers, the quorumId of nodes`,
    read: readQuorum,
  },
  member: UINT,
  endpoint: {
    must: 'an endpoint such as tcp://10.0.0.1:7101',
    read(raw, reading, name) {
      const written = readString(raw);
      const problem = written === null ? null : endpointProblem(written);
      return problem === null ? written : refuseFor(reading, `${name}: ${problem}`);
    },
  },
  node: { must: 'a map {id, peer, client, events}', read: readNode },
  conditions: listOf(0, TXN_ITEMS_MAX, (item, reading) => take(reading, item, CONDITION)),
  steps: listOf(0, TXN_ITEMS_MAX, (item, reading) => readListed(item, reading, STEPS) as Step),
  changes: listOf(1, CHANGES_MAX, readChange),
};

function listOf<Item>(
  itemsMin: 0 | 1,
  itemsMax: number,
  read: (item: Map<string, Raw>, reading: Reading) => Item,
): ArgumentType<readonly Item[]> {
  return {
    must: `a list of ${itemsMin === 0 ? 'at most' : '1 to'} ${itemsMax} maps`,
    read(raw, reading, name) {
      const items = scanArray(raw, itemsMax);
      if (typeof items === 'string' || items.length < itemsMin) return null;
      return items.map(({ bytes }, i) => {
        const item = scanMap(bytes);
        if (typeof item === 'string')
          return refuseFor(reading, `${name}[${i}] must be a map: ${item}`);
        return read(item, within(reading, `${name}[${i}]`));
      });
    },
  };
}

/** Which nodes the client of a read asks itself, by the `quorumId` in their `status`. */
export function readQuorum(raw: Raw): readonly number[] | null {
  const items = scanArray(raw, QUORUM_MAX);
  const numbers = typeof items === 'string' ? [null] : items.map(readUint);
  return numbers.every((number) => number !== null) ? numbers : null;
}

function readKey(raw: Raw, reading: Reading, name: string): Key | null {
  const text = readString(raw);
  if (text === null) return null;
  const bytes = textBytes(raw);
  if (bytes.length > 0 && bytes.length <= KEY_BYTES_MAX) return { text, bytes };
  return refuseFor(reading, `${name} must have 1 to ${KEY_BYTES_MAX} bytes, not ${bytes.length}`);
}

function checkSize(value: Raw, reading: Reading): Raw {
  const max = reading.valueBytesMax;
  if (value.bytes.length <= max) return value;
  // as its writer measures it: of a str or bin the content, of anything else the msgpack
  const { length } = readBytes(value) ?? textBytes(value);
  if (length <= max) return value;
  return refuseFor(reading, `a value of ${length} bytes; at most ${max} are taken`, 'TOO_LARGE');
}

/** What follows the header of a str, or all of anything else. */
function textBytes({ bytes }: Raw): Uint8Array {
  return bytes.subarray(Math.max(0, textStart(asBuffer(bytes), 0)));
}

function readExpectation(given: Raw, reading: Reading): Expectation | null {
  const members = scanMap(given.bytes);
  const entry = typeof members !== 'string' && members.size === 1 ? [...members][0] : undefined;
  if (entry === undefined) return null;
  const [name, raw] = entry;
  if (name === 'value') return { kind: 'value', value: checkSize(raw, reading) };
  if (name === 'absent' && readBoolean(raw) === true) return { kind: 'absent' };
  const rev = name === 'rev' ? readUint(raw) : null;
  return rev ? { kind: 'rev', rev } : null;
}

/** A node and its addresses, each of which others must be able to dial. */
function readNode(raw: Raw, outer: Reading, name: string, argument: Argument): Member | null {
  const members = scanMap(raw.bytes);
  if (typeof members === 'string') return null;
  const reading = within(outer, name);
  const table = argument.members as (typeof OPERATIONS)['member.add']['args']['node']['members'];
  const { http: _, version, ...node } = take(reading, members, table);
  if (new Set([node.peer, node.client, node.events]).size < 3) {
    refuseFor(reading, 'peer, client and events must be three endpoints, and two are the same');
  }
  return version ? { ...node, version } : node;
}

/** Operations as they may stand in a list, by what they are called there. */
type Listed = ReadonlyMap<string, Operation & { readonly op: string }>;
const ALL = Object.entries<Operation>(OPERATIONS).map(([op, row]) => ({ op, ...row }));

const STEPS: Listed = new Map(
  ALL.filter(({ isStep }) => isStep).map((one) => {
    const own = Object.entries(one.args).filter(([name]) => !Object.hasOwn(READ_OPTIONS, name));
    const args = Object.fromEntries(own.map(([name, arg]) => [name, arg.inStep ?? arg]));
    return [one.op, { ...one, args }];
  }),
);

/** A list has no request whose `id` is in the way, so it names a member there. */
const CHANGES: Listed = new Map(
  ALL.filter(({ kind, args }) => kind === 'change' && !args['changes']).map((one) => {
    const args = isByMember(one.op) ? { id: MEMBER } : one.args;
    return [one.op.replace('member.', ''), { ...one, args }];
  }),
);

/** Its `op` is one of `known`, and all else are the arguments of that. */
function readListed(item: Map<string, Raw>, reading: Reading, known: Listed): object {
  const raw = item.get('op');
  item.delete('op');
  const name = raw ? readString(raw) : null;
  const row = known.get(name ?? '');
  if (row === undefined) {
    const found = name === null ? '' : `, not ${shown(name)}`;
    return refuseFor(reading, `op must be one of ${[...known.keys()].join(', ')}${found}`);
  }
  needs(reading, row.since, `op ${name}`);
  return take(reading, item, row.args, row.op);
}

function readChange(item: Map<string, Raw>, reading: Reading): MemberChange {
  const { id, ...change } = readListed(item, reading, CHANGES) as { readonly id?: number };
  return (id === undefined ? change : { ...change, node: id }) as MemberChange;
}

/** @throws {Refusal} as it is: an Error would take ten times as long as to read the request. */
export function refuseFor(
  { place }: Reading,
  what: string,
  code: Refusal['code'] = 'BAD_REQUEST',
): never {
  throw refuse(code, `${place}: ${what}`);
}

/** Else members whose programs are older would not do it, and the nodes would differ. */
export function needs(reading: Reading, version: number, what: string): void {
  if (version <= reading.version) return;
  refuseFor(reading, notSwitchedOn(what, version, reading.version));
}

/** Reads what `table` lists, for the operation `op` if it is that of one. @throws {Refusal} */
export function take<Table extends ArgumentTable>(
  reading: Reading,
  given: ReadonlyMap<string, Raw>,
  table: Table,
  op?: string,
): Taken<Table> {
  const rows = rowsOf(table);
  let known = 0;
  for (const { name } of rows) if (given.has(name)) known += 1;
  // first, because a name that is misspelled is also missing
  if (known < given.size) refuseUnknown(reading, given, Object.keys(table));
  const taken: Record<string, unknown> = op === undefined ? {} : { op };
  for (const row of rows) taken[row.name] = takeOne(reading, row, given.get(row.name));
  return taken as Taken<Table>;
}

function refuseUnknown(
  reading: Reading,
  given: ReadonlyMap<string, Raw>,
  names: readonly string[],
): void {
  const unknown = [...given].find(([name, raw]) => !names.includes(name) && !isNothing(raw));
  const hint = names.length === 0 ? 'there are none' : `known are ${names.join(', ')}`;
  if (unknown) refuseFor(reading, `unknown argument ${shown(unknown[0])}; ${hint}`);
}

/** Many programs write nil for what they leave out. */
function takeOne(reading: Reading, row: Row, raw: Raw | undefined): unknown {
  const { name, argument, isOptional, otherwise, instead, since, must } = row;
  if (raw === undefined || (isOptional && isNothing(raw))) {
    const own = instead && reading[instead];
    if (typeof own === 'number' && isWithin(own, argument)) return own;
    if (isOptional && !instead) return otherwise;
    return refuseFor(reading, `argument ${name} is missing; ${must}`);
  }
  if (since !== undefined) needs(reading, since, `argument ${name}`);
  return row.read(raw, reading, name, argument) ?? refuseFor(reading, must);
}

/** An argument of a table with what is known of its type: all have the same members, which V8 reads faster. */
function rowOf([name, argument]: readonly [string, Argument]) {
  const { optional: isOptional = false, otherwise = null, instead, since, type } = argument;
  const { must: told, read } = ARGUMENT_TYPES[type];
  const must = `${name} must be ${typeof told === 'string' ? told : told(argument)}`;
  return { name, argument, isOptional, otherwise, instead, since, must, read };
}

type Row = ReturnType<typeof rowOf>;

const ROWS = new WeakMap<ArgumentTable, readonly Row[]>();

function rowsOf(table: ArgumentTable): readonly Row[] {
  let rows = ROWS.get(table);
  if (rows === undefined) {
    rows = Object.entries(table).map(rowOf);
    ROWS.set(table, rows);
  }
  return rows;
}
