import { acceptLeader, appendEntries } from './follower.ts';
import type { Input } from './input.ts';
import { type Entry, recordBytes } from './log/entry.ts';
import type { InputHandler, OutputBuilder } from './output.ts';
import {
  type EntryCost,
  type HeldAppend,
  LARGE_WRITE_FACTOR,
  type LogRoom,
} from './state/capacity.ts';
import { leaderOf, type RaftState } from './state/state.ts';
import type { Index } from './types.ts';

/**
 * Backpressure from a follower's disk. The log must never take the space that the follower needs in
 * order to take a snapshot and discard that log, so entries that do not fit wait in memory. Raft allows
 * any message to be delayed, and the leader's flow control does the rest.
 *
 * A follower without room stores what a leader without room accepts: entries that add no data. A voter
 * that the quorum needs also stores the others if they are new, because deletes may wait behind them.
 */

export const onRoomChanged: InputHandler<'RoomChanged'> = (state, { room }, out) => {
  state.capacity.room = room;
  dropObsoleteEntries(state);
  appendHeldEntries(state, out);
};

/**
 * Queues the leader's entries while room is limited, and appends those that fit.
 *
 * @returns false if the message needs no room, and should be passed to its handler.
 */
export function holdEntries(
  state: RaftState,
  { from, message, costs = [] }: Input<'Received'>,
  out: OutputBuilder,
): boolean {
  const { capacity, settings } = state;
  if (capacity.room === null) return false;
  if (message.kind === 'InstallSnapshot') capacity.held = [];
  if (message.kind !== 'AppendEntries' || message.entries.length === 0) return false;
  if (!acceptLeader(state, from, out)) return true;
  dropObsoleteEntries(state);
  const { term, prev, entries, commit } = message;
  // A leader that gets no reply starts again from an earlier entry.
  const earlier = capacity.held.filter((held) => held.prev.index < prev.index);
  const bytes = earlier.reduce((sum, held) => sum + recordBytes(held.entries), 0);
  const next = { from, term, prev, entries, commit, costs };
  // The leader sends a dropped message again.
  capacity.held = bytes < settings.inflightBytesMax ? [...earlier, next] : earlier;
  appendHeldEntries(state, out);
  return true;
}

/** Drops the held entries if this node no longer follows their sender in their term. */
export function dropObsoleteEntries(state: RaftState): void {
  const first = state.capacity.held[0];
  if (!first || (first.term === state.hard.term && first.from === leaderOf(state))) return;
  state.capacity.held = [];
}

/** Returns the size of the entry that waits for room, or 0 if there is none. */
export function awaitedBytes({ capacity }: RaftState): number {
  const first = capacity.held[0];
  return first ? costOf(first, 0).bytes : 0;
}

function appendHeldEntries(state: RaftState, out: OutputBuilder): void {
  const { capacity } = state;
  const commit = capacity.held.at(-1)?.commit ?? 0;
  for (let [next] = capacity.held; next; [next] = capacity.held) {
    const { room } = capacity;
    // A message that does not match the log stores nothing, and the leader needs its rejection.
    const isLimited = room !== null && state.log.has(next.prev);
    const count = isLimited ? reserveRoom(state, room, { ...next, commit }) : next.entries.length;
    if (count === 0) return passOnCommit(state, next, commit, out);
    capacity.held = [...withoutFirst(next, count), ...capacity.held.slice(1)];
    appendEntries(
      state,
      next.from,
      { ...next, entries: next.entries.slice(0, count), commit },
      out,
    );
  }
}

/** Reserves room for the first entries of a message, and returns how many of them fit. */
function reserveRoom({ capacity }: RaftState, room: LogRoom, append: HeldAppend): number {
  const { term, prev, entries, commit } = append;
  const earlier = capacity.unmeasured.filter(
    ({ last }) => last > room.measuredIndex && last <= prev.index,
  );
  const usedBefore = earlier.reduce((sum, { bytes }) => sum + bytes, 0);
  const isNeeded = room.isNeeded && commit <= prev.index + entries.length;
  let [count, used] = [0, usedBefore];
  for (const entry of entries) {
    const { bytes, addsData } = costOf(append, count);
    // Entries of an earlier term commit only together with a later one, so they cannot wait until
    // their predecessors are applied. They count as one large write, and their leader has checked
    // that they fit on a quorum.
    const isInherited = entry.term < term && entry.index > commit;
    const needed = (isInherited ? used / LARGE_WRITE_FACTOR : used) + bytes / LARGE_WRITE_FACTOR;
    const fits = needed <= room.writable || (isNeeded && bytes > room.largestWrite);
    if (!fits && (room.isExhausted || addsData)) break;
    count += 1;
    used += bytes;
  }
  const reserved = { last: prev.index + count, bytes: used - usedBefore };
  capacity.unmeasured = count > 0 ? [...earlier, reserved] : earlier;
  return count;
}

function costOf({ entries, costs }: HeldAppend, position: number): EntryCost {
  const { bytes, kind } = entries[position] as Entry;
  return costs[position] ?? { bytes, addsData: kind === 'command' };
}

/** Returns what is left of a message after its first `count` entries, if anything. */
function withoutFirst(append: HeldAppend, count: number): readonly HeldAppend[] {
  const { entries, costs } = append;
  if (count === entries.length) return [];
  const { index, term } = entries[count - 1] as Entry;
  const prev = { index, term };
  return [{ ...append, prev, entries: entries.slice(count), costs: costs.slice(count) }];
}

/** The stored entries free their space only once they are applied, which needs the commit index. */
function passOnCommit(
  state: RaftState,
  { from, prev }: HeldAppend,
  commit: Index,
  out: OutputBuilder,
): void {
  if (Math.min(commit, prev.index) <= state.commit) return;
  appendEntries(state, from, { prev, entries: [], commit }, out);
}
