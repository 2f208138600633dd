// Compile-time checks that every type released by `raftmq` is still exported.
import type * as raftmq from '../../../lib/client/client.ts';

type IsSame<A, B> = [A, B] extends [B, A] ? true : false;
type AllTrue<Checks extends readonly true[]> = Checks;

/** The build fails if a released type is no longer exported. */
export type ReleasedTypes = [
  raftmq.AnyOperation,
  raftmq.Arguments,
  raftmq.CasOptions,
  raftmq.Change,
  raftmq.ChangesOptions,
  raftmq.ClientOptions,
  raftmq.Election,
  raftmq.Expect,
  raftmq.KeyValue,
  raftmq.Lock,
  raftmq.Member,
  raftmq.MemberChange,
  raftmq.Mirror,
  raftmq.NodeToAdd,
  raftmq.PrefixOptions,
  raftmq.PutOptions,
  raftmq.RangeOptions,
  raftmq.ReadOptions,
  raftmq.Ready,
  raftmq.RequestOptions,
  raftmq.Reread,
  raftmq.Result,
  raftmq.Status,
  raftmq.Txn,
  raftmq.TxnOp,
  raftmq.TxnResult,
  raftmq.WaitOptions,
  raftmq.Watch,
  raftmq.WatchItem,
  raftmq.WatchObserver<unknown>,
  raftmq.WatchOptions,
];

/** The build fails if a deprecated name is missing or differs from its replacement. */
export type DeprecatedTypes = AllTrue<
  [
    IsSame<raftmq.Absent, raftmq.MissingKeyResult>,
    IsSame<raftmq.CatchingUp, raftmq.LearnerProgress>,
    IsSame<raftmq.Changes<string>, raftmq.ChangesResult<string>>,
    IsSame<raftmq.Deleted, raftmq.DeleteResult>,
    IsSame<raftmq.Elected<string>, raftmq.ElectionLeader<string>>,
    IsSame<raftmq.Ending, raftmq.TtlOptions>,
    IsSame<raftmq.Entries<string>, raftmq.RangeResult<string>>,
    IsSame<raftmq.Found<string>, raftmq.GetResult<string>>,
    IsSame<raftmq.KeptLease, raftmq.KeepAliveLease>,
    IsSame<raftmq.Leased, raftmq.LeaseResult>,
    IsSame<raftmq.Members, raftmq.MembersResult>,
    IsSame<raftmq.Revoked, raftmq.RevokeResult>,
    IsSame<raftmq.SnapshotTaken, raftmq.SnapshotResult>,
    IsSame<raftmq.Swapped<string>, raftmq.CasResult<string>>,
    IsSame<raftmq.Transferred, raftmq.TransferResult>,
    IsSame<raftmq.Written, raftmq.PutResult>,
  ]
>;
