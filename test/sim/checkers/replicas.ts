import type { Entry } from '../../../lib/raft/log/entry.ts';
import type { Index, NodeId } from '../../../lib/raft/types.ts';
import { ReplicaChecker } from '../../../lib/sim/checkers/replicas.ts';
import { type Applied, expandApplied } from '../../../lib/storage/state-machine.ts';
import { FullChanges } from './changes.ts';

/** Compares the state machines of the nodes, except where a fault has changed their data. */
export class FullReplicaChecker extends ReplicaChecker {
  override readonly changes = new FullChanges();
  /** The nodes whose data was lost, rolled back or copied. Their logs are not checked. */
  readonly untrusted = new Set<NodeId>();
  /** The nodes whose state a fault has changed. No other node may restore their snapshots. */
  readonly diverged = new Set<NodeId>();

  override checkApply(id: NodeId, entries: readonly Entry[], batch: readonly Applied[]): void {
    if (!this.untrusted.has(id)) this.checkResults(id, entries, expandApplied(batch));
    this.changes.addApplied(batch, entries);
  }

  override checkRestore(id: NodeId, index: Index, digest: string): void {
    if (!this.untrusted.has(id)) super.checkRestore(id, index, digest);
  }

  override recordSnapshot(id: NodeId, index: Index, digest: string): void {
    if (!this.diverged.has(id)) super.recordSnapshot(id, index, digest);
  }
}
