import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Member } from '../../raft/types.ts';
import { NODE_MAX } from '../codec.ts';
import type { Raw } from '../msgpack/raw.ts';
import { VERSION_MAX } from '../peer/handshake.ts';

/**
 * What a client can ask of a node (docs/protocol.md). All that goes by the operation reads this
 * table; only what it does is written elsewhere, as a function under its name:
 * lib/kv/writes.ts and answer-read.ts.
 */
export type OperationSpec = {
  /**
   * Who carries it out: every node as an entry of the log (`write`), one from its database
   * (`read`), the leader (`change`, `transfer`), or the node that is asked (`about`, `snapshot`).
   */
  readonly kind: 'write' | 'read' | 'change' | 'transfer' | 'snapshot' | 'local';
  /** What it works on: the one key that it names, any keys, or something else. */
  readonly touches: 'key' | 'keys' | 'leases' | 'sessions' | 'members' | 'node';
  /** Whether asking twice does no more than asking once, also where nobody knows what came of the first. */
  readonly isIdempotent: boolean;
  /** It begins or prolongs the life of something that ends by log time. */
  readonly renewsTtl?: true;
  /** What the key of a client must allow, where clients have keys. */
  readonly role: Role;
  /** The version of the cluster that it came with (lib/raft/membership/cluster-version.ts). */
  readonly since: number;
  readonly isStep?: true;
  readonly args: ArgumentTable;
  /** What it does, in a line. Without it people cannot type the operation, but write JSON. */
  readonly help?: string;
};

/** Who may ask, each of them more than the one before. The key of a client says which it is. */
export const ROLES = ['read', 'write', 'admin'] as const;
export type Role = (typeof ROLES)[number];

/** The arguments of something by name, in the order in which they are read and typed. */
export type ArgumentTable = { readonly [name: string]: Argument };

export type Argument = {
  /** What it must be: see arguments.ts. */
  readonly type: keyof ArgumentValues;
  readonly optional?: true;
  /** What it is if it is left out; else null. */
  readonly defaultValue?: number | string | false;
  /** If it is left out, it is what the request has under this name. */
  readonly defaultFrom?: 'id' | 'session';
  /** The version of the cluster that it came with, if that was later than its operation. */
  readonly since?: number;
  readonly min?: number;
  readonly max?: number;
  /** What it is in a step of a `txn`, if that differs. */
  readonly inStep?: Argument;
  readonly fields?: ArgumentTable;
};

const TTL_MS_MAX = 31_536_000_000;
const KEY = { type: 'key' } as const;
const VALUE = { type: 'value' } as const;
const EXPECT = { type: 'expect' } as const;
const LEASE_OPTION = { type: 'leaseOption', optional: true } as const;
const BOUND = { type: 'bound', optional: true } as const;
const COUNT = { type: 'uint', min: 0, max: Number.MAX_SAFE_INTEGER } as const;
const NUMBER = { ...COUNT, min: 1 } as const;
const TTL = { type: 'uint', min: 1, max: TTL_MS_MAX } as const;
export const MEMBER = { type: 'member', min: 1, max: NODE_MAX } as const;
const ADDRESS = { type: 'endpoint' } as const;
/** Entries or changes in one reply; fewer within a `txn`, which every node has to carry out. */
const STEP_LIMIT = { type: 'uint', optional: true, min: 1, max: 100, defaultValue: 100 } as const;
const LIMIT = { ...STEP_LIMIT, max: 10_000, defaultValue: 1_000, inStep: STEP_LIMIT } as const;

/**
 * What every read may say besides: how fresh it must be, the rev that the node must have, and which nodes the client
 * asks itself whether another one was elected.
 */
export const READ_OPTIONS = {
  read: { type: 'mode', optional: true, defaultValue: 'linearizable' },
  atLeast: { ...COUNT, optional: true, defaultValue: 0 },
  quorum: { type: 'quorum', optional: true },
} as const satisfies ArgumentTable;

export const CONDITION = { key: KEY, expect: EXPECT } as const;

/** A node, and where others reach it. That of a configuration has `http` as well, which concerns nobody but itself. */
const NODE_FIELDS = {
  id: MEMBER,
  peer: ADDRESS,
  client: ADDRESS,
  events: ADDRESS,
  http: { type: 'value', optional: true },
  incarnation: { ...COUNT, optional: true },
} as const;
const SUPPORTED_VERSION = {
  type: 'uint',
  optional: true,
  min: OLDEST_VERSION,
  max: VERSION_MAX,
} as const;
const NEW_NODE = { type: 'node', fields: { ...NODE_FIELDS, version: SUPPORTED_VERSION } } as const;
/** What its program speaks a member tells by itself. */
const KNOWN_NODE = { type: 'node', fields: NODE_FIELDS } as const;
/** A map has one `id`, which names the request: so a member is named by `node`. */
const MEMBER_ARGS = { node: { ...MEMBER, optional: true, defaultFrom: 'id' } } as const;

