/** The argument and result types of the client's methods. See docs/api/operations.md. */

import type { OPERATIONS } from '../../protocol/client/operations.ts';

/** The options that select the consistency of a read. */
export type ReadOptions = {
  /**
   * The consistency level. A `linearizable` read sees every acknowledged write. A `lease` read does
   * too, provided that clock drift is bounded. A `stale` read may return older data.
   * @default 'linearizable'
   */
  readonly read?: 'linearizable' | 'lease' | 'stale' | undefined;
  /** The minimum store revision that the read must see. */
  readonly atLeast?: number | undefined;
};

/** The lease that a write attaches its key to. */
export type PutOptions = {
  /**
   * The lease to attach the key to; the key is deleted when the lease expires. Pass `'keep'` to
   * retain the key's current lease or TTL. If omitted, the key has neither.
   */
  readonly lease?: number | 'keep' | undefined;
};

/** The TTL that a write gives its key. */
export type TtlOptions = {
  /** The key expires this many milliseconds after the write, unless it is overwritten first. */
  readonly ttlMs?: number | undefined;
};

/** The lease or the TTL that `cas` and `update` give the key. */
export type CasOptions = PutOptions & TtlOptions;

/** The result of granting or renewing a lease. */
export type LeaseResult = {
  /** The lease ID. */
  readonly lease: number;
  /** The TTL in milliseconds. */
  readonly ttl: number;
  /** The log index of the write. */
  readonly index: number;
};

/** A lease and the time until it expires unless it is renewed. Times are in milliseconds. */
export type LeaseSummary = {
  readonly lease: number;
  readonly ttl: number;
  readonly remaining: number;
};

/**
 * A lease with the `keys` that are attached to it. `at` is the store revision that the read saw.
 */
export type LeaseInfo = LeaseSummary & { readonly keys: readonly string[]; readonly at: number };

/** The options of `get`. */
export type GetOptions = ReadOptions & {
  /** Adds `remaining` to the result if the key has a TTL or a lease. */
  readonly withTtl?: boolean | undefined;
};

/** The result of `revokeLease`. */
export type RevokeResult = PutResult & LeaseResult;

type PageOptions = ReadOptions & {
  /**
   * Asks for one page of at most this many results and about 1 MiB; check `more` in the result. Without it,
   * the call returns everything, or fails with `TOO_LARGE` if that needs over a quarter of the heap.
   */
  readonly limit?: number | undefined;
};

/** The options of `range`. */
export type RangeOptions = PageOptions & {
  /** Returns the keys in descending order. For the next page, set `to` to the last key. */
  readonly reverse?: boolean | undefined;
  /** Omits `value` from the entries. */
  readonly keysOnly?: boolean | undefined;
};

/** The options of `count`. */
export type CountOptions = ReadOptions & Pick<PrefixOptions, 'from' | 'to'>;

/** The options of `readAll`. */
export type ReadAllOptions = ReadOptions & {
  /** Reads the keys that start with this prefix. If it is omitted, all keys are read. */
  readonly prefix?: string | undefined;
};

/** All keys under a prefix as of the revision `at`, in byte order. */
export type ReadAllResult<Value = unknown> = {
  readonly entries: readonly KeyValue<Value>[];
  /** The store revision that the read saw. */
  readonly at: number;
};

/** The options of `deletePrefix` and `deleteRange`. */
export type DeleteRangeOptions = {
  /** Confirms that a range without bounds is meant to delete every key. */
  readonly all?: boolean | undefined;
  /**
   * Pass false to delete any number of keys, in parts. Other clients can then see some of the keys
   * deleted, and a key that is written during the call may remain.
   * @default true
   */
  readonly atomic?: boolean | undefined;
};

/** `deleted` is the number of deleted keys. */
export type DeleteRangeResult = PutResult & { readonly deleted: number };

/** `value` is the counter after the increment. It is a bigint if a number would not be exact. */
export type IncrementResult<Value = number> = PutResult & {
  readonly value: Value;
  /**
   * With `ttlMs`: the time in milliseconds until the key expires. It is absent if the key existed
   * without a TTL or a lease.
   */
  readonly remaining?: number;
};

/** The options of `increment`. */
export type IncrementOptions = {
  /** If the call creates the key, the key expires after this many milliseconds. */
  readonly ttlMs?: number | undefined;
};

/** `found` is false if the key does not exist, in which case nothing was written. */
export type ExpireResult = PutResult & { readonly found: boolean };

