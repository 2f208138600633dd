import { FEATURES, hasFeature, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Member } from '../../raft/types.ts';
import { NODE_MAX } from '../codec.ts';
import type { Raw } from '../msgpack/raw.ts';
import type { Span } from '../msgpack/span.ts';
import { VERSION_MAX } from '../peer/handshake.ts';
import type { FieldSpec } from './field-spec.ts';
import { MACHINE_OPERATIONS } from './machine-operations.ts';
import * as needs from './needs.ts';
import { PLAIN_READ, READ, WRITE } from './operation-kinds.ts';
import type { JobState } from './queue-fields.ts';
import {
  GATEWAY_OPTION,
  type JobResult,
  type KeepDead,
  OWNER,
  QUEUE_OPERATIONS,
  type RateLimit,
  type ReleaseKind,
  type Repeat,
  WAIT,
} from './queue-operations.ts';
import { READ_OPTIONS } from './read-options.ts';
import { OFFERED_ID_COUNT } from './sessions.ts';

/**
 * Describes one client operation (docs/api/operations.md). Parsing, routing, authorization, retries and
 * the CLI are all driven by the OPERATIONS table. Database operations are implemented in
 * lib/kv: key-steps.ts, writes.ts and reads.ts.
 */
export type OperationSpec = {
  /**
   * Determines where the operation runs:
   *
   * - `write`: on every node, as a log entry;
   * - `read`: on one node, against its database;
   * - `change` and `transfer`: on the leader;
   * - `local`, `snapshot` and `send`: on the node that receives the request.
   */
  readonly kind: 'write' | 'read' | 'change' | 'transfer' | 'snapshot' | 'local' | 'send';
  /**
   * The state that the operation accesses. `key` means the single key in its arguments, and `keys`
   * means any number of keys.
   */
  readonly touches:
    | 'key'
    | 'keys'
    | 'leases'
    | 'sessions'
    | 'queues'
    | 'channels'
    | 'members'
    | 'node'
    | 'machine';
  /** Whether a client may safely retry the operation when its outcome is unknown. */
  readonly isIdempotent: boolean;
  /**
   * Whether the library's locks, leases and workers send the write outside a session, so that a full
   * session window cannot delay it. Applying it twice must be harmless in the way that they use it:
   * a recipe deletes only a key that is named after its own lease, and a worker numbers its takes.
   */
  readonly isRepeatable: boolean;
  /**
   * Whether the operation may need more disk space, so that a full disk rejects it. An overwrite
   * does, for the change history. A `txn` is judged by its steps.
   */
  readonly mayGrow: boolean;
  /**
   * Set if the operation can store much more than its request, so that the leader must find its cost
   * with a dry run. A `txn` is judged by its steps.
   *
   * - `low`: it adds a record for each job, or stored values to the reply that its session caches.
   *   That matters only when little space is left.
   * - `high`: it writes stored values again, or repeats an argument for each job.
   */
  readonly amplification?: 'low' | 'high';
  /**
   * Whether a node admits the operation beyond its limits on pending requests, so that a backlog
   * does not make leases and sessions expire.
   */
  readonly usesReserve: boolean;
  /**
   * Set if a worker loses its jobs when the operation is late, so that the gateway sends it ahead of
   * other requests. Its size must be bounded. A small `txn` is judged by its steps.
   */
  readonly isUpkeep?: true;
  /** Set if the operation ends the delivery of jobs, which shows that workers drain a backlog. */
  readonly settlesJobs?: true;
  /** Whether the argument `wait` is a time in ms that a node may add to the request's timeout. */
  readonly canWait: boolean;
  /**
   * Whether the client may confirm the quorum of this read. A client accepts an error without
   * confirming it, so an outdated state must not cause one.
   */
  readonly acceptsQuorum: boolean;
  /** Whether the library confirms the quorum itself when the read is linearizable. */
  readonly prefersQuorum: boolean;
  /**
   * Whether the request would mean something else in another cluster, as every write would, and
   * every read that names a revision or a lease.
   */
  readonly needsClusterId: boolean;
  /**
   * Whether the write always starts or renews a TTL or a delay, so that log time must be current
   * before it. Any write counts as such if its request has the argument `ttl`.
   */
  readonly renewsTtl: boolean;
  /** The minimum role that a client needs when authentication is enabled. */
  readonly role: Role;
  /**
   * Given the parsed arguments, lists what a token of the HTTP gateway must be granted. It is null
   * if the gateway does not offer the operation.
   */
  readonly needs: ((args: never) => readonly needs.Need[]) | null;
  /** The cluster version that introduced the operation (lib/raft/membership/cluster-version.ts). */
  readonly since: number;
  /** Set for a later operation that needs no cluster version, so that its name is not reserved. */
  readonly sharesName?: true;
  /**
   * Set if a node handles the operation even when a custom state machine defines its name. No new
   * operation may set it, because existing state machines may use that name.
   */
  readonly overridesMachine?: true;
  /** Set if the operation may be a step of a `txn`. */
  readonly isStep?: true;
  /** The cluster version from which it may be a step, if that is later than `since`. */
  readonly stepSince?: number;
  /** Set if the operation is administrative or destroys data in bulk, so that nodes log it. */
  readonly isAudited?: true;
  readonly args: ArgumentTable;
  /** One line of CLI help. An operation without it can only be sent from the CLI as JSON. */
  readonly help?: string;
};

