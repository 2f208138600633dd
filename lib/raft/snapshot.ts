import { acceptLeader } from './follower.ts';
import { recordContact } from './leader.ts';
import { type Snapshot, snapshotConfiguration } from './log/snapshot.ts';
import type { InputHandler, MessageHandler, OutputBuilder } from './output.ts';
import { compactConfigurations, resetConfigurations } from './state/configurations.ts';
import { finishSnapshot } from './state/progress.ts';
import type { RaftState } from './state/state.ts';
import type { Index } from './types.ts';

/**
 * Snapshots on their way (thesis §5.3). The core decides who needs which, and what a whole one
 * means; the shell moves the bytes.
 *
 *     leader     needs one ─► Shipment send ══ chunks ══► Delivered ─► probe after it ─► replicate
 *     follower   chunk of the leader ─► Shipment chunk ══ file whole ══► Fetched ─► install
 */

/** A chunk is a word of the leader like any other: it ends a candidacy, and puts off an election. */
export const onInstallSnapshot: MessageHandler<'InstallSnapshot'> = (state, from, m, out) => {
  if (acceptLeader(state, from, out)) out.snapshotActions.push({ kind: 'chunk', from, message: m });
};

/** A follower says how much it has. The shell knows whether that is of the shipment under way. */
export const onInstallSnapshotReply: MessageHandler<'InstallSnapshotReply'> = (
  state,
  from,
  m,
  out,
) => {
  if (recordContact(state, from)) out.snapshotActions.push({ kind: 'reply', from, message: m });
};

/** A shipment has ended. One that was decided in another leadership is none of ours. */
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
 * A whole snapshot is here. What it holds is committed, whoever sent it and whatever has happened
 * since; only one that ends before what this server has committed is of no use.
 *
 * If the log holds the snapshot's last entry, it holds everything before it as well, and goes on:
 * the snapshot only tells that so much is committed. Else nothing in the log can be trusted to
 * follow, and the snapshot takes its place (thesis §5.3).
 */
export const onSnapshotReceived: InputHandler<'SnapshotReceived'> = (state, { snapshot }, out) => {
  const { log, role, hard } = state;
  if (snapshot.index <= state.commit) return recordSnapshot(state, snapshot);
  // A leader commits by counting, and holds whatever a snapshot does.
  if (role.name === 'leader') return;
  recordSnapshot(state, snapshot);
  if (!log.has(snapshot)) {
    log.reset({ index: snapshot.index, term: snapshot.term });
    // whatever time was written until then had passed before now
    state.clockAt = state.now;
    resetConfigurations(state, snapshotConfiguration(snapshot));
    out.install(snapshot);
  }
  state.commit = snapshot.index;
  if (role.name !== 'follower' || role.leader === null) return;
  const { index } = snapshot;
  out.send(role.leader, { kind: 'AppendEntriesReply', term: hard.term, result: 'matched', index });
};

/** A snapshot is durable here. One that is older than another tells nothing new. */
export function recordSnapshot(
  state: RaftState,
  snapshot: Snapshot,
  retentionIndex: Index = 0,
): void {
  if (snapshot.index > (state.snapshot?.index ?? 0)) state.snapshot = snapshot;
  state.retentionIndex = Math.max(state.retentionIndex, Math.min(retentionIndex, snapshot.index));
}

/**
 * Lets go of the entries that a durable snapshot stands for, but for a tail: a follower a little
 * behind is served by the log, which costs far less than a snapshot (thesis §5.1.3). So many entries
 * are kept, unless they are too large.
 */
export function compactLog(state: RaftState, out: OutputBuilder): void {
  const { snapshot, log, applyingIndex, settings, retentionIndex } = state;
  if (snapshot === null) return;
  const discardable = Math.max(snapshot.index - settings.keepEntries, retentionIndex);
  const index = Math.min(discardable, applyingIndex, compactionLimit(state));
  if (index < log.first) return;
  log.compact(index);
  compactConfigurations(state, index);
  out.compact = log.base;
}

/**
 * Where the log must begin for followers that get a snapshot: whoever has installed one goes on with the
 * entries after it, or would need the next snapshot, and so on for ever. So it has as long to catch up as
 * the snapshot took on its way, counted in entries; who is slower than that would never get there. A
 * follower that is silent holds nothing.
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
