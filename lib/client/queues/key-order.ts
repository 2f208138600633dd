export type KeyCall = 'queue.publish' | 'queue.get' | 'queue.remove';

/** Consecutive calls of one kind for one key. They start when all earlier calls for it have ended. */
export type Turn = {
  readonly id: string;
  readonly op: KeyCall;
  /** Resolves when the calls may start. It is null once they may. */
  blocked: Promise<void> | null;
  unblock: (() => void) | null;
  callCount: number;
  next: Turn | null;
};

/**
 * Keeps the calls of one client for one job key in order, because concurrent requests may take effect
 * in any order. Consecutive publishes share a turn, since their publisher orders them.
 */
export class KeyOrder {
  readonly #lastTurns = new Map<string, Turn>();

  /** Registers a call, which must be passed to `leave` when it has ended or will not be sent. */
  enter(op: KeyCall, queue: string, key: string): Turn {
    // A queue name has no control characters.
    const id = `${queue}\0${key}`;
    const last = this.#lastTurns.get(id);
    if (last?.op === op) {
      last.callCount += 1;
      return last;
    }
    const turn: Turn = { id, op, blocked: null, unblock: null, callCount: 1, next: null };
    this.#lastTurns.set(id, turn);
    if (last === undefined) return turn;
    last.next = turn;
    turn.blocked = new Promise((resolve) => {
      turn.unblock = resolve;
    });
    return turn;
  }

  leave(turn: Turn): void {
    turn.callCount -= 1;
    // The calls of the following turns may all have been aborted.
    for (let ended = turn; ended.callCount === 0 && ended.blocked === null; ended = ended.next) {
      if (ended.next === null) return void this.#lastTurns.delete(ended.id);
      ended.next.blocked = null;
      ended.next.unblock?.();
    }
  }
}
