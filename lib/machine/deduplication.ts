import { idForEntry } from '../kv/sessions/sessions.ts';
import { expiryTime } from '../kv/time/ttl.ts';
import { parseCommand } from '../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
  SESSION_WINDOW,
} from '../protocol/client/request.ts';
import { REPLY_EVICTED } from '../protocol/client/sessions.ts';
import { copyUnpooled } from '../util/unpooled.ts';
import type { Bookkeeping, MachineSession, StoredOutcome } from './replicated.ts';

/** How long the outcome of a command with an idempotency key is kept. */
const ONCE_TTL_MS = 3_600_000;
/** Expired keys are removed in groups, so that each does not need a clock entry of its own. */
const ONCE_EXPIRY_SLACK_MS = 10_000;
/** The number of expired keys that are removed at a time. The others wait, and count as absent. */
const ONCE_REMOVALS_MAX = 4096;

/**
 * Makes commands take effect once: by session and sequence number for retries of the client library
 * (Raft thesis §6.3), and by idempotency key for retries of the application.
 */
export class Deduplication {
  /** The earliest log time at which something may expire. Renewals make it too early at worst. */
  nextExpiry: number | null = null;
  readonly #bookkeeping: Bookkeeping;

  constructor(bookkeeping: Bookkeeping) {
    this.#bookkeeping = bookkeeping;
    this.#findNextExpiry();
  }

  /** Applies `session.open`, `session.keep` or `session.close`. */
  applySessionRequest(request: Request): Reply | ErrorReply {
    const { sessions, clusterId, index, now } = this.#bookkeeping;
    const command = parseCommand(request);
    if ('ok' in command) return command;
    if (command.op === 'session.open') {
      const id = idForEntry(clusterId, index);
      const expiresAt = expiryTime(now, command.ttl);
      sessions.set(id, { ttlMs: command.ttl, expiresAt, floor: 0, outcomes: new Map() });
      this.#expireBy(expiresAt);
      return { ok: true, session: id, ttl: command.ttl, index };
    }
    const id = 'session' in command ? command.session : 0;
    const session = this.#renew(id);
    if (!session) return sessionExpired(id);
    if (command.op === 'session.close') sessions.delete(id);
    return { ok: true, session: id, ttl: session.ttlMs, index };
  }

  hasRun({ session, seq }: Request): boolean {
    const found = this.#bookkeeping.sessions.get(session ?? 0);
    return found !== undefined && seq !== null && (seq <= found.floor || found.outcomes.has(seq));
  }

  /** Runs a command unless its session has run it before, and returns its only outcome. */
  runInSession(
    { session: id, seq, acked }: Pick<Request, 'session' | 'seq' | 'acked'>,
    run: () => StoredOutcome,
  ): StoredOutcome | ErrorReply {
    if (id === null || seq === null) return run();
    const session = this.#renew(id);
    if (!session) return sessionExpired(id);
    raiseFloor(session, Math.max(acked, seq - SESSION_WINDOW));
    if (seq <= session.floor) {
      return errorReply(
        'TIMEOUT',
        `the reply to seq ${seq} of session ${id} ${REPLY_EVICTED}, so the command was not ` +
          'repeated; an earlier attempt may have taken effect',
      );
    }
    const outcome = session.outcomes.get(seq) ?? run();
    session.outcomes.set(seq, outcome);
    return outcome;
  }

  /** Runs a command unless it has run with this key. A rejected command may run again. */
  runOnce(key: string, run: () => StoredOutcome): StoredOutcome {
    const { once, now } = this.#bookkeeping;
    const earlier = once.get(key);
    if (earlier && earlier.expiresAt > now) return earlier;
    // A key that is stored again must move to the end of the order.
    if (earlier) once.delete(key);
    const outcome = run();
    if (outcome.field === 'rejected') return outcome;
    const expiresAt = expiryTime(now, ONCE_TTL_MS);
    // The encoded bytes share a large buffer with others, which a copy does not retain.
    once.set(key, { ...outcome, bytes: copyUnpooled(outcome.bytes), expiresAt });
    this.#expireBy(expiresAt + ONCE_EXPIRY_SLACK_MS);
    return outcome;
  }

  /** Removes what has expired. It runs at every clock entry, so that all nodes do it together. */
  expire(): void {
    const { sessions, now } = this.#bookkeeping;
    for (const [id, { expiresAt }] of sessions) if (expiresAt <= now) sessions.delete(id);
    this.#removeExpiredKeys();
    this.#findNextExpiry();
  }

  /** Removes all expired keys in steps, so that a snapshot does not store them. */
  *purge(): Generator<undefined, void> {
    while (this.#removeExpiredKeys()) yield;
  }

  /** Returns true if expired keys remain. */
  #removeExpiredKeys(): boolean {
    const { once, now } = this.#bookkeeping;
    let removed = 0;
    for (const [key, { expiresAt }] of once) {
      if (expiresAt > now) break;
      if (removed === ONCE_REMOVALS_MAX) return true;
      once.delete(key);
      removed += 1;
    }
    return false;
  }

  #findNextExpiry(): void {
    const [oldest] = this.#bookkeeping.once.values();
    this.nextExpiry = oldest ? oldest.expiresAt + ONCE_EXPIRY_SLACK_MS : null;
    for (const { expiresAt } of this.#bookkeeping.sessions.values()) this.#expireBy(expiresAt);
  }

  #expireBy(time: number): void {
    this.nextExpiry = Math.min(this.nextExpiry ?? time, time);
  }

  #renew(id: number): MachineSession | undefined {
    const session = this.#bookkeeping.sessions.get(id);
    if (session) session.expiresAt = expiryTime(this.#bookkeeping.now, session.ttlMs);
    return session;
  }
}

function raiseFloor(session: MachineSession, floor: number): void {
  // Every stored seq is within the window, so a larger step removes them all.
  const end = Math.min(floor, session.floor + SESSION_WINDOW);
  for (let seq = session.floor + 1; seq <= end; seq += 1) session.outcomes.delete(seq);
  session.floor = Math.max(session.floor, floor);
}

function sessionExpired(id: number): ErrorReply {
  return errorReply('SESSION_EXPIRED', `session ${id} has expired or was closed; open a new one`);
}
