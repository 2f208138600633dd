export type KeyCall = 'queue.publish' | 'queue.get' | 'queue.remove';

/** Consecutive calls of one kind for one key. They start when all earlier calls for it have ended. */
export type KeyCalls = {
  readonly id: string;
  readonly op: KeyCall;
  /** Resolves when the calls may start. It is null once they may. */
  blocked: Promise<void> | null;
  unblock: (() => void) | null;
  callCount: number;
  next: KeyCalls | null;
};

/**
 * Keeps the calls of one client for one job key in order, because concurrent requests may take effect
 * in any order. Consecutive publishes start together, since their publisher orders them.
 */
export class KeyOrder {
  readonly #last = new Map<string, KeyCalls>();

  /** Registers a call, which must be passed to `leave` when it has ended or will not be sent. */
  enter(op: KeyCall, queue: string, key: string): KeyCalls {
    // A queue name has no control characters.
    const id = `${queue}\0${key}`;
    const last = this.#last.get(id);
    if (last?.op === op) {
      last.callCount += 1;
      return last;
    }
    const calls: KeyCalls = { id, op, blocked: null, unblock: null, callCount: 1, next: null };
    this.#last.set(id, calls);
    if (last === undefined) return calls;
    last.next = calls;
    calls.blocked = new Promise((resolve) => {
      calls.unblock = resolve;
    });
    return calls;
  }

  leave(calls: KeyCalls): void {
    calls.callCount -= 1;
    // The calls that follow may all have been aborted.
    for (let ended = calls; ended.callCount === 0 && ended.blocked === null; ended = ended.next) {
      if (ended.next === null) return void this.#last.delete(ended.id);
      ended.next.blocked = null;
      ended.next.unblock?.();
    }
  }
}
