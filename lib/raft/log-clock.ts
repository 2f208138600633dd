import type { Input, Proposal } from './input.ts';
import type { Entry } from './log/entry.ts';
import { isFeatureEnabled } from './membership/cluster-version.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * Log time is the replicated clock that drives TTLs. It is the sum of the clock entries in the log,
 * so all nodes agree on it at each index without synchronized clocks. Thesis §6.3 uses a similar
 * approach to expire client sessions.
 *
 * A clock entry holds the milliseconds that have passed, on the leader's monotonic clock, since the
 * previous clock entry or no-op entry. The leader either wrote that entry itself or received it
 * some time after it was written:
 *
 *     leader A    clock entry ·········· crashes
 *                   └► received
 *     leader B           │◄─── counted by B's first clock entry ───►│
 *
 * No interval is counted twice, so log time never runs faster than the nodes' clocks. It loses only
 * the time that such an entry spent in transit, and the time between the last entry and the start
 * of the next leader's process.
 *
 * When a proposal starts or renews a TTL, log time lags real time by less than `CLOCK_STEP_MS`.
 *
 * A clock entry can also hold the wall clock, from which the database learns of downtime
 * (docs/internals/design-decisions.md#time).
 */
export const CLOCK_STEP_MS: Millis = 100;

/** Wall clocks that differ by no more than this count as equal. */
export const WALL_TOLERANCE_MS = 1000;

/** A majority of the voters' wall clocks has reached `earliest`, and a majority has not passed `latest`. */
export type WallRange = { readonly earliest: number; readonly latest: number };

const FIELD_BYTES = 6;

/**
 * Encodes the payload of a clock entry: milliseconds as a little-endian u48, optionally followed by
 * the wall clock, or by both ends of a `WallRange`, in the same form.
 */
export function encodeClock(ms: number, wallMs?: number, latestMs?: number): Uint8Array {
  const fields = [ms, wallMs, latestMs].filter((field) => field !== undefined);
  const payload = Buffer.alloc(fields.length * FIELD_BYTES);
  for (const [i, field] of fields.entries())
    payload.writeUIntLE(field, i * FIELD_BYTES, FIELD_BYTES);
  return payload;
}

/** Returns the milliseconds in a clock entry, or 0 if the payload is malformed. */
export function decodeClock(payload: Uint8Array): number {
  return [1, 2, 3].includes(payload.length / FIELD_BYTES) ? readField(payload, 0) : 0;
}

/** Returns the wall clock in a clock entry as epoch milliseconds, or null if it has none. */
export function decodeWallClock(payload: Uint8Array): WallRange | null {
  if (![2, 3].includes(payload.length / FIELD_BYTES)) return null;
  const latest = readField(payload, payload.length - FIELD_BYTES);
  return { earliest: readField(payload, FIELD_BYTES), latest };
}

function readField({ buffer, byteOffset }: Uint8Array, offset: number): number {
  return Buffer.from(buffer, byteOffset + offset, FIELD_BYTES).readUIntLE(0, FIELD_BYTES);
}

/** Appends a clock entry if log time is stale and one of the proposals starts or renews a TTL. */
export function appendClockBeforeProposals(
  state: RaftState,
  leader: Leader,
  proposals: readonly Proposal[],
): void {
  if (state.now - state.clockAt < CLOCK_STEP_MS) return;
  if (proposals.some(({ timed }) => timed === true)) appendClock(state, leader);
}

/**
 * Appends a clock entry so that TTLs can expire. It does nothing after TimeoutNow has been sent,
 * because the transfer target could not win without the new entry. If the transfer fails,
 * `abortTransfer` appends the entry instead.
 */
export function onExpiryDue(state: RaftState, input?: Input<'ExpiryDue'>): void {
  if (state.role.name === 'leader' && !state.transfer?.sentTimeoutNow)
    appendClock(state, state.role, input);
}

/**
 * Records the elapsed time before a leadership transfer, because the next leader may have just
 * started, and would not count it. If this leader has appended no
 * clock entry, no TTLs are in use and none is needed.
 */
export function appendClockBeforeTransfer(state: RaftState, leader: Leader): void {
  if (state.clockAt > leader.lease.electedAt) appendClock(state, leader);
}

/**
 * Restarts a follower's measurement of elapsed time if it has just appended a clock or no-op entry.
 *
 * @param newEntryCount The number of entries at the end of `entries` that are new to this node.
 */
export function trackLeaderClock(
  state: RaftState,
  entries: readonly Entry[],
  newEntryCount: number,
): void {
  for (let i = entries.length - newEntryCount; i < entries.length; i += 1) {
    const { kind } = entries[i] as Entry;
    if (kind === 'command' || kind === 'config') continue;
    state.clockAt = state.now;
    return;
  }
}

/** Appends a clock entry. The fraction of a millisecond carries over, so rounding loses no time. */
function appendClock(state: RaftState, leader: Leader, input?: Input<'ExpiryDue'>): void {
  const ms = Math.floor(state.now - state.clockAt);
  state.clockAt += ms;
  const payload = encodeClock(ms + (input?.skipMs ?? 0), ...chooseWallTimes(state, input));
  leader.uncommittedBytes += state.log.append(state.hard.term, 'clock', [{ payload }]);
}

/** Only the core knows the cluster version at the end of the log, and the time that the entry stands for. */
function chooseWallTimes(state: RaftState, input?: Input<'ExpiryDue'>): readonly number[] {
  const { wallMs, wallOffsets } = input ?? {};
  if (!isFeatureEnabled(state.configuration, 'clusterTime')) return wallMs ? [wallMs] : [];
  if (!wallOffsets) return [];
  const { earliest, latest } = wallOffsets;
  const offsets = latest - earliest > CLOCK_STEP_MS ? [earliest, latest] : [earliest];
  return offsets.map((offset) => Math.max(1, Math.floor(state.clockAt + offset)));
}
