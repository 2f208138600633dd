import { isVoter } from './membership/quorum.ts';
import type { Envelope } from './message.ts';
import type { InputHandler, OutputBuilder } from './output.ts';
import type { RaftState } from './state/state.ts';

/**
 * Keeps a learner from being promoted until it can serve. It runs at the end of a turn, when the commit
 * index is final.
 *
 * A leader promotes a learner by its acknowledgements (thesis §4.2.1), so a learner delays each until
 * it has applied the committed entries that it covers, and still has disk space. Flow control and log
 * compaction must not wait for that, so a copy that has the flag `notReady` leaves at once.
 */
export function paceLearnerAcks(state: RaftState, out: OutputBuilder): void {
  if (!isVoter(state.configuration, state.id)) {
    for (const envelope of out.messagesAfterSync.splice(0)) sendOrDelay(state, envelope, out);
  }
  sendDelayedAcks(state, out);
}

function sendOrDelay(state: RaftState, { to, message: reply }: Envelope, out: OutputBuilder): void {
  if (reply.kind !== 'AppendEntriesReply' || reply.result !== 'matched') return out.send(to, reply);
  const { capacity, commit } = state;
  const { delayedAcks, readyIndex } = capacity;
  const { term, index } = reply;
  const dueIndex = Math.min(index, commit);
  if (dueIndex <= readyIndex) return out.send(to, reply);
  // The leader repeats its probe for as long as it gets no reply. Flow control does
  // not limit the delayed messages, and the oldest and the newest are enough.
  const isRepeated = delayedAcks.at(-1)?.dueIndex === dueIndex;
  const replacesLast = isRepeated || delayedAcks.length > 1;
  const kept = replacesLast ? delayedAcks.slice(0, -1) : delayedAcks;
  capacity.delayedAcks = [...kept, { to, term, index, dueIndex }];
  out.send(to, { ...reply, notReady: true });
}

export const onReadyIndexChanged: InputHandler<'ReadyIndexChanged'> = (state, { index }) => {
  state.capacity.readyIndex = index;
};

/**
 * Sends the delayed acknowledgements that are due. Those of an earlier term are dropped, because a
 * later leader may have replaced their entries.
 */
function sendDelayedAcks(state: RaftState, out: OutputBuilder): void {
  const { capacity, configuration, hard, id } = state;
  if (capacity.delayedAcks.length === 0) return;
  const readyIndex = isVoter(configuration, id) ? Number.POSITIVE_INFINITY : capacity.readyIndex;
  const current = capacity.delayedAcks.filter(({ term }) => term === hard.term);
  capacity.delayedAcks = current.filter(({ dueIndex }) => dueIndex > readyIndex);
  for (const { to, term, index, dueIndex } of current) {
    if (dueIndex > readyIndex) continue;
    out.send(to, { kind: 'AppendEntriesReply', term, result: 'matched', index });
  }
}
