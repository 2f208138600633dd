import type { RaftState } from '../../raft/state/state.ts';
import type { Millis } from '../../raft/types.ts';
import type { SnapshotContext } from './context.ts';

/** The warning is repeated at this interval for as long as its cause lasts. */
const REPEAT_MS = 60_000;

type WarningContext = Pick<SnapshotContext, 'logger' | 'log'>;

/**
 * Warns when the leader keeps more log than `snapshot.keepEntries` and `snapshot.keepBytes` allow,
 * because a follower needs the entries after its snapshot (see lib/raft/snapshot.ts).
 */
export class RetentionWarning {
  readonly #context: WarningContext;
  #warnedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: WarningContext) {
    this.#context = context;
  }

  check({ role, snapshot, log, settings, retentionIndex, applyingIndex, now }: RaftState): void {
    if (role.name !== 'leader' || snapshot === null || now - this.#warnedAt < REPEAT_MS) return;
    const configured = Math.max(snapshot.index - settings.keepEntries, retentionIndex);
    const discardable = Math.min(configured, applyingIndex);
    const base = log.base.index;
    if (discardable <= base) return;
    const { logger, log: store } = this.#context;
    for (const [to, { pendingSnapshot, match }] of role.progress) {
      if (pendingSnapshot === 0 || match >= discardable) continue;
      this.#warnedAt = now;
      const bytes = store.bytesAfter(base) - store.bytesAfter(discardable);
      logger.warn('snapshot.retaining', { to, entries: discardable - base, bytes });
    }
  }
}