/** Restricts a prefix query to the keys from `from` (inclusive) to `to` (exclusive). */
export type PrefixOptions = RangeOptions & {
  /** The first key to include. */
  readonly from?: string | undefined;
  /** The first key to exclude. */
  readonly to?: string | undefined;
};

/** The result of a write. */
export type PutResult = {
  /** The store revision after the write. */
  readonly rev: number;
  /** The log index of the write. */
  readonly index: number;
};

/** The result of `delete`. `deleted` is true if the key existed. */
export type DeleteResult = PutResult & { readonly deleted: boolean };

/**
 * A condition on a key: it has this value, was last written at this revision, was created at this
 * revision, or is absent.
 */
export type Expect =
  | { readonly value: unknown }
  | { readonly rev: number }
  | { readonly created: number }
  | { readonly absent: true };

/** The result of `cas`. `swapped` is true if the key matched and was written. */
export type CasResult<Value = unknown> = PutResult & {
  readonly swapped: boolean;
  /** The key's current value, if the comparison failed and the key exists. */
  readonly current?: Value;
};

type StoredFields<Value> = {
  readonly value: Value;
  /** The revision of the last write to the key. */
  readonly rev: number;
  /** The revision at which the key was created. */
  readonly created: number;
  /** The number of writes to the key since it was created. */
  readonly version: number;
  /** The lease that the key is attached to, if it has one. */
  readonly lease?: number;
};

/** A key with its value and metadata. */
export type KeyValue<Value = unknown> = StoredFields<Value> & { readonly key: string };

/** The result of `get` for an existing key. `at` is the store revision that the read saw. */
export type GetResult<Value = unknown> = StoredFields<Value> & {
  readonly found: true;
  /** With `withTtl`: the time in milliseconds until the key expires. */
  readonly remaining?: number;
  /** The store revision that the read saw. */
  readonly at: number;
};

/**
 * The result of `get` for a missing key. The fields of a stored key are typed as `undefined`, so
 * you can destructure the result without checking `found` first.
 */
export type MissingKeyResult = { readonly [Name in keyof StoredFields<never>]?: undefined } & {
  readonly found: false;
  readonly remaining?: undefined;
  /** The store revision that the read saw. */
  readonly at: number;
};

/** The keys of a range, or one page of them. To type the values, cast it: `as RangeResult<Order>`. */
export type RangeResult<Value = unknown> = {
  readonly entries: readonly KeyValue<Value>[];
  /** True if `limit` was given and there are further keys. Request the next page starting after the last key. */
  readonly more: boolean;
  /** The store revision that the read saw. */
  readonly at: number;
};

/**
 * An operation name. Editors suggest the built-in ones; a custom state machine may define others.
 */
export type AnyOperation = keyof typeof OPERATIONS | (string & Record<never, never>);

/** When a job repeats: at the ticks of a cron expression, or at an interval that starts with the publish. */
export type RepeatOptions =
  | {
      /** A cron expression with five fields, or six of which the first is the second, or a name such as `@daily`. */
      readonly cron: string;
      /**
       * An IANA time zone, such as `Europe/Berlin`.
       * @default 'UTC'
       */
      readonly timeZone?: string | undefined;
      readonly everyMs?: undefined;
    }
  | { readonly everyMs: number; readonly cron?: undefined; readonly timeZone?: undefined };

/** One operation in a transaction, such as `{ op: 'put', key: 'a', value: 1 }`. */
export type TxnOp =
  | ({ readonly op: 'put'; readonly key: string; readonly value: unknown } & CasOptions)
  | ({
      readonly op: 'cas';
      readonly key: string;
      readonly expect: Expect;
      readonly value: unknown;
    } & CasOptions)
  | { readonly op: 'get' | 'delete'; readonly key: string }
  | ({
      readonly op: 'increment';
      readonly key: string;
      readonly by?: number | bigint | undefined;
    } & IncrementOptions)
  | { readonly op: 'expire'; readonly key: string; readonly ttlMs: number | null }
  // A range without a prefix needs both bounds. Only null is an open bound.
  | ({
      readonly op: 'delete.range';
      readonly prefix?: string | undefined;
      readonly from?: string | null | undefined;
      readonly to?: string | null | undefined;
    } & Pick<DeleteRangeOptions, 'all'>)
  | ({
      readonly op: 'range';
      readonly prefix?: string | undefined;
      readonly countOnly?: boolean | undefined;
    } & Omit<PrefixOptions, keyof ReadOptions>)
  | {
      readonly op: 'queue.publish';
      readonly queue: string;
      readonly values: readonly unknown[];
      readonly delayMs?: number | undefined;
      /** A `Date` or epoch milliseconds. */
      readonly at?: Date | number | undefined;
      readonly priority?: number | undefined;
      readonly once?: string | undefined;
      readonly unique?: string | undefined;
      readonly replace?: boolean | undefined;
      /** A step with a key has exactly one value. */
      readonly key?: string | undefined;
      readonly maxAttempts?: number | undefined;
      readonly repeat?: RepeatOptions | undefined;
      readonly group?: string | undefined;
    }
  | ({ readonly op: 'queue.remove'; readonly queue: string } & (
      | { readonly ids: readonly number[] }
      | { readonly key: string }
    ))
  | {
      readonly op: 'queue.ack';
      readonly queue: string;
      readonly claim: number;
      readonly ids: readonly number[];
    };

