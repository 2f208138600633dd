import { mergeMap, type Observable, type OperatorFunction } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import { recordBytes } from '../lib/raft/log/entry.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { LogStore } from '../lib/storage/log-store.ts';
import { batchMap } from './operators/batch-map.ts';

declare const durable: unique symbol;

/** Proof that `T`, and everything decided before it, would survive a crash. Minted only here. */
export type Durable<T> = T & { readonly [durable]: true };

/** Bounded by what peers and clients may have in flight; far below this in any real trouble. */
const PENDING_MAX = 65_536;
/**
 * Written and synced at a time: more gains nothing, holds up the loop, and would need larger segments of
 * the log than those that are made in advance.
 */
const BATCH_BYTES_MAX = 4 << 20;

/**
 * Turns decisions into durable decisions, in order: one sync covers all that waited for the last.
 *
 * @throws {StorageError} through the stream, once and for all: a node that could not sync must
 *   not guess what the disk holds. It stops, and recovers by reading its log back.
 */
export function groupCommit(
  log: LogStore,
  { clock, raftMetrics }: Pick<RaftContext, 'clock' | 'raftMetrics'>,
): OperatorFunction<Output, readonly Durable<Output>[]> {
  return batchMap(
    (outputs: readonly Output[]) => {
      const durableOutputs = outputs as readonly Durable<Output>[];
      const writes = outputs.map(({ write }) => write).filter((write) => write !== null);
      if (writes.length === 0) return durableOutputs;
      const startedAt = clock.now();
      const onSynced = (): typeof durableOutputs => {
        raftMetrics?.syncs.add(clock.now() - startedAt);
        return durableOutputs;
      };
      return log.commit(writes)?.then(onSynced) ?? onSynced();
    },
    PENDING_MAX,
    { weightOf: writeBytes, weightMax: BATCH_BYTES_MAX },
  );
}

function writeBytes({ write }: Output): number {
  return write === null ? 0 : recordBytes(write.entries);
}

/** The receipts of what has become durable: the core counts its own disk by them. */
export function acknowledgeWrites(
  durable$: Observable<readonly Durable<Output>[]>,
): Observable<Input> {
  return durable$.pipe(
    mergeMap((outputs) => outputs.flatMap(({ write }) => (write ? [write.onPersisted] : []))),
  );
}
