/** Arguments and results of the operations a client offers by name (docs/protocol.md). */

import type { OPERATIONS } from '../protocol/client/operations.ts';

export type ReadOptions = {
  /** `linearizable` sees all acknowledged writes, `lease` too unless clocks run apart. */
  readonly read?: 'linearizable' | 'lease' | 'stale' | undefined;
  readonly atLeast?: number | undefined;
};

export type PutOptions = {
  /** The key goes when this lease ends. `keep`: that which holds it already. Left out: none. */
  readonly lease?: number | 'keep' | undefined;
};

export type TtlOptions = {
  /** The key ends so long after it was written, in ms, unless it is written again before. */
  readonly ttlMs?: number | undefined;
};

export type CasOptions = PutOptions;

export type LeaseResult = {
  readonly lease: number;
  readonly ttl: number;
  readonly index: number;
};

export type RevokeResult = PutResult & LeaseResult;

export type RangeOptions = ReadOptions & {
  /** Most entries; the node has a limit of its own, and `more` says whether some are left. */
  readonly limit?: number | undefined;
};

/** Of the keys with a prefix, those from `from` on and before `to`. */
export type PrefixOptions = RangeOptions & {
  readonly from?: string | undefined;
  readonly to?: string | undefined;
};

export type PutResult = {
  readonly rev: number;
  readonly index: number;
};

export type DeleteResult = PutResult & { readonly deleted: boolean };

export type Expect =
  | { readonly value: unknown }
  | { readonly rev: number }
  | { readonly absent: true };

export type CasResult<Value = unknown> = PutResult & {
  readonly swapped: boolean;
  /** What the key was instead, if it was there. */
  readonly current?: Value;
};

type StoredFields<Value> = {
  readonly value: Value;
  /** Rev of the last write to the key. */
  readonly rev: number;
  readonly created: number;
  readonly version: number;
};

export type KeyValue<Value = unknown> = StoredFields<Value> & { readonly key: string };

/** `at` is the rev of the state that the read saw. */
export type GetResult<Value = unknown> = StoredFields<Value> & {
  readonly found: true;
  readonly at: number;
};

/** What a key has that is there it has not, so that one can ask for both at once. */
export type MissingKeyResult = { readonly [Name in keyof StoredFields<never>]?: undefined } & {
  readonly found: false;
  readonly at: number;
};

/** A page of keys. For the type of the values write `as Entries<Order>`. */
export type RangeResult<Value = unknown> = {
  readonly entries: readonly KeyValue<Value>[];
  /** True if a limit left some out: ask again from the last key on. */
  readonly more: boolean;
  readonly at: number;
};

/** Any operation by its name. Editors offer those that there are; a state machine of a user has others. */
export type AnyOperation = keyof typeof OPERATIONS | (string & Record<never, never>);

/** One operation of a transaction, with its arguments: `{ op: 'put', key: 'a', value: 1 }`. */
export type TxnOp =
  | ({ readonly op: 'put'; readonly key: string; readonly value: unknown } & PutOptions)
  | ({
      readonly op: 'cas';
      readonly key: string;
      readonly expect: Expect;
      readonly value: unknown;
    } & CasOptions)
  | { readonly op: 'get' | 'delete'; readonly key: string }
  | ({ readonly op: 'range'; readonly prefix?: string | undefined } & Omit<
      PrefixOptions,
      keyof ReadOptions
    >);

/** If every condition holds, `then` is carried out, else `else`; as one write, or not at all. */
export type Txn = {
  readonly if?: readonly { readonly key: string; readonly expect: Expect }[] | undefined;
  readonly then?: readonly TxnOp[] | undefined;
  readonly else?: readonly TxnOp[] | undefined;
};

export type TxnResult = PutResult & {
  readonly succeeded: boolean;
  readonly results: readonly { readonly [field: string]: unknown }[];
};

export type Change<Value = unknown> = { readonly rev: number; readonly key: string } & (
  | { readonly value: Value; readonly deleted?: never }
  | { readonly value?: undefined; readonly deleted: true }
);

export type ChangesOptions = RangeOptions & { readonly prefix?: string | undefined };

export type ChangesResult<Value = unknown> = {
  readonly changes: readonly Change<Value>[];
  readonly at: number;
  readonly more: boolean;
};

/** One node as it sees itself and the cluster. */
export type Status = {
  readonly node: number;
  readonly cluster: string;
  /** Made anew when the cluster is founded or restored: revs and leases are of one history. */
  readonly history?: number;
  readonly role: string;
  readonly term: number;
  /** Null while it knows of no leader. */
  readonly leader: number | null;
  readonly commit: number;
  readonly applied: number;
  /** Rev of the state that the node has. */
  readonly rev: number;
  readonly last: number;
  readonly first: number;
  /** Ids of the nodes of the cluster, and the entry that says so. */
  readonly members: readonly number[];
  readonly membersIndex?: number;
  /** What the cluster has switched on, as far as the node knows; a node of the first version has none. */
  readonly clusterVersion?: number;
  readonly uptime: number;
  readonly version: string;
  /** Whether a frame may hold several requests. */
  readonly packed?: boolean;
  /** How the `quorum` of a read names this node (docs/protocol.md), if it can be in one. */
  readonly quorumId?: number;
  /** The same number for all nodes that go by the same keys; without keys there is none. */
  readonly keys?: string;
};

/** A node, and where it listens: `tcp://HOST:PORT` each. */
export type NodeToAdd = {
  readonly id: number;
  readonly peer: string;
  readonly client: string;
  readonly events: string;
  /** Of its data directory, if that is known; else the first node that is heard there counts. */
  readonly incarnation?: number | null;
  /** Up to which version of the cluster its program speaks, if that is known. */
  readonly version?: number;
};

/** Asked of a node of the first version, members have no version. */
export type Member = Required<Omit<NodeToAdd, 'version'>> & {
  readonly role: 'voter' | 'learner';
  readonly version?: number;
};

/** The last index in the node's newest snapshot, and the size of that. */
export type SnapshotResult = { readonly index: number; readonly bytes: number };

export type TransferResult = { readonly leader: number; readonly term: number };

export type MembersResult = {
  readonly members: readonly Member[];
  /** A change of voters is under way: both the old and the new ones decide. */
  readonly joint: boolean;
  /** Where in the log that stands; 0 for the members that the cluster began with. */
  readonly index: number;
  /** Whether the node that was asked knows that to be committed. */
  readonly committed: boolean;
  /** Learners that do not hold the log yet, if the leader was asked. */
  readonly catchingUp: readonly LearnerProgress[];
};

/** A learner on its way: it holds the log up to `match`, and this round of it ends at `target`. */
export type LearnerProgress = {
  readonly id: number;
  readonly match: number;
  readonly target: number;
  readonly round: number;
};

export type MemberChange =
  | { readonly op: 'add'; readonly node: NodeToAdd; readonly learner?: boolean }
  | { readonly op: 'update'; readonly node: NodeToAdd }
  | { readonly op: 'promote' | 'demote' | 'remove'; readonly id: number };