/** Client roles, from least to most privileged. Each client key is assigned one. */
export const ROLES = ['read', 'write', 'admin'] as const;
export type Role = (typeof ROLES)[number];

/** Arguments by name, in the order in which they are parsed and given on the command line. */
export type ArgumentTable = { readonly [name: string]: Argument };

export type Argument = Omit<FieldSpec, 'fields'> & {
  /** Selects the parser in arguments.ts. */
  readonly type: keyof ArgumentValues;
  /** Set if the argument may be omitted. It is then null, unless it has a `defaultValue`. */
  readonly optional?: true;
  /**
   * Set if the argument limits what a request destroys or stops. It may be omitted, but it cannot be nil, which
   * is what an unset variable produces.
   */
  readonly isSelector?: true;
  /** The cluster version that introduced the argument, if it is newer than the operation. */
  readonly since?: number;
  readonly min?: number;
  readonly max?: number;
  /** A lower maximum, which applies until the cluster version `until` is enabled. */
  readonly earlier?: { readonly max: number; readonly until: number };
  /** Replaces this definition inside a `txn` step. */
  readonly inStep?: Argument;
  /** Set if a `txn` step cannot have this argument, because its result differs between nodes. */
  readonly notInStep?: true;
  /** Set if only a client library or the gateway has a use for this argument, so that HTTP callers cannot set it. */
  readonly notOverHttp?: true;
  /** Set if the methods of the client do not offer this argument as an option. */
  readonly notInLibrary?: true;
  /** The nested arguments of an argument that is a map, such as a `node`. */
  readonly fields?: ArgumentTable;
};

