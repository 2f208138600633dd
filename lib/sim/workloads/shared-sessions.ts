import type { OperationResult } from '../history/operation.ts';
import type { ClientSession, SessionWorkload } from '../system-under-test.ts';

/** The number of clients that use one session. */
const CLIENTS_PER_SESSION = 3;
/** Clients acknowledge only occasionally, so that late duplicates still find their cached reply. */
const ACKED_EVERY = 8;

type SessionFields = { readonly op: string; readonly session?: unknown; readonly seq?: unknown };

/**
 * Sessions that several clients share, as the concurrent calls of the client library do. The clients
 * use different nodes and retry separately, so the writes of a session are committed out of order.
 */
export class SharedSessions<A extends SessionFields> implements SessionWorkload<A> {
  readonly open: A;
  readonly #isWrite: (request: A) => boolean;
  /** The sequence numbers of the unfinished writes, by session ID. */
  readonly #pending = new Map<unknown, Set<number>>();
  #newest: ClientSession | null = null;
  #openCount = 0;

  constructor(open: A, isWrite: (request: A) => boolean) {
    this.open = open;
    this.#isWrite = isWrite;
  }

  /** Most clients join the session of an earlier one, and leave their own to expire. */
  opened(result: OperationResult): ClientSession | null {
    if (result.kind !== 'ok') return null;
    if (this.#openCount % CLIENTS_PER_SESSION === 0)
      this.#newest = { id: Number(result.reply['session']), next: 1 };
    this.#openCount += 1;
    return this.#newest;
  }

  within(request: A, session: ClientSession): A {
    if (!this.#isWrite(request)) return request;
    const { id, next: seq } = session;
    session.next += 1;
    const pending = this.#pending.getOrInsert(id, new Set()).add(seq);
    const acked = seq % ACKED_EVERY === 0 ? { acked: Math.min(...pending) - 1 } : {};
    return { ...request, session: id, seq, ...acked };
  }

  /** Records that the client of a write has its result or has given up. */
  onComplete({ session, seq }: A): void {
    this.#pending.get(session)?.delete(Number(seq));
  }

  hasPlace({ seq }: A): boolean {
    return seq !== undefined;
  }
}
