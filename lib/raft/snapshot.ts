import { follow } from './follower.ts';
import { hear } from './leader.ts';
import { configurationOf, type Snapshot } from './log/snapshot.ts';
import type { Draft, OnInput, OnMessage } from './output.ts';
import { beginConfigurations, forgetConfigurations } from './state/configurations.ts';
import { noteDelivered } from './state/progress.ts';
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
export const onInstallSnapshot: OnMessage<'InstallSnapshot'> = (state, from, m, out) => {
  if (follow(state, from, out)) out.shipments.push({ kind: 'chunk', from, message: m });
};

/** A follower says how much it has. The shell knows whether that is of the shipment under way. */
export const onInstallSnapshotReply: OnMessage<'InstallSnapshotReply'> = (state, from, m, out) => {
  if (hear(state, from)) out.shipments.push({ kind: 'reply', from, message: m });
};

/** A shipment has ended. One that was decided in another leadership is none of ours. */
export const onDelivered: OnInput<'Delivered'> = (state, { to, term, index, ok }) => {
  if (state.role.name !== 'leader' || term !== state.hard.term) return;
  const progress = state.role.progress.get(to);
  if (progress?.mode !== 'snapshot' || progress.pending !== index) return;
  noteDelivered(progress, ok, state.log);
};

/**
 * A whole snapshot is here. What it holds is committed, whoever sent it and whatever has happened
 * since; only one that ends before what this server has committed is of no use.
 *
 * If the log holds the snapshot's last entry, it holds everything before it as well, and goes on:
 * the snapshot only tells that so much is committed. Else nothing in the log can be trusted to
 * follow, and the snapshot takes its place (thesis §5.3).
 */
export const onFetched: OnInput<'Fetched'> = (state, { snapshot }, out) => {
  const { log, role, hard } = state;
  if (snapshot.index <= state.commit) return noteSnapshot(state, snapshot);
  // A leader commits by counting, and holds whatever a snapshot does.
  if (role.name === 'leader') return;
  noteSnapshot(state, snapshot);
  if (!log.has(snapshot)) {
    log.restart({ index: snapshot.index, term: snapshot.term });
    // whatever time was written until then had passed before now
    state.clockAt = state.now;
    beginConfigurations(state, configurationOf(snapshot));
    out.install(snapshot);
  }
  state.commit = snapshot.index;
  if (role.name !== 'follower' || role.leader === null) return;
  const { index } = snapshot;
  out.say(role.leader, { kind: 'AppendEntriesReply', term: hard.term, result: 'matched', index });
};

/** A snapshot is durable here. One that is older than another tells nothing new. */
export function noteSnapshot(state: RaftState, snapshot: Snapshot, outgrown: Index = 0): void {
  if (snapshot.index > (state.snapshot?.index ?? 0)) state.snapshot = snapshot;
  state.outgrown = Math.max(state.outgrown, Math.min(outgrown, snapshot.index));
}

/**
 * Lets go of the entries that a durable snapshot stands for, but for a tail: a follower a little
 * behind is served by the log, which costs far less than a snapshot (thesis §5.1.3). So many entries
 * are kept, unless they are too large.
 */
export function compactLog(state: RaftState, out: Draft): void {
  const { snapshot, log, released, settings, outgrown } = state;
  if (snapshot === null) return;
  const spare = Math.max(snapshot.index - settings.keepEntries, outgrown);
  const index = Math.min(spare, released, neededFrom(state));
  if (index < log.first) return;
  log.compact(index);
  forgetConfigurations(state, index);
  out.compact = log.base;
}

/**
 * Where the log must begin for followers that get a snapshot: whoever has installed one goes on with the
 * entries after it, or would need the next snapshot, and so on for ever. So it has as long to catch up as
 * the snapshot took on its way, counted in entries; who is slower than that would never get there. A
 * follower that is silent holds nothing.
 */
function neededFrom({ role, now, settings, log }: RaftState): Index {
  if (role.name !== 'leader') return Number.POSITIVE_INFINITY;
  let needed = Number.POSITIVE_INFINITY;
  for (const { mode, pending, heardAt } of role.progress.values()) {
    if (pending === 0 || now - heardAt >= settings.electionMsMax) continue;
    if (mode === 'snapshot') needed = Math.min(needed, pending);
    else if (log.last.index - pending <= pending - log.base.index) return log.base.index;
  }
  return needed;
}
