import type { Inlined } from '../../util/inlined.ts';
import { type Entry, recordBytes } from '../log/entry.ts';
import type { Log } from '../log/log.ts';
import type { Snapshot } from '../log/snapshot.ts';
import type { RaftSettings } from '../settings.ts';
import type { EntryId, Index, Millis, NodeId } from '../types.ts';

/**
 * The leader's replication state for one follower. `match < next` always holds.
 *
 *                  match                         match
 *     ┌───────┐ ──────────────► ┌───────────┐ ◄──────── ┌──────────┐
 *     │ probe │                 │ replicate │           │ snapshot │
 *     └───────┘ ◄────────────── └───────────┘           └──────────┘
 *         ▲      conflict or loss                            │
 *         └───────────── send finished or failed ────────────┘
 *
 * - `probe`: the leader sends one message at a time to find where the logs diverge (thesis §3.5).
 * - `replicate`: the leader pipelines messages, up to the in-flight limits (thesis §10.2.2).
 * - `snapshot`: the leader sends only a snapshot. A follower enters this mode from either of the
 *   others when its next entry has been compacted (thesis §5.1).
 */
export type Progress = ReturnType<typeof createProgress>;

/**
 * Creates the progress of a follower whose log is unknown. The leader starts by probing at `next`.
 */
export function createProgress(next: Index, now: Millis) {
  return {
    mode: 'probe' as 'probe' | 'replicate' | 'snapshot',
    /** The highest index known to be durable on the follower (`matchIndex` in the thesis). */
    match: 0,
    /** The highest index that the follower has acknowledged without `notReady`, and when. */
    readyIndex: 0,
    readyAt: now,
    /** The index of the next entry to send (`nextIndex` in the thesis). */
    next,
    /**
     * In probe mode, true while sending is paused until a probe reply or a heartbeat reply arrives.
     */
    probeSent: false,
    /** True while entries are being read from disk for this follower. */
    loading: false,
    /**
     * In snapshot mode, the index of the snapshot being sent. After the snapshot has arrived, the
     * leader's last index at that moment; compaction waits for the follower to reach it. It is 0
     * at all other times.
     */
    pendingSnapshot: 0,
    /** The number of snapshots sent since the follower last had all committed entries. */
    snapshotAttempts: 0,
    /** The unacknowledged AppendEntries messages, oldest first. */
    inflight: [] as { readonly last: Index; readonly bytes: number }[],
    /** The total size of the entries in `inflight`. */
    inflightBytes: 0,
    /** The time at which the last AppendEntries was sent. */
    sentAt: now,
    /** The heartbeat round at `sentAt`. */
    sentAtRound: 0,
    /** The time of the follower's last reply of any kind in this term. */
    lastContactAt: now,
    /** The newest heartbeat round that the follower has acknowledged. */
    round: 0,
    /** The number of rounds broadcast since the follower's last heartbeat reply. */
    missedHeartbeats: 0,
    /**
     * The follower had acknowledged `ackedIndex` by round `ackedAtRound`, so its replies to later
     * rounds must show a log that contains that entry.
     */
    ackedIndex: 0,
    ackedAtRound: 0,
    /**
     * The time since which the follower's replies have lacked `ackedIndex`, or Infinity if they do
     * not. During a regression, `match` does not count toward a quorum.
     */
    regressedSince: Number.POSITIVE_INFINITY,
    /** The time of the last proof that direct messages reach the follower (see link-check.ts). */
    deliveredAt: now,
    /** The size of the entries that may still be on their way to the follower, including probes. */
    bytesInTransit: 0,
    /** True if a send has failed since `deliveredAt`. */
    hasSendFailed: false,
  };
}

/** Returns the follower's match index, or 0 if it appears to have lost acknowledged entries. */
export function trustedMatch(progress: Progress | undefined): Index {
  return progress?.regressedSince === Number.POSITIVE_INFINITY ? progress.match : 0;
}

/**
 * Returns true if a follower's log that ends with `last` can contain `ackedIndex`.
 *
 * This must hold for a reply to any heartbeat sent after the acknowledgement, even if messages are
 * reordered, because a leader never overwrites its own entries (Leader Append-Only, thesis figure
 * 3.2).
 */
export function hasAckedEntries({ ackedIndex }: Progress, last: EntryId, log: Log): boolean {
  return last.index >= ackedIndex && last.term >= (log.termAt(ackedIndex) ?? 0);
}

/** Returns true if flow control allows another AppendEntries to this follower. */
export function canSend(progress: Progress, settings: RaftSettings): boolean {
  if (progress.loading || progress.mode === 'snapshot') return false;
  if (progress.mode === 'probe') return !progress.probeSent;
  return (
    progress.inflight.length < settings.inflightMessagesMax &&
    progress.inflightBytes < settings.inflightBytesMax
  );
}