/** What cannot be taken back, and happens once more if it is asked once more. */
const WRITE = { kind: 'write', role: 'write', isIdempotent: false, since: 1 } as const;
const WRITE_KEY = { ...WRITE, touches: 'key', isStep: true } as const;
const READ = { kind: 'read', role: 'read', isIdempotent: true, since: 1 } as const;
const LEASE = { ...WRITE, touches: 'leases' } as const;
const SESSION = { ...WRITE, touches: 'sessions' } as const;
const CHANGE = { ...WRITE, kind: 'change', role: 'admin', touches: 'members' } as const;
const LOCAL_QUERY = { ...READ, kind: 'local', touches: 'node', args: {} } as const;

export const OPERATIONS = {
  put: {
    ...WRITE_KEY,
    args: { key: KEY, value: VALUE, lease: LEASE_OPTION },
    help: 'set KEY to VALUE, which is parsed as JSON or else stored as a string',
  },
  get: {
    ...READ,
    touches: 'key',
    isStep: true,
    args: { key: KEY, ...READ_OPTIONS },
    help: 'read the value of KEY',
  },
  delete: { ...WRITE_KEY, args: { key: KEY }, help: 'delete KEY' },
  cas: {
    ...WRITE_KEY,
    args: { key: KEY, expect: EXPECT, value: VALUE, lease: { ...LEASE_OPTION, since: 3 } },
    help: 'set KEY to VALUE if KEY matches the expectation: absent, rev:N, or a value',
  },
  range: {
    ...READ,
    touches: 'keys',
    isStep: true,
    args: { from: BOUND, to: BOUND, prefix: BOUND, limit: LIMIT, ...READ_OPTIONS },
  },
  txn: {
    ...WRITE,
    touches: 'keys',
    args: {
      if: { type: 'conditions', optional: true },
      // biome-ignore lint/suspicious/noThenProperty: the protocol calls it so
      then: { type: 'steps', optional: true },
      else: { type: 'steps', optional: true },
    },
  },
  changes: {
    ...READ,
    touches: 'keys',
    args: { since: COUNT, prefix: BOUND, limit: LIMIT, ...READ_OPTIONS },
    help: 'list the changes after revision SINCE',
  },
  'lease.grant': {
    ...LEASE,
    renewsTtl: true,
    args: { ttl: TTL },
    help: 'grant a lease that expires after TTL ms unless it is renewed',
  },
  'lease.keep': {
    ...LEASE,
    renewsTtl: true,
    isIdempotent: true,
    args: { lease: NUMBER },
    help: 'renew a lease for its full TTL',
  },
  'lease.revoke': {
    ...LEASE,
    args: { lease: NUMBER },
    help: 'revoke a lease and delete its keys',
  },
  'session.open': {
    ...SESSION,
    renewsTtl: true,
    args: { ttl: { ...TTL, optional: true, defaultValue: 60_000 } },
  },
  'session.keep': {
    ...SESSION,
    renewsTtl: true,
    isIdempotent: true,
    args: { session: { ...NUMBER, defaultFrom: 'session' } },
  },
  'session.close': { ...SESSION, args: { session: { ...NUMBER, defaultFrom: 'session' } } },
  status: { ...LOCAL_QUERY, help: 'show the status of one node' },
  members: { ...LOCAL_QUERY, help: 'list the members of the cluster' },
  digest: { ...LOCAL_QUERY, since: 3 },
  page: {
    ...LOCAL_QUERY,
    since: 3,
    help: "get a link to a node's dashboard, valid for one minute",
  },
  'member.add': {
    ...CHANGE,
    args: { node: NEW_NODE, learner: { type: 'boolean', optional: true, defaultValue: false } },
  },
  'member.promote': { ...CHANGE, args: MEMBER_ARGS, help: 'promote learner ID to a voter' },
  'member.demote': { ...CHANGE, args: MEMBER_ARGS, help: 'demote voter ID to a learner' },
  'member.remove': {
    ...CHANGE,
    args: MEMBER_ARGS,
    help: 'remove node ID from the cluster; the node then exits',
  },
  'member.update': { ...CHANGE, args: { node: KNOWN_NODE } },
  'member.change': { ...CHANGE, args: { changes: { type: 'changes' } } },
  transfer: {
    ...CHANGE,
    kind: 'transfer',
    args: { to: { ...MEMBER, optional: true } },
    help: 'transfer leadership to node ID, or to the first voter that is ready',
  },
  snapshot: {
    ...LOCAL_QUERY,
    kind: 'snapshot',
    role: 'admin',
    help: "take a snapshot of one node's database now",
  },
} as const satisfies Record<string, OperationSpec>;

