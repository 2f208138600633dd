import { isWrite, parseCommand } from '../protocol/client/command.ts';
import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
  STORED_NUMBER_MAX,
} from '../protocol/client/request.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { decodeClock } from '../raft/log-clock.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import type { Index } from '../raft/types.ts';
import type { Applied } from '../storage/state-machine.ts';
import { followVersion } from './applied-version.ts';
import { AHEAD, AppliedPuts, applyPlainPut, readAhead } from './apply-fast-put.ts';
import { type Expiring, passTime, prolong, sessionExpired } from './expiry.ts';
import type { Members } from './reads.ts';
import { followHistory, numberAt } from './session-ids.ts';
import { firstReply, keepReply } from './tables/sessions.ts';
import { doWrite } from './writes.ts';

/**
 * Does what entries say that follow one another. Total: a command that cannot be done has no effect and a refusal,
 * the same on every node.
 */
export function applyEntries(expiring: Expiring, entries: readonly Entry[]): readonly Applied[] {
  const { state } = expiring;
  const applied: Applied[] = [];
  let first = 0;
  /** Plain puts before the entry at `i` are told together. */
  const tellPuts = (i: number): void => {
    const count = i - first;
    if (count > 0) applied.push(new AppliedPuts(entries, first, count, state.rev - count + 1));
    first = i + 1;
  };
  for (let i = 0; i < entries.length; i += 1) {
    const entry = entries[i] as Entry;
    if (i % AHEAD === 0) readAhead(expiring, entries, i);
    if (!applyPlainPut(expiring, entry, i % AHEAD)) {
      tellPuts(i);
      applied.push(applyAny(expiring, entry));
    }
    if (expiring.digests.isDue(entry.index)) takeDigest(expiring, entry.index);
  }
  tellPuts(entries.length);
  return applied;
}

function takeDigest(expiring: Expiring, index: Index): void {
  const { clusterHistory, digests, state, now, sessions } = expiring;
  if (clusterHistory === 0) return;
  digests.take(index, [state.rev, now, sessions.count, state.leases.count]);
}

function applyAny(expiring: Expiring, entry: Entry): Applied {
  let reply: Reply | ErrorReply | null = null;
  if (entry.kind === 'command') reply = applyCommand(expiring, entry);
  else if (entry.kind === 'clock') passTime(expiring, decodeClock(payloadOf(entry)));
  else if (entry.kind === 'config') applyConfiguration(expiring, entry);
  return { index: entry.index, reply, changes: expiring.state.takeChanges() };
}

function applyConfiguration(expiring: Expiring, entry: Entry): void {
  const configuration = decodeConfiguration(payloadOf(entry));
  if (typeof configuration === 'string') return;
  followHistory(expiring, configuration);
  followVersion(expiring, configuration);
}

function applyCommand(expiring: Expiring, entry: Entry): Reply | ErrorReply {
  const request = decodeRequest(payloadOf(entry));
  if ('refusal' in request) return request.refusal;
  const { session, seq } = request;
  if (session === null || seq === null) return applyRequest(expiring, request, entry.index);
  return applyOnce(expiring, request, session, seq, entry.index);
}

/**
 * A write within a session takes effect once, however often it is in the log; whoever repeats it
 * gets the first reply (Raft thesis §6.3). Writes of a session need not come in the order of their
 * seqs, since each is known by its own.
 */
function applyOnce(
  expiring: Expiring,
  request: Request,
  id: number,
  seq: number,
  index: Index,
): Reply | ErrorReply {
  const session = expiring.sessions.find(id);
  if (!session) return sessionExpired(id);
  prolong(session, expiring.now);
  // Only an older leader proposes a seq that the reply window cannot store. Older nodes apply such a
  // write without deduplicating it, so this node does the same.
  if (seq > STORED_NUMBER_MAX) return applyRequest(expiring, request, index);
  session.replies.forget(request.acked);
  if (seq <= session.replies.floor) return forgotten(id, seq);
  const first = firstReply(session, seq);
  if (first) return first;
  const reply = applyRequest(expiring, request, index);
  keepReply(session, seq, reply);
  return reply;
}

/** Whether it took effect is not known any more; but it does not now. */
function forgotten(session: number, seq: number): ErrorReply {
  const message = `the reply to seq ${seq} of session ${session} is no longer kept: it may have been done`;
  return errorReply('TIMEOUT', message);
}

function applyRequest(expiring: Expiring, request: Request, index: Index): Reply | ErrorReply {
  const command = parseCommand(request);
  if ('ok' in command) return command;
  if (!isWrite(command)) return errorReply('BAD_REQUEST', `${command.op} is not a write`);
  const done = doWrite(expiring, command, numberAt(expiring.clusterHistory, index));
  return isRefusal(done) ? done : { ok: true, ...done, index };
}

function isRefusal(done: Members | ErrorReply): done is ErrorReply {
  return done['ok'] === false;
}