const YEAR_MS = 31_536_000_000;
const KEY = { type: 'key' } as const;
const VALUE = { type: 'value' } as const;
const EXPECT = { type: 'expect' } as const;
const LEASE_OPTION = { type: 'leaseOption', optional: true } as const;
const BOUND = { type: 'bound', optional: true } as const;
const UINT = { type: 'uint', min: 0, max: Number.MAX_SAFE_INTEGER } as const;
const POSITIVE_UINT = { ...UINT, min: 1 } as const;
const OFFER = { type: 'uint', optional: true, since: FEATURES.sessionOffers } as const;
const SESSION_TTL = { type: 'uint', min: 1, max: YEAR_MS } as const;
const TTL = {
  ...SESSION_TTL,
  max: 100 * YEAR_MS,
  earlier: { max: YEAR_MS, until: FEATURES.longTtl },
} as const;
const KEY_TTL = { ...TTL, optional: true, since: FEATURES.keyTtl } as const;
const FLAG = { type: 'boolean', optional: true, defaultValue: false } as const;
const V4_FLAG = { ...FLAG, since: 4 } as const;
const FILTER = {
  type: 'filter',
  optional: true,
  since: FEATURES.watchSelectors,
  notOverHttp: true,
  notInLibrary: true,
} as const;
/** The grant to revoke a lease does not cover keys, so the gateway does not offer this argument. */
const LOCK_KEY = {
  ...KEY,
  optional: true,
  since: FEATURES.lockWait,
  notOverHttp: true,
  notInLibrary: true,
} as const;
const KEY_RANGE = { from: BOUND, to: BOUND, prefix: BOUND } as const;
export const MEMBER = { type: 'member', min: 1, max: NODE_MAX } as const;
const ENDPOINT = { type: 'endpoint' } as const;
/**
 * The `limit` argument, which caps the entries or changes in a reply. Its maximum is lower in a
 * `txn` step, because every node executes the step.
 */
const STEP_LIMIT = {
  type: 'uint',
  optional: true,
  min: 1,
  max: 100,
  defaultValue: Infinity,
} as const;
const LIMIT = { ...STEP_LIMIT, max: 10_000, defaultValue: 1_000, inStep: STEP_LIMIT } as const;

export const CONDITION = { key: KEY, expect: EXPECT } as const;

/**
 * A node and its endpoints. `http` is accepted and ignored, so that a node's entry in a
 * configuration file can be passed unchanged.
 */
const NODE_FIELDS = {
  id: MEMBER,
  peer: ENDPOINT,
  client: ENDPOINT,
  events: ENDPOINT,
  http: { type: 'value', optional: true },
  incarnation: { ...UINT, optional: true },
} as const;
const SUPPORTED_VERSION = {
  type: 'uint',
  optional: true,
  min: OLDEST_VERSION,
  max: VERSION_MAX,
} as const;
const NEW_NODE = { type: 'node', fields: { ...NODE_FIELDS, version: SUPPORTED_VERSION } } as const;
/** An existing member has no `version` argument, because it reports its own version. */
const EXISTING_NODE = { type: 'node', fields: NODE_FIELDS } as const;
/** The member is named by `node`, because `id` is already the request ID. */
const MEMBER_ARGS = { node: MEMBER } as const;

const WRITE_KEY = { ...WRITE, touches: 'key', isStep: true } as const;
const READ_KEYS = {
  ...PLAIN_READ,
  acceptsQuorum: true,
  prefersQuorum: true,
  isStep: true,
  amplification: 'low',
} as const;
const LEASE = { ...WRITE, touches: 'leases', isUpkeep: true } as const;
/** Clients need a session in order to delete keys, and `client.sessions` bounds their space. */
const SESSION = { ...WRITE, touches: 'sessions', mayGrow: false, needs: null } as const;
const CHANGE = {
  ...WRITE,
  kind: 'change',
  needs: null,
  role: 'admin',
  isAudited: true,
  touches: 'members',
  mayGrow: false,
  renewsTtl: false,
} as const;
/** The operations of the first release that concern nodes. See `overridesMachine`. */
const RESERVED = { since: 1, overridesMachine: true } as const;
const LOCAL_QUERY = {
  ...PLAIN_READ,
  kind: 'local',
  touches: 'node',
  needs: null,
  args: {},
} as const;

