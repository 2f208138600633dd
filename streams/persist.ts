import type { Observable, OperatorFunction } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import { recordBytes } from '../lib/raft/log/entry.ts';
import { isSoleMember } from '../lib/raft/membership/quorum.ts';
import type { LogWrite, Output } from '../lib/raft/output.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { LogStore } from '../lib/storage/log-store.ts';
import { batchMap } from './operators/batch-map.ts';
import { effect, stage } from './operators/effect.ts';

declare const durable: unique symbol;

/** Marks that `T`, and every output before it, survives a crash. Only `groupCommit` creates it. */
export type Durable<T> = T & { readonly [durable]: true };

/**
 * A safety limit on the outputs that wait for a sync. The in-flight limits of peers and clients
 * keep the actual number far lower.
 */
const PENDING_MAX = 65_536;
/**
 * The maximum size of one write and fsync. A larger one would be no more efficient, would block the
 * event loop, and would not fit in a preallocated log segment.
 */
const BATCH_BYTES_MAX = 4 << 20;

/**
 * Persists outputs in order. One fsync covers all the outputs that arrived during the previous one.
 *
 * @throws {StorageError} as a stream error, without retrying. After a failed fsync the contents of
 * the disk are unknown, so the node stops and recovers from its log when it restarts.
 */
export function groupCommit(
  log: LogStore,
  { clock, raftMetrics }: Pick<RaftContext, 'clock' | 'raftMetrics'>,
): OperatorFunction<Output, readonly Durable<Output>[]> {
  return batchMap(
    (outputs: readonly Output[]) => {
      const durableOutputs = outputs as readonly Durable<Output>[];
      const writes = writesOf(outputs);
      if (writes.length === 0) return durableOutputs;
      const startedAt = clock.now();
      const onSynced = (): typeof durableOutputs => {
        raftMetrics?.syncs.add(clock.now() - startedAt);
        return durableOutputs;
      };
      const { configuration, id } = (outputs[0] as Output).status;
      return log.commit(writes, isSoleMember(configuration, id))?.then(onSynced) ?? onSynced();
    },
    PENDING_MAX,
    { weightOf: writeBytes, weightMax: BATCH_BYTES_MAX },
  );
}

function writesOf(outputs: readonly Output[]): readonly LogWrite[] {
  return outputs.map(({ write }) => write).filter((write) => write !== null);
}

function writeBytes({ write }: Output): number {
  return write === null ? 0 : recordBytes(write.entries);
}

/**
 * Emits `LogPersisted` for each durable write, so that the core knows how much of its log is on
 * disk.
 */
export function acknowledgeWrites(
  durable$: Observable<readonly Durable<Output>[]>,
): Observable<Input> {
  return stage((out) =>
    durable$.pipe(
      effect((outputs) => {
        for (const { write } of outputs) if (write) out.next(write.onPersisted);
      }),
    ),
  );
}

/** Returns true if an output has a write, or has messages that must wait for earlier writes. */
export function needsSync({ write, messagesAfterSync }: Output): boolean {
  return write !== null || messagesAfterSync.length > 0;
}