/** Records that an AppendEntries with `entries` was sent during heartbeat round `round`. */
export function recordSent(
  progress: Progress,
  entries: readonly Entry[],
  now: Millis,
  round: number,
): void {
  progress.sentAt = now;
  progress.sentAtRound = round;
  const bytes = recordBytes(entries);
  progress.bytesInTransit += bytes;
  if (progress.mode === 'probe') {
    progress.probeSent = true;
    return;
  }
  if (entries.length === 0) return;
  progress.next += entries.length;
  progress.inflight.push({ last: progress.next - 1, bytes });
  progress.inflightBytes += bytes;
}

/**
 * Records that the follower has durably stored the log up to `index`. A delayed reply never lowers
 * `match`.
 *
 * Snapshot mode ends as soon as the follower reaches the base of `log`, whether through the current
 * snapshot, an older one or its own entries, because the log can serve it from there.
 */
export function recordMatch(progress: Progress, index: Index, log: Log): void {
  progress.match = Math.max(progress.match, index);
  progress.next = Math.max(progress.next, progress.match + 1);
  const snapshotArrived = progress.mode === 'snapshot' && progress.match >= log.base.index;
  if (snapshotArrived) progress.pendingSnapshot = log.last.index;
  if (progress.mode === 'probe' || snapshotArrived) {
    progress.mode = 'replicate';
    progress.probeSent = false;
    progress.next = progress.match + 1;
  }
  if (progress.mode === 'replicate' && progress.match >= progress.pendingSnapshot)
    progress.pendingSnapshot = 0;
  while ((progress.inflight[0]?.last ?? Number.POSITIVE_INFINITY) <= progress.match) {
    progress.inflightBytes -= progress.inflight.shift()?.bytes ?? 0;
  }
}

/**
 * Moves `next` back after the follower rejected an AppendEntries whose `prev` has the index
 * `rejected`. Stale rejections are ignored: those at or below `match`, and in probe mode those that
 * do not answer the current probe.
 */
export function recordConflict(progress: Progress, log: Log, rejected: Index, hint: EntryId): void {
  if (rejected <= progress.match) return;
  if (progress.mode === 'snapshot') return;
  if (progress.mode === 'probe' && rejected !== progress.next - 1) return;
  // If the hint is in the compacted part of the log, a probe at the base would only be rejected
  // again. Move `next` below the base, which triggers a snapshot.
  const isCompacted = hint.index < log.base.index;
  const lastCommonEntry = isCompacted
    ? hint
    : log.lastNotAfter(Math.min(hint.index, rejected), hint.term);
  startProbing(progress, Math.min(rejected, lastCommonEntry.index + 1));
}

/**
 * Handles possible message loss. In replicate mode, the leader resumes probing after `match`. In
 * probe mode, it repeats the current probe.
 */
export function recordMessageLoss(progress: Progress): void {
  if (progress.mode === 'replicate') startProbing(progress, progress.match + 1);
  else if (progress.mode === 'probe') progress.probeSent = false;
}

/** Switches to snapshot mode, because the follower's next entry has been compacted. */
export function startSnapshot(progress: Progress, snapshot: Snapshot, now: Millis): void {
  startProbing(progress, progress.match + 1);
  progress.mode = 'snapshot';
  progress.pendingSnapshot = snapshot.index;
  progress.snapshotAttempts += 1;
  progress.sentAt = now;
}

/**
 * Returns to probe mode after a snapshot send. On success, the leader probes just after the
 * snapshot. On failure, it waits for a heartbeat reply and then probes after `match`.
 */
export function finishSnapshot(progress: Progress, ok: boolean, log: Log): void {
  startProbing(progress, ok ? progress.pendingSnapshot + 1 : progress.match + 1);
  progress.probeSent = !ok;
  progress.pendingSnapshot = ok ? log.last.index : 0;
}

function startProbing(progress: Progress, next: Index): void {
  progress.mode = 'probe';
  progress.next = Math.max(progress.match + 1, next);
  progress.probeSent = false;
  progress.inflight.length = 0;
  progress.inflightBytes = 0;
}

/**
 * One round of a learner's catch-up. Each round replicates all entries that the leader had when the
 * round started, so a short round means that the learner is nearly up to date (thesis §4.2.1,
 * figure 4.5).
 */
export type CatchUp = Inlined<{
  readonly id: NodeId;
  /** The round number, starting at 1 in each term. */
  readonly round: number;
  /** The learner's match index when the round started. */
  readonly match: Index;
  /** The match index that completes the round. */
  readonly target: Index;
  readonly startedAt: Millis;
}>;
