import { acceptLeader } from './follower.ts';
import { recordContact } from './leader.ts';
import { recordDelivery } from './link-check.ts';
import { type Snapshot, snapshotConfiguration } from './log/snapshot.ts';
import type { InputHandler, MessageHandler, OutputBuilder } from './output.ts';
import { compactConfigurations, resetConfigurations } from './state/configurations.ts';
import { finishSnapshot } from './state/progress.ts';
import type { RaftState } from './state/state.ts';
import type { Index } from './types.ts';

/**
 * Snapshot transfer and log compaction (thesis §5.1). The core decides which follower needs a
 * snapshot and whether to install one. The runtime moves the bytes.
 *
 *     leader:    entry compacted ─► action `send` ══ chunks ══► SnapshotSendFinished ─► probe
 *     follower:  InstallSnapshot ─► action `chunk` ══ file complete ══► SnapshotReceived ─► install
 */

/**
 * Passes a snapshot chunk to the runtime. Like any message from the leader, it ends a candidacy and
 * restarts the election timer.
 */
export const onInstallSnapshot: MessageHandler<'InstallSnapshot'> = (state, from, m, out) => {
  if (acceptLeader(state, from, out)) out.snapshotActions.push({ kind: 'chunk', from, message: m });
};

/** Passes a follower's reply to the runtime, which matches it to the transfer in progress. */
export const onInstallSnapshotReply: MessageHandler<'InstallSnapshotReply'> = (
  state,
  from,
  m,
  out,
) => {
  const progress = recordContact(state, from);
  if (!progress) return;
  recordDelivery(state, progress, 0);
  out.snapshotActions.push({ kind: 'reply', from, message: m });
};

/**
 * Resumes replication after a snapshot send. Sends from earlier terms, and sends that a newer
 * snapshot has superseded, are ignored.
 */
export const onSnapshotSendFinished: InputHandler<'SnapshotSendFinished'> = (
  state,
  { to, term, index, ok },
) => {
  if (state.role.name !== 'leader' || term !== state.hard.term) return;
  const progress = state.role.progress.get(to);
  if (progress?.mode !== 'snapshot' || progress.pendingSnapshot !== index) return;
  finishSnapshot(progress, ok, state.log);
};

/**
 * Handles a completely received snapshot (thesis §5.1, figure 5.3). A snapshot contains only
 * committed entries, so it is valid regardless of its sender or the current term. It is not
 * installed if this node has already committed as much.
 *
 * If the log contains the snapshot's last entry, the log is kept and only the commit index
 * advances. Otherwise, the log is too short or conflicts with the snapshot, and the snapshot
 * replaces it.
 */
export const onSnapshotReceived: InputHandler<'SnapshotReceived'> = (state, { snapshot }, out) => {
  const { log, role, hard } = state;
  if (snapshot.index <= state.commit) return recordSnapshot(state, snapshot);
  // A leader already has every committed entry, and commits only by counting replicas.
  if (role.name === 'leader') return;
  recordSnapshot(state, snapshot);
  if (!log.has(snapshot)) {
    log.reset({ index: snapshot.index, term: snapshot.term });
    // Measure log time from now, because all the time recorded in the snapshot has already passed.
    state.clockAt = state.now;
    resetConfigurations(state, snapshotConfiguration(snapshot));
    out.install(snapshot);
  }
  state.commit = snapshot.index;
  if (role.name !== 'follower' || role.leader === null) return;
  const { index } = snapshot;
  out.send(role.leader, { kind: 'AppendEntriesReply', term: hard.term, result: 'matched', index });
};

/** Records a new snapshot. One with the same index as the known one replaces a damaged file. */
export const onSnapshotCreated: InputHandler<'SnapshotCreated'> = (
  state,
  { snapshot, retentionIndex, limitIndex = 0 },
) => {
  if (snapshot.index === state.snapshot?.index) state.snapshot = snapshot;
  recordSnapshot(state, snapshot, retentionIndex);
  state.limitIndex = Math.max(state.limitIndex, limitIndex);
};

/** Records a durable snapshot, unless a newer one is already known. */
function recordSnapshot(state: RaftState, snapshot: Snapshot, retentionIndex: Index = 0): void {
  if (snapshot.index > (state.snapshot?.index ?? 0)) state.snapshot = snapshot;
  state.retentionIndex = Math.max(state.retentionIndex, Math.min(retentionIndex, snapshot.index));
}

/**
 * Discards the entries that a durable snapshot covers (thesis §5.1). The last `keepEntries` of them
 * are kept, unless they exceed the size limit, because sending a few entries to a lagging follower
 * is much cheaper than sending a snapshot.
 */
export function compactLog(state: RaftState, out: OutputBuilder): void {
  const { snapshot, log, applyingIndex, settings, retentionIndex, limitIndex } = state;
  if (snapshot === null) return;
  const discardableUpTo = Math.max(snapshot.index - settings.keepEntries, retentionIndex);
  const neededAfter = Math.max(compactionLimit(state), limitIndex);
  const index = Math.min(discardableUpTo, applyingIndex, neededAfter);
  if (index < log.first) return;
  log.compact(index);
  compactConfigurations(state, index);
  out.compact = log.base;
}

/**
 * Returns the highest index that can be compacted without stranding a follower that is receiving a
 * snapshot, or has just received one.
 *
 * Such a follower needs the entries after the snapshot. If they were compacted, it would need
 * another snapshot, possibly forever. The leader therefore keeps them until the log is twice as
 * long as it was when the snapshot arrived. A follower that needs longer would never catch up. An
 * unresponsive follower does not delay compaction, and none keeps the log beyond `limitIndex`.
 */
function compactionLimit({ role, now, settings, log }: RaftState): Index {
  if (role.name !== 'leader') return Number.POSITIVE_INFINITY;
  let limit = Number.POSITIVE_INFINITY;
  for (const { mode, pendingSnapshot, lastContactAt } of role.progress.values()) {
    if (pendingSnapshot === 0 || now - lastContactAt >= settings.electionMsMax) continue;
    if (mode === 'snapshot') limit = Math.min(limit, pendingSnapshot);
    else if (log.last.index - pendingSnapshot <= pendingSnapshot - log.base.index)
      return log.base.index;
  }
  return limit;
}
