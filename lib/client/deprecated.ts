// Earlier names of the types that `raftmq` exports. They are kept for compatibility.
import type * as Op from './common/operations.ts';
import type { KeepAliveLease } from './features/leases/keep-alive-lease.ts';
import type { ElectionLeader } from './features/locks/election.ts';

/** @deprecated Use `MissingKeyResult`. */
export type Absent = Op.MissingKeyResult;

/** @deprecated Use `LearnerProgress`. */
export type CatchingUp = Op.LearnerProgress;

/** @deprecated Use `ChangesResult`. */
export type Changes<Value = unknown> = Op.ChangesResult<Value>;

/** @deprecated Use `DeleteResult`. */
export type Deleted = Op.DeleteResult;

/** @deprecated Use `ElectionLeader`. */
export type Elected<Value = unknown> = ElectionLeader<Value>;

/** @deprecated Use `TtlOptions`. */
export type Ending = Op.TtlOptions;

/** @deprecated Use `RangeResult`. */
export type Entries<Value = unknown> = Op.RangeResult<Value>;

/** @deprecated Use `GetResult`. */
export type Found<Value = unknown> = Op.GetResult<Value>;

/** @deprecated Use `KeepAliveLease`. */
export type KeptLease = KeepAliveLease;

/** @deprecated Use `LeaseResult`. */
export type Leased = Op.LeaseResult;

/** @deprecated Use `MembersResult`. */
export type Members = Op.MembersResult;

/** @deprecated Use `RevokeResult`. */
export type Revoked = Op.RevokeResult;

/** @deprecated Use `SnapshotResult`. */
export type SnapshotTaken = Op.SnapshotResult;

/** @deprecated Use `CasResult`. */
export type Swapped<Value = unknown> = Op.CasResult<Value>;

/** @deprecated Use `TransferResult`. */
export type Transferred = Op.TransferResult;

/** @deprecated Use `PutResult`. */
export type Written = Op.PutResult;