export const OPERATIONS = {
  put: {
    ...WRITE_KEY,
    needs: needs.writesKey,
    since: 1,
    mayGrow: true,
    renewsTtl: false,
    args: { key: KEY, value: VALUE, lease: LEASE_OPTION, ttl: KEY_TTL },
    help: 'set KEY to VALUE, which is parsed as JSON or else stored as a string',
  },
  get: {
    ...READ_KEYS,
    needs: needs.readsKey,
    since: 1,
    touches: 'key',
    args: {
      key: KEY,
      withTtl: { ...FLAG, since: FEATURES.keyTtl, notInStep: true },
      ...READ_OPTIONS,
    },
    help: 'read the value of KEY',
  },
  'get.logged': {
    ...WRITE,
    // It is useful only in a session, and the gateway's own client sends it where it is needed.
    needs: null,
    since: FEATURES.loggedGets,
    mayGrow: false,
    // The result has `remaining`.
    renewsTtl: true,
    touches: 'key',
    args: { key: KEY },
  },
  delete: {
    ...WRITE_KEY,
    needs: needs.writesKey,
    since: 1,
    mayGrow: false,
    renewsTtl: false,
    isRepeatable: true,
    args: { key: KEY },
    help: 'delete KEY',
  },
  cas: {
    ...WRITE_KEY,
    needs: needs.writesKey,
    since: 1,
    mayGrow: true,
    amplification: 'low',
    renewsTtl: false,
    args: {
      key: KEY,
      expect: EXPECT,
      value: VALUE,
      lease: { ...LEASE_OPTION, since: FEATURES.keepLease },
      ttl: KEY_TTL,
    },
    help: 'set KEY to VALUE if KEY matches the expectation: absent, rev:N, or a value',
  },
  increment: {
    ...WRITE_KEY,
    needs: needs.writesKey,
    since: 4,
    mayGrow: true,
    renewsTtl: false,
    args: { key: KEY, by: { type: 'int64', optional: true }, ttl: { ...KEY_TTL, since: 5 } },
  },
  expire: {
    ...WRITE_KEY,
    needs: needs.writesKey,
    since: 5,
    mayGrow: true,
    amplification: 'high',
    renewsTtl: false,
    args: { key: KEY, ttl: { ...TTL, optional: true } },
  },
  range: {
    ...READ_KEYS,
    needs: needs.readsRange,
    since: 1,
    touches: 'keys',
    args: {
      ...KEY_RANGE,
      limit: LIMIT,
      reverse: V4_FLAG,
      keysOnly: V4_FLAG,
      countOnly: V4_FLAG,
      ...READ_OPTIONS,
    },
  },
  'delete.range': {
    ...WRITE,
    needs: needs.writesRange,
    since: 4,
    mayGrow: false,
    renewsTtl: false,
    touches: 'keys',
    isStep: true,
    isAudited: true,
    args: { ...KEY_RANGE, prefix: { ...BOUND, isSelector: true }, all: FLAG },
  },
  txn: {
    ...WRITE,
    needs: needs.runsTxn,
    since: 1,
    mayGrow: true,
    renewsTtl: false,
    touches: 'keys',
    args: {
      if: { type: 'conditions', optional: true },
      // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
      then: { type: 'steps', optional: true },
      else: { type: 'steps', optional: true },
    },
  },
  changes: {
    ...READ,
    needs: needs.readsPrefix,
    since: 1,
    acceptsQuorum: true,
    needsClusterId: true,
    touches: 'keys',
    args: {
      since: UINT,
      prefix: BOUND,
      limit: LIMIT,
      withLeases: { ...FLAG, since: FEATURES.leasesInReads },
      keys: FILTER,
      prefixes: FILTER,
      ...READ_OPTIONS,
    },
    help: 'list the changes after revision SINCE',
  },
  'lease.grant': {
    ...LEASE,
    needs: needs.grantsLease,
    since: 1,
    mayGrow: true,
    renewsTtl: true,
    args: { ttl: TTL, owner: OWNER, leasesMax: { ...UINT, ...GATEWAY_OPTION } },
    help: 'grant a lease that expires after TTL ms unless it is renewed',
  },
  'lease.keep': {
    ...LEASE,
    needs: needs.usesLease,
    since: 1,
    mayGrow: false,
    isRepeatable: true,
    usesReserve: true,
    renewsTtl: true,
    isIdempotent: true,
    args: { lease: POSITIVE_UINT },
    help: 'renew a lease for its full TTL',
  },
  'lease.revoke': {
    ...LEASE,
    needs: needs.usesLease,
    since: 1,
    mayGrow: false,
    renewsTtl: false,
    isRepeatable: true,
    usesReserve: true,
    args: {
      lease: POSITIVE_UINT,
      unused: { ...FLAG, since: 5 },
      deleteKey: LOCK_KEY,
      crashed: { ...FLAG, since: FEATURES.crashReports, notOverHttp: true, notInLibrary: true },
    },
    isAudited: true,
    help: 'revoke a lease and delete its keys',
  },
  'lease.get': {
    ...READ,
    needs: needs.usesLease,
    since: 4,
    // A deposed leader would reply `LEASE_EXPIRED` for a lease that its successor has granted.
    acceptsQuorum: false,
    needsClusterId: true,
    touches: 'leases',
    args: { lease: POSITIVE_UINT, ...READ_OPTIONS },
  },
  'lease.list': {
    ...READ,
    needs: needs.readsEverything,
    since: 4,
    acceptsQuorum: true,
    needsClusterId: false,
    touches: 'leases',
    args: {
      from: { ...UINT, optional: true, defaultValue: 0 },
      limit: { ...LIMIT, defaultValue: LIMIT.max },
      ...READ_OPTIONS,
    },
  },
  'lock.join': {
    ...WRITE,
    // The gateway cannot repeat a reply that its caller has lost, and the key would block the lock.
    needs: null,
    since: FEATURES.lockJoin,
    mayGrow: true,
    amplification: 'low',
    renewsTtl: true,
    touches: 'keys',
    args: { prefix: KEY, value: VALUE, ttl: TTL, ifFree: FLAG },
  },
  'lock.wait': {
    ...READ,
    needs: null,
    since: FEATURES.lockWait,
    canWait: true,
    acceptsQuorum: false,
    needsClusterId: true,
    touches: 'keys',
    args: { prefix: KEY, key: KEY, rev: POSITIVE_UINT, to: BOUND, wait: WAIT, ...READ_OPTIONS },
  },
  'session.open': {
    ...SESSION,
    since: 1,
    renewsTtl: true,
    args: {
      ttl: { ...SESSION_TTL, optional: true, defaultValue: 60_000 },
      offer: { ...OFFER, min: OFFERED_ID_COUNT, max: 2 * OFFERED_ID_COUNT - 1 },
      offeredAt: { ...OFFER, min: 0, max: 2 ** 47 },
    },
  },
  'session.keep': {
    ...SESSION,
    since: 1,
    usesReserve: true,
    renewsTtl: true,
    isIdempotent: true,
    args: { session: POSITIVE_UINT },
  },
  'session.close': {
    ...SESSION,
    since: 1,
    renewsTtl: false,
    args: { session: POSITIVE_UINT },
  },
  ...QUEUE_OPERATIONS,
  'channel.send': {
    ...WRITE,
    needs: needs.sends,
    since: 1,
    sharesName: true,
    kind: 'send',
    touches: 'channels',
    mayGrow: false,
    renewsTtl: false,
    args: {
      channel: { type: 'queue' },
      values: { type: 'valueSpans' },
      sender: { ...UINT, optional: true, notOverHttp: true },
      number: { ...UINT, max: 2 ** 52, optional: true, notOverHttp: true },
      moved: { ...UINT, optional: true, notOverHttp: true },
      lazy: { ...FLAG, notOverHttp: true },
      others: { type: 'valueSpans', optional: true, notOverHttp: true },
    },
  },
  status: { ...LOCAL_QUERY, ...RESERVED, help: 'show the status of one node' },
  members: { ...LOCAL_QUERY, ...RESERVED, help: 'list the members of the cluster' },
  digest: { ...LOCAL_QUERY, since: 3 },
  page: {
    ...LOCAL_QUERY,
    since: 3,
    help: "get a link that logs in to a node's dashboard, once and within a minute",
  },
  'member.add': {
    ...CHANGE,
    ...RESERVED,
    args: { node: NEW_NODE, learner: FLAG },
  },
  'member.promote': {
    ...CHANGE,
    ...RESERVED,
    args: MEMBER_ARGS,
    help: 'promote learner ID to a voter',
  },
  'member.demote': {
    ...CHANGE,
    ...RESERVED,
    args: MEMBER_ARGS,
    help: 'demote voter ID to a learner',
  },
  'member.remove': {
    ...CHANGE,
    ...RESERVED,
    args: MEMBER_ARGS,
    help: 'remove node ID from the cluster; the node then exits',
  },
  'member.update': { ...CHANGE, ...RESERVED, args: { node: EXISTING_NODE } },
  'member.change': { ...CHANGE, ...RESERVED, args: { changes: { type: 'changes' } } },
  transfer: {
    ...CHANGE,
    ...RESERVED,
    kind: 'transfer',
    args: { to: { ...MEMBER, optional: true } },
    help: 'transfer leadership to node ID, or to the first voter that is ready',
  },
  snapshot: {
    ...LOCAL_QUERY,
    ...RESERVED,
    kind: 'snapshot',
    role: 'admin',
    isAudited: true,
    help: "take a snapshot of one node's database now",
  },
  defrag: {
    ...LOCAL_QUERY,
    since: 1,
    kind: 'snapshot',
    role: 'admin',
    isAudited: true,
    sharesName: true,
    args: { dropHistory: { type: 'boolean', optional: true, defaultValue: false } },
    help: "return the unused space in one node's files to the file system",
  },
} as const satisfies Record<string, OperationSpec>;