type OperationTable = typeof OPERATIONS;
export type OperationName = keyof OperationTable;
/** The names of those operations that are as `What` says: `OperationsThat<{ kind: 'read' }>`. */
export type OperationsWith<Filter extends Partial<OperationSpec>> = {
  [Name in OperationName]: OperationTable[Name] extends Filter ? Name : never;
}[OperationName];

export type ParsedArguments<Args extends ArgumentTable> = {
  readonly [Name in keyof Args]: ArgumentValues[Args[Name]['type']] | NullIfOmitted<Args[Name]>;
};
type NullIfOmitted<Arg extends Argument> = Arg extends { optional: true }
  ? Arg extends { defaultValue: unknown } | { defaultFrom: string }
    ? never
    : null
  : never;

/** An operation that is asked for, with its arguments: `Asked<'get'>`. */
export type ParsedOperation<Name extends OperationName> = {
  [Op in Name]: { readonly op: Op } & ParsedArguments<OperationTable[Op]['args']>;
}[Name];

const BY_NAME: ReadonlyMap<string, OperationSpec> = new Map(Object.entries(OPERATIONS));

/** What is said of what came with a later version than the cluster has switched on. */
export function formatVersionError(feature: string, since: number, version: number): string {
  return (
    `${feature} requires cluster version ${since}, but the cluster is at version ${version}; ` +
    'it is enabled once every node runs a release that supports it'
  );
}

/** The operation that a request names, or undefined: a state machine of a user has others. */
export function findOperation(op: string): OperationSpec | undefined {
  return BY_NAME.get(op);
}

/** Whether a request may have a place in a session: a write that is not about sessions themselves. */
export function takesSessionSeq(op: string): boolean {
  const operation = BY_NAME.get(op);
  return operation?.kind === 'write' && operation.touches !== 'sessions';
}

/** Whether `op` may be asked again although nobody knows what came of the first time. */
export function isIdempotentOperation(op: string): boolean {
  return BY_NAME.get(op)?.isIdempotent ?? false;
}

/** Whether `op` leaves everything as it is. One that is not known is taken for a write. */
export function isReadOnly(op: string): boolean {
  const kind = BY_NAME.get(op)?.kind;
  return kind === 'read' || kind === 'local' || kind === 'snapshot';
}

/** Whether `op` is a change of one member that takes no more than which: its `node` may be left out. */
export function takesMemberIdOnly(op: string): boolean {
  return BY_NAME.get(op)?.args['node']?.defaultFrom === 'id';
}

export type ArgumentValues = {
  readonly key: Key;
  readonly value: Raw;
  readonly expect: Expectation;
  readonly leaseOption: NonNullable<LeaseOption>;
  /** A place between keys, or a prefix of them: may be empty. */
  readonly bound: string;
  readonly uint: number;
  readonly boolean: boolean;
  readonly mode: string;
  readonly quorum: readonly number[];
  readonly member: number;
  readonly endpoint: string;
  readonly node: Member;
  readonly conditions: readonly ParsedArguments<typeof CONDITION>[];
  readonly steps: readonly TxnStep[];
  readonly changes: readonly MemberChange[];
};

/** A key as text, and as the UTF-8 bytes that order it (a view of the request's frame). */
export type Key = { readonly text: string; readonly bytes: Uint8Array };

/** Which lease holds a key from now on: that one, the one that holds it already, or none (null). */
export type LeaseOption = number | 'keep' | null;

/** What a key must be: hold this value (see `sameValue`), have this rev, or not be there. */
export type Expectation =
  | { readonly kind: 'value'; readonly value: Raw }
  | { readonly kind: 'rev'; readonly rev: number }
  | { readonly kind: 'absent' };

/** Steps are done in order, each seeing those before it. */
export type TxnStep = {
  [Name in OperationsWith<{ isStep: true }>]: Omit<
    ParsedOperation<Name>,
    keyof typeof READ_OPTIONS
  >;
}[OperationsWith<{ isStep: true }>];

export type MemberChange = ParsedOperation<
  Exclude<OperationsWith<{ kind: 'change' }>, 'member.change'>
>;
