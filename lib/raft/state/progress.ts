import { type Entry, recordBytes } from '../log/entry.ts';
import type { Log } from '../log/log.ts';
import type { Snapshot } from '../log/snapshot.ts';
import type { RaftSettings } from '../settings.ts';
import type { EntryId, Index, Millis, NodeId } from '../types.ts';

/**
 * One follower as its leader sees it.
 *
 *        matched                     lost · conflict · unreachable
 *     ┌───────────► replicate ───────────────────────────┐
 *     │             many messages in flight               │
 *     │             bound: messages and bytes             ▼
 *   probe ◄──────────────────────────────────────────── probe
 *   │ ▲   one message in flight; finds where the logs part
 *   │ └───────────── delivered or given up ─────────────┐
 *   └───────────► snapshot ─────────────────────────────┘
 *    log too short  nothing is sent but the snapshot; matched leads to replicate
 *
 * Always: `match < next`.
 *
 * @see Raft thesis §10.2.2 (pipelining), §5.3 (snapshots)
 */
export type Progress = ReturnType<typeof createProgress>;

/** A leader begins by guessing that everybody has its log. */
export function createProgress(next: Index, now: Millis) {
  return {
    mode: 'probe' as 'probe' | 'replicate' | 'snapshot',
    /** The follower's disk holds our log up to here. */
    match: 0,
    /** The first entry to send next. */
    next,
    /** Probing: a message is out, so wait for its answer or for a sign of life. */
    probeSent: false,
    /** Entries are being read back from disk for this follower. */
    loading: false,
    /**
     * Index of the snapshot that is on its way to it. Once that has arrived, where the log ended then: what
     * it lacks up to there is kept for it. 0 if it waits for neither.
     */
    pendingSnapshot: 0,
    /** Snapshots sent since it last held all that is committed. */
    snapshotAttempts: 0,
    /** Messages in flight, oldest first. */
    inflight: [] as { readonly last: Index; readonly bytes: number }[],
    inflightBytes: 0,
    /** When an AppendEntries was last sent, and the beat that was published last by then. */
    sentAt: now,
    sentAtRound: 0,
    /** Last word of any kind from the follower in our term. */
    lastContactAt: now,
    /** The newest beat it has answered, and how many there were for everybody since then. */
    round: 0,
    missedHeartbeats: 0,
    /** It had acknowledged so much when the beat `owedAfter` was the last: later answers must show it. */
    ackedIndex: 0,
    ackedAtRound: 0,
    /** Since when its answers do not: then `match` is not to be counted. Infinity if they do. */
    regressedSince: Number.POSITIVE_INFINITY,
  };
}

/** What of our log the follower's disk holds for certain. */
export function trustedMatch(progress: Progress | undefined): Index {
  return progress?.regressedSince === Number.POSITIVE_INFINITY ? progress.match : 0;
}

/**
 * Whether a log that ends with `last` holds what the follower owes. The answer to a beat that was
 * published after entries were acknowledged shows one that does, whatever way mail took: within a term
 * nobody replaces what its leader has sent.
 */
export function hasAckedEntries({ ackedIndex }: Progress, last: EntryId, log: Log): boolean {
  return last.index >= ackedIndex && last.term >= (log.termAt(ackedIndex) ?? 0);
}

/** True if another message may be sent now. */
export function canSend(progress: Progress, settings: RaftSettings): boolean {
  if (progress.loading || progress.mode === 'snapshot') return false;
  if (progress.mode === 'probe') return !progress.probeSent;
  return (
    progress.inflight.length < settings.inflightMessagesMax &&
    progress.inflightBytes < settings.inflightBytesMax
  );
}

/** `entries` have been sent. @param round the beat that was published last. */
export function recordSent(
  progress: Progress,
  entries: readonly Entry[],
  now: Millis,
  round: number,
): void {
  progress.sentAt = now;
  progress.sentAtRound = round;
  if (progress.mode === 'probe') {
    progress.probeSent = true;
    return;
  }
  if (entries.length === 0) return;
  const bytes = recordBytes(entries);
  progress.next += entries.length;
  progress.inflight.push({ last: progress.next - 1, bytes });
  progress.inflightBytes += bytes;
}

/**
 * The follower's disk holds our log up to `index`. Late news changes nothing.
 *
 * @param log entries are of use to whoever has the place where it begins or a later one, be it by the
 *   snapshot that is on its way, by an older one, or by itself.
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
 * The follower did not hold the entry at `rejected`. Ignored if it answers a message that no longer
 * matters: a match is never taken back, and a probe is answered by its own place only.
 */
export function recordConflict(progress: Progress, log: Log, rejected: Index, hint: EntryId): void {
  if (rejected <= progress.match) return;
  if (progress.mode === 'snapshot') return;
  if (progress.mode === 'probe' && rejected !== progress.next - 1) return;
  // What may be common lies before our log: a probe at its beginning would only be rejected again.
  const isCompacted = hint.index < log.base.index;
  const common = isCompacted ? hint : log.lastNotAfter(Math.min(hint.index, rejected), hint.term);
  startProbing(progress, Math.min(rejected, common.index + 1));
}

/**
 * Messages may have been lost: go back to what is certain. A probe has found out nothing yet that
 * could be certain, so it asks again at the same place.
 */
export function recordMessageLoss(progress: Progress): void {
  if (progress.mode === 'replicate') startProbing(progress, progress.match + 1);
  else if (progress.mode === 'probe') progress.probeSent = false;
}

/** Our log begins after what the follower needs next: nothing but `snapshot` is sent to it. */
export function startSnapshot(progress: Progress, snapshot: Snapshot, now: Millis): void {
  startProbing(progress, progress.match + 1);
  progress.mode = 'snapshot';
  progress.pendingSnapshot = snapshot.index;
  progress.snapshotAttempts += 1;
  progress.sentAt = now;
}

/**
 * The snapshot has arrived as a whole, or was given up. What that has come to the follower's disk
 * tells; ask it, after the snapshot or, once it has given a sign of life, where it was before.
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
 * A learner on its way to hold the log, in rounds: each brings all that was there when it began, and
 * the shorter the last one was, the less is missing (thesis §4.2.1).
 */
export type CatchUp = {
  readonly id: NodeId;
  /** Counted from 1 in each leadership. */
  readonly round: number;
  /** What its disk held when the round began. */
  readonly match: Index;
  /** The round is over when its disk holds this. */
  readonly target: Index;
  readonly startedAt: Millis;
};