type OperationTable = typeof OPERATIONS;
export type OperationName = keyof OperationTable;
/** The names of the operations that match a filter, such as `OperationsWith<{ kind: 'read' }>`. */
export type OperationsWith<Filter extends Partial<OperationSpec>> = {
  [Name in OperationName]: OperationTable[Name] extends Filter ? Name : never;
}[OperationName];

export type ParsedArguments<Args extends ArgumentTable> = {
  readonly [Name in keyof Args]: ArgumentValues[Args[Name]['type']] | NullIfOmitted<Args[Name]>;
};
type NullIfOmitted<Arg extends Argument> = Arg extends { optional: true }
  ? Arg extends { defaultValue: unknown }
    ? never
    : null
  : never;

/** An operation with its parsed arguments, such as `ParsedOperation<'get'>`. */
export type ParsedOperation<Name extends OperationName> = {
  [Op in Name]: { readonly op: Op } & ParsedArguments<OperationTable[Op]['args']>;
}[Name];

const OPERATIONS_BY_NAME: ReadonlyMap<string, OperationSpec> = new Map(
  Object.entries<OperationSpec>({ ...OPERATIONS, ...MACHINE_OPERATIONS }),
);

/**
 * Formats the error for a feature that needs a higher cluster version than is enabled. The text is
 * frozen: it can be stored in a session, and released workers search it for "requires cluster
 * version". Programs read `requiresVersion` in the error reply instead.
 */
