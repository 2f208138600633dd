export type KeyCall = 'queue.publish' | 'queue.get' | 'queue.remove';

/** Consecutive calls of one kind for one key. They start when all earlier calls for it have ended. */
export type CallGroup = {
  readonly id: string;
  readonly op: KeyCall;
  /** Resolves when the calls may start. It is null once they may. */
  blocked: Promise<void> | null;
  unblock: (() => void) | null;
  callCount: number;
  next: CallGroup | null;
};

/**
 * Keeps the calls of one client for one job key in order, because concurrent requests may take effect
 * in any order. Consecutive publishes share a group, since their publisher orders them.
 */
export class KeyOrder {
  readonly #lastGroups = new Map<string, CallGroup>();

  /** Registers a call, which must be passed to `leave` when it has ended or will not be sent. */
  enter(op: KeyCall, queue: string, key: string): CallGroup {
    // A queue name has no control characters.
    const id = `${queue}\0${key}`;
    const last = this.#lastGroups.get(id);
    if (last?.op === op) {
      last.callCount += 1;
      return last;
    }
    const group: CallGroup = { id, op, blocked: null, unblock: null, callCount: 1, next: null };
    this.#lastGroups.set(id, group);
    if (last === undefined) return group;
    last.next = group;
    group.blocked = new Promise((resolve) => {
      group.unblock = resolve;
    });
    return group;
  }

  leave(group: CallGroup): void {
    group.callCount -= 1;
    // The calls of the following groups may all have been aborted.
    for (let ended = group; ended.callCount === 0 && ended.blocked === null; ended = ended.next) {
      if (ended.next === null) return void this.#lastGroups.delete(ended.id);
      ended.next.blocked = null;
      ended.next.unblock?.();
    }
  }
}
