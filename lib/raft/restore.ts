import { needsClusterId } from './membership/cluster-id.ts';
import { isFeatureEnabled } from './membership/cluster-version.ts';
import type { RaftState } from './state/state.ts';
import type { Term } from './types.ts';

/**
 * Terms and revisions serve as fencing tokens, but a restored or recovered cluster does not know
 * which ones the original went on to use. It therefore skips to numbers that grow with the wall
 * clock, faster than a cluster uses them. A fixed distance would give the same numbers to two
 * restores of one backup.
 *
 * The first candidate skips the terms. As the leader, it stores the next revision in its no-op entry,
 * so all nodes skip to the same one, and do so before any write or expiry.
 */
const EPOCH_MS = 1_704_067_200_000; // The start of 2024.
const MS_PER_TERM = 100;
/** At this rate, the 48 bits of a revision last until 2056. */
const REVISIONS_PER_MS = 256;
/** A clock that is far ahead must leave revisions for later writes. */
const ELAPSED_MS_MAX = (2 ** 48 - 2 ** 44) / REVISIONS_PER_MS;

const REVISION_BYTES = 6;

/** Returns the revision from which a cluster continues if it is restored at the time `wallMs`. */
export function revisionAfterRestore(wallMs: number): number {
  return elapsedMs(wallMs) * REVISIONS_PER_MS;
}

/** Returns the term in which this node starts its next election. */
export function nextTerm(state: RaftState): Term {
  const wallMs = findRestoreTime(state);
  const byClock = wallMs === null ? 0 : Math.floor(elapsedMs(wallMs) / MS_PER_TERM);
  return Math.max(state.hard.term + 1, byClock);
}

/** Returns the payload of a new leader's no-op entry: nothing, or a revision as a little-endian u48. */
export function encodeNoop(state: RaftState): Uint8Array {
  const wallMs = findRestoreTime(state);
  if (wallMs === null) return new Uint8Array(0);
  const payload = Buffer.alloc(REVISION_BYTES);
  payload.writeUIntLE(revisionAfterRestore(wallMs), 0, REVISION_BYTES);
  return payload;
}

/** Returns the revision to which a no-op entry skips, or null for an ordinary one. */
export function decodeNoop(payload: Uint8Array): number | null {
  if (payload.length !== REVISION_BYTES) return null;
  return Buffer.from(payload).readUIntLE(0, REVISION_BYTES);
}

/** A leader assigns the cluster ID only after its no-op entry is committed, so the ID proves the skip. */
function findRestoreTime({ restoredAt, configuration }: RaftState): number | null {
  const isDue = needsClusterId(configuration) && isFeatureEnabled(configuration, 'revisionGaps');
  return isDue ? restoredAt : null;
}

function elapsedMs(wallMs: number): number {
  return Math.min(Math.max(0, Math.floor(wallMs) - EPOCH_MS), ELAPSED_MS_MAX);
}