export function formatVersionError(feature: string, since: number, version: number): string {
  return (
    `${feature} requires cluster version ${since}, but the cluster is at version ${version}; ` +
    'it is enabled once every node runs a release that supports it'
  );
}

/**
 * Returns undefined for an unknown operation, which a custom state machine may still support.
 *
 * @param isBuiltIn Set it if the request is known to mean the built-in operation. Otherwise an
 * operation whose name is not reserved counts as unknown, here and in the functions below.
 */
export function findOperation(op: string, isBuiltIn = false): OperationSpec | undefined {
  const operation = OPERATIONS_BY_NAME.get(op);
  if (operation === undefined) return undefined;
  const isReserved = !hasFeature(operation.since, 'sharedNames') && !operation.sharesName;
  return isBuiltIn || isReserved ? operation : undefined;
}

/** Returns whether `op` takes a `seq` in a session. All writes do, except `session.*`. */
export function takesSessionSeq(op: string, isBuiltIn = false): boolean {
  const operation = findOperation(op, isBuiltIn);
  return operation?.kind === 'write' && operation.touches !== 'sessions';
}

/** Returns whether `op` opens, renews or closes a session. */
export function isSessionOperation(op: string): boolean {
  return OPERATIONS_BY_NAME.get(op)?.touches === 'sessions';
}

