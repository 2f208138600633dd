import { assert } from '../util/assert.ts';
import type { Entry } from './log/entry.ts';
import type { InputHandler, OutputBuilder } from './output.ts';
import {
  canSend,
  type Progress,
  recordMessageLoss,
  recordSent,
  startSnapshot,
} from './state/progress.ts';
import { durableCommitIndex, type Leader, type RaftState } from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * Sends each follower the entries it is missing, as far as flow control allows (thesis §3.5,
 * §10.2.2). All new entries of a turn go in one AppendEntries unless they exceed the message size
 * limit.
 */
export function replicate(state: RaftState, leader: Leader, out: OutputBuilder): void {
  for (const [id, progress] of leader.progress) {
    const isSnapshotStale =
      progress.mode === 'snapshot' && progress.pendingSnapshot < state.log.base.index;
    if (isSnapshotStale) sendSnapshot(state, id, progress, out);
    while (canSend(progress, state.settings) && sendNext(state, id, progress, out));
  }
}

/** Sends the newest snapshot to a follower whose next entry has been compacted (thesis §5.1). */
function sendSnapshot(state: RaftState, to: NodeId, progress: Progress, out: OutputBuilder): void {
  const { snapshot, hard, now } = state;
  assert(snapshot !== null, 'a compacted log must have a snapshot');
  startSnapshot(progress, snapshot, now);
  out.snapshotActions.push({
    kind: 'send',
    to,
    term: hard.term,
    snapshot,
    attempt: progress.snapshotAttempts,
  });
}

/**
 * Sends one AppendEntries, or requests the snapshot or disk read that the follower needs first.
 *
 * @returns true if an AppendEntries was attempted, so that another one may follow.
 */
function sendNext(state: RaftState, to: NodeId, progress: Progress, out: OutputBuilder): boolean {
  const { log, settings } = state;
  // A probe is sent even without new entries, because it has to find where the logs diverge.
  if (progress.next > log.last.index && progress.mode === 'replicate') return false;
  if (progress.next < log.first) {
    sendSnapshot(state, to, progress, out);
    return false;
  }
  const entries = log.slice(progress.next, settings.messageBytesMax);
  if (entries === null) {
    progress.loading = true;
    out.loads.push({ to, from: progress.next, bytesMax: settings.messageBytesMax });
    return false;
  }
  sendAppendEntries(state, to, progress, entries, out);
  return true;
}

/**
 * Sends entries that were read from disk for a lagging follower. During the read, the follower may
 * have advanced, or another leader may have replaced the entries. In that case they are dropped,
 * and `replicate` requests the right ones.
 */
export const onEntriesLoaded: InputHandler<'EntriesLoaded'> = (state, { to, entries }, out) => {
  const progress = state.role.name === 'leader' ? state.role.progress.get(to) : undefined;
  if (!progress) return;
  progress.loading = false;
  const canSendNow = entries[0]?.index === progress.next && canSend(progress, state.settings);
  // The entries may also have been compacted during the read.
  const isStillInLog = entries.every((entry) => state.log.has(entry));
  if (canSendNow && isStillInLog) sendAppendEntries(state, to, progress, entries, out);
};

/**
 * Sends an AppendEntries without entries. It carries the commit index, and the reply shows whether
 * the follower has stored everything sent before it.
 */
export function sendEmptyAppend(
  state: RaftState,
  to: NodeId,
  progress: Progress,
  out: OutputBuilder,
): void {
  sendAppendEntries(state, to, progress, [], out);
}

function sendAppendEntries(
  state: RaftState,
  to: NodeId,
  progress: Progress,
  entries: readonly Entry[],
  out: OutputBuilder,
): void {
  const { log, hard, role } = state;
  assert(role.name === 'leader', 'only a leader may send entries');
  const index = progress.next - 1;
  const term = log.termAt(index);
  if (term === null) return recordMessageLoss(progress);
  const prev = { index, term };
  recordSent(progress, entries, state.now, role.round);
  out.send(to, {
    kind: 'AppendEntries',
    term: hard.term,
    prev,
    entries,
    commit: durableCommitIndex(state),
  });
}