/** A condition for the `if` of a transaction. It holds if `key` matches `expect`. */
export type Condition = { readonly key: string; readonly expect: Expect };

/** An atomic transaction. It runs `then` if every condition in `if` holds, and `else` otherwise. */
export type Txn = {
  readonly if?: readonly Condition[] | undefined;
  readonly then?: readonly TxnOp[] | undefined;
  readonly else?: readonly TxnOp[] | undefined;
};

/** The result of `txn`. */
export type TxnResult = PutResult & {
  /** True if every condition held, so that `then` ran. */
  readonly succeeded: boolean;
  /** The result of each step that ran, in order. */
  readonly results: readonly { readonly [field: string]: unknown }[];
};

/** A write to one key at the revision `rev`. It has either the new `value` or `deleted: true`. */
export type Change<Value = unknown> = {
  readonly rev: number;
  readonly key: string;
  /**
   * Set by `changes` if the same log entry made a later change that matches the prefix.
   * Watches omit it; use `watch.batches()` instead.
   */
  readonly continues?: true;
} & (
  | { readonly value: Value; readonly deleted?: never }
  | { readonly value?: undefined; readonly deleted: true }
);

/**
 * The options of `changes`. With `prefix`, it returns only the changes to keys that start with it.
 */
export type ChangesOptions = PageOptions & { readonly prefix?: string | undefined };

/** Changes in revision order. `more` is true if `limit` was given and there are further ones. */
export type ChangesResult<Value = unknown> = {
  readonly changes: readonly Change<Value>[];
  /** The store revision that the read saw. */
  readonly at: number;
  readonly more: boolean;
  /** Set if every change without `continues` is known to be the last one of its log entry. */
  readonly boundaries?: true;
  /** The jumps of the revision that restores have caused after `since`, if any. */
  readonly gaps?: readonly (readonly [from: number, to: number])[];
};

