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
 * Sends every follower what it lacks and has room for: one AppendEntries a turn with all the new
 * entries, several only when a backlog exceeds the size of a message.
 */
export function replicate(state: RaftState, leader: Leader, out: OutputBuilder): void {
  for (const [id, progress] of leader.progress) {
    const isSnapshotStale =
      progress.mode === 'snapshot' && progress.pendingSnapshot < state.log.base.index;
    if (isSnapshotStale) sendSnapshot(state, id, progress, out);
    while (canSend(progress, state.settings) && sendNext(state, id, progress, out));
  }
}

/** The log has let go of what this follower needs next: the newest snapshot stands for it. */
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

/** @returns false if there was nothing to send. */
function sendNext(state: RaftState, to: NodeId, progress: Progress, out: OutputBuilder): boolean {
  const { log, settings } = state;
  // A probe asks where the logs part, even if there is nothing new to bring along.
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
 * Entries for a follower that is far behind came back from disk. Meanwhile it may have moved on, or the
 * log may have been replaced under another leader: then they are dropped, and asked for again.
 */
export const onEntriesLoaded: InputHandler<'EntriesLoaded'> = (state, { to, entries }, out) => {
  const progress = state.role.name === 'leader' ? state.role.progress.get(to) : undefined;
  if (!progress) return;
  progress.loading = false;
  const isWanted = entries[0]?.index === progress.next && canSend(progress, state.settings);
  // the log may have let go of them in the meantime as well
  const isStillInLog = entries.every((entry) => state.log.has(entry));
  if (isWanted && isStillInLog) sendAppendEntries(state, to, progress, entries, out);
};

/**
 * Asks whether everything that was sent is on the follower's disk: a message without entries, after
 * all of them, is answered like any other.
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