/** Returns whether `op` may be retried when the outcome of an earlier attempt is unknown. */
export function isIdempotentOperation(op: string, isBuiltIn = false): boolean {
  return findOperation(op, isBuiltIn)?.isIdempotent ?? false;
}

/** Returns whether `op` changes no replicated state. An unknown operation counts as a write. */
export function isReadOnly(op: string, isBuiltIn = false): boolean {
  const kind = findOperation(op, isBuiltIn)?.kind;
  return kind === 'read' || kind === 'local' || kind === 'snapshot';
}

/** Returns whether `op` is a membership change whose only argument is a member ID. */
export function takesMemberIdOnly(op: string): boolean {
  return OPERATIONS_BY_NAME.get(op)?.args === MEMBER_ARGS;
}

export type ArgumentValues = {
  readonly key: Key;
  readonly value: Raw;
  readonly expect: Expectation;
  readonly leaseOption: NonNullable<LeaseOption>;
  readonly filter: readonly string[];
  /** A range bound or a key prefix. Unlike a key, it may be empty. */
  readonly bound: string;
  readonly uint: number;
  readonly int64: bigint;
  readonly boolean: boolean;
  readonly mode: string;
  readonly quorum: readonly number[];
  readonly member: number;
  readonly endpoint: string;
  readonly node: Member;
  readonly conditions: readonly ParsedArguments<typeof CONDITION>[];
  readonly steps: readonly TxnStep[];
  readonly changes: readonly MemberChange[];
  readonly queue: string;
  readonly values: readonly Raw[];
  /** Values that are only passed on. A view of each would cost more than the rest of the request. */
  readonly valueSpans: readonly Span[];
  readonly ids: readonly number[];
  readonly labels: readonly (Key | null)[];
  readonly releaseKind: ReleaseKind;
  readonly jobState: JobState;
  readonly jobResults: readonly JobResult[];
  readonly reason: string;
  readonly repeat: Repeat;
  readonly keepDead: KeepDead;
  readonly rateLimit: RateLimit;
};

/** A key as a string, and as the UTF-8 bytes that determine its order (a view of the frame). */
export type Key = { readonly text: string; readonly bytes: Uint8Array };

/** The lease to attach to a key: an ID, `keep` for its current lease or TTL, or null for none. */
export type LeaseOption = number | 'keep' | null;

/**
 * A condition on a key: it has this value (see `sameValue`), was last written or created at this
 * revision, or is absent.
 */
export type Expectation =
  | { readonly kind: 'value'; readonly value: Raw }
  | { readonly kind: 'rev' | 'created'; readonly rev: number }
  | { readonly kind: 'absent' };

/** One step of a `txn`. Steps run in order, and each sees the effects of the earlier ones. */
export type TxnStep = {
  [Name in OperationsWith<{ isStep: true }>]: Omit<
    ParsedOperation<Name>,
    keyof typeof READ_OPTIONS | 'withTtl'
  >;
}[OperationsWith<{ isStep: true }>];

/** The step of one operation, such as `Step<'put'>`. */
export type Step<Name extends TxnStep['op']> = Extract<TxnStep, { op: Name }>;

export type MemberChange = ParsedOperation<
  Exclude<OperationsWith<{ kind: 'change' }>, 'member.change'>
>;