/** The status of one node, and of the cluster as that node sees it. */
export type Status = {
  readonly node: number;
  readonly cluster: string;
  /**
   * The cluster ID, which is generated when a cluster is bootstrapped or restored. Revisions and
   * leases are only meaningful within one cluster ID.
   */
  readonly history?: number;
  readonly role: string;
  readonly term: number;
  /** The ID of the leader, or null if the node does not know of one. */
  readonly leader: number | null;
  /** The highest log index that the node knows to be committed. */
  readonly commit: number;
  /** The highest log index that the node has applied. */
  readonly applied: number;
  /** The store revision that the node has applied. */
  readonly rev: number;
  /** The index of the last entry in the node's log. */
  readonly last: number;
  /** The index of the first entry in the node's log. */
  readonly first: number;
  /** The IDs of the cluster's members. `membersIndex` is the log index of that membership. */
  readonly members: readonly number[];
  readonly membersIndex?: number;
  /** The enabled cluster version, as far as the node knows. */
  readonly clusterVersion?: number;
  /** The versions of a custom state machine. Absent if it has none. */
  readonly machine?: {
    /** The version that this node's code implements. */
    readonly version: number;
    /** The version in effect. */
    readonly enabled: number;
    /** The members that run an older version than another member, or are not connected. */
    readonly heldBackBy: readonly number[];
    /** Why `upgrade` failed on a copy of the state. The leader also reports the failures of other members. */
    readonly upgradeError?: string;
  };
  /** The writes of a custom state machine whose names clients would take for reads. */
  readonly customWrites?: readonly string[];
  /** Whether the cluster keeps one client's calls for a key in order. */
  readonly keyOrder?: boolean;
  /** The nodes whose database differs from this node's. */
  readonly differing?: readonly number[];
  /** The peers that the node has rejected in the last 10 seconds. Absent if there are none. */
  readonly conflicts?: readonly {
    readonly node: number;
    readonly reason: 'cluster' | 'data' | 'machine';
  }[];
  /** The nodes that `bootstrap: all` is waiting for. Absent if there are none. */
  readonly awaited?: readonly number[];
  /** The members from which no direct message has arrived lately. Absent if there are none. */
  readonly silent?: readonly number[];
  /** The results of the health checks (docs/operating.md#health). */
  readonly health?: {
    /** The node's failed checks. A leader adds those that it observes in the other members. */
    readonly problems: readonly {
      readonly node: number;
      readonly check: string;
      readonly message: string;
    }[];
    /** How many more voters can fail without affecting writes. Only a leader reports it. */
    readonly failuresTolerated?: number;
  };
  /** The node's disk space in bytes, and the limit that `node` has reached (docs/operating.md#full-disks). */
  readonly space?: {
    readonly free?: number;
    readonly required: number;
    /** The live data, and the most that this node's disk can hold. */
    readonly data?: number;
    readonly dataLimit?: number;
    readonly stored?: number;
    readonly quota?: number;
    readonly limit: 'disk' | 'quota' | null;
    readonly node: number | null;
  };
  /** Whether the node can serve a backup over the network. */
  readonly backups?: boolean;
  /** Whether the node serves channels. */
  readonly channels?: boolean;
  /** Whether the node accepts the messages of several channels in one request. */
  readonly bundles?: boolean;
  /** The time since the node started, in milliseconds. */
  readonly uptime: number;
  readonly version: string;
  /** Whether the node accepts several requests in one frame. */
  readonly packed?: boolean;
  /** The node's ID for the `quorum` argument of a read, if it can be part of a quorum. */
  readonly quorumId?: number;
  /**
   * A fingerprint of the node's authorized CURVE keys, for comparing nodes. Absent without
   * authentication.
   */
  readonly keys?: string;
  /** Why the node cannot use some files of its key directory. Absent if it can use all of them. */
  readonly keyProblems?: readonly string[];
};

/** A node's ID and endpoints. Each endpoint has the form `tcp://HOST:PORT`. */
export type NodeToAdd = {
  readonly id: number;
  /** The endpoint for other nodes. */
  readonly peer: string;
  /** The endpoint for clients. */
  readonly client: string;
  /** The endpoint that publishes events. */
  readonly events: string;
  /** The incarnation of the node's data directory. If omitted, the first one seen is recorded. */
  readonly incarnation?: number | null;
  /** The highest cluster version that the node supports, if known. */
  readonly version?: number;
};

/** A cluster member. */
export type Member = Required<Omit<NodeToAdd, 'version'>> & {
  readonly role: 'voter' | 'learner';
  readonly version?: number;
  /** The version of a custom state machine on that member, or null if it is not connected. */
  readonly machineVersion?: number | null;
};

/** The last log index in the node's newest snapshot, and the size of that snapshot. */
export type SnapshotResult = { readonly index: number; readonly bytes: number };

/** The ID and the term of the leader after a leadership transfer. */
export type TransferResult = { readonly leader: number; readonly term: number };

/** The membership of the cluster. */
export type MembersResult = {
  readonly members: readonly Member[];
  /** Whether the configuration is joint, so that decisions need both the old and the new voters. */
  readonly joint: boolean;
  /** The log index of this configuration, or 0 for the initial members. */
  readonly index: number;
  /** Whether the replying node knows that this configuration is committed. */
  readonly committed: boolean;
  /** The learners that are still catching up. Only the leader reports them. */
  readonly catchingUp: readonly LearnerProgress[];
};

/**
 * The progress of a learner. It has the log up to `match`, and its catch-up round ends at `target`.
 */
export type LearnerProgress = {
  readonly id: number;
  readonly match: number;
  readonly target: number;
  readonly round: number;
};

/** One step of `changeMembers`. */
export type MemberChange =
  | { readonly op: 'add'; readonly node: NodeToAdd; readonly learner?: boolean }
  | { readonly op: 'update'; readonly node: NodeToAdd }
  | { readonly op: 'promote' | 'demote' | 'remove'; readonly id: number };
