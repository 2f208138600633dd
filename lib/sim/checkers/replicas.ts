import { pack } from '../../protocol/msgpack/encode.ts';
import type { Entry } from '../../raft/log/entry.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { type Applied, expandApplied } from '../../storage/state-machine.ts';
import { checksum } from '../../util/checksum.ts';
import { invariant } from '../violation.ts';
import { CommittedChanges } from './changes.ts';

/** Checks that the state machines of all nodes agree on every reply, change and snapshot. */
export class ReplicaChecker {
  /** The entries that Raft has handed to any state machine, from index 1. */
  readonly entries: Entry[] = [];
  readonly changes = new CommittedChanges();
  /** The checksum of the reply to each applied entry, by index. */
  readonly #replyChecksums: number[] = [];
  /** The state machine digest at each snapshot index. A restored snapshot must match it. */
  readonly #digests = new Map<Index, string>();

  onCommitted(entries: readonly Entry[]): void {
    for (const entry of entries)
      if (entry.index === this.entries.length + 1) this.entries.push(entry);
  }

  /** Checks that the state machine returned one result for each entry, in order. */
  checkApply(id: NodeId, entries: readonly Entry[], batch: readonly Applied[]): void {
    this.checkResults(id, entries, expandApplied(batch));
    this.changes.addApplied(batch);
  }

  protected checkResults(id: NodeId, entries: readonly Entry[], results: readonly Applied[]): void {
    invariant(
      results.length === entries.length,
      `n${id} returned ${results.length} results for ${entries.length} entries`,
    );
    entries.forEach(({ index }, i) => {
      const result = results[i] as Applied;
      invariant(result.index === index, `n${id} applied entry ${index} as index ${result.index}`);
      this.#checkReply(id, result);
    });
  }

  /** Records a snapshot, and checks that all snapshots at the same index have the same digest. */
  recordSnapshot(_: NodeId, index: Index, digest: string): void {
    const known = this.#digests.getOrInsert(index, digest);
    invariant(known === digest, `two state machines differ at applied index ${index}`);
  }

  /** Checks that a restored state machine equals the one that was snapshotted at that index. */
  checkRestore(id: NodeId, index: Index, digest: string): void {
    const known = this.#digests.get(index);
    invariant(
      known === digest,
      `n${id} restored a snapshot at index ${index} that no node has taken`,
    );
  }

  /** Checks that an entry produces the same reply on every node. */
  #checkReply(id: NodeId, { index, reply }: Applied): void {
    const sum = reply === null ? 0 : checksum(pack(reply));
    this.#replyChecksums[index] ??= sum;
    const isSame = this.#replyChecksums[index] === sum;
    invariant(isSame, `n${id} produced a different reply to entry ${index} than other nodes`);
  }
}
