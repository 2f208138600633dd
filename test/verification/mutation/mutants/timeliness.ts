import type { QueueStore } from '../../../../lib/kv/queues/store.ts';
import type { KvSession } from '../../../../lib/kv/sessions/sessions.ts';
import { patch, replace } from '../inject.ts';

const LATE_MS = 500;

/** Returns a mutation with which an operation does not report to its node that it has changed a queue. */
function wakeNoTake(op: string) {
  return replace(() => import('../../../../lib/kv/operations/writes.ts'), {
    executeWrite: (execute, database, command, id) => {
      const result = execute(database, command, id);
      if (command.op === op) database.queues.activity.clear();
      return result;
    },
  });
}

/** Returns a mutation with which the leader appends no clock entry for one kind of deadline. */
function ignoreDeadlines(select: (queues: QueueStore) => object, next: number | null) {
  return replace(() => import('../../../../lib/kv/queues/store.ts'), {
    QueueStore: (QueueStore) =>
      class extends QueueStore {
        override nextDeadline(now: number): number | null {
          Object.defineProperty(select(this), 'next', { value: next, configurable: true });
          const deadline = super.nextDeadline(now);
          Reflect.deleteProperty(select(this), 'next');
          return deadline;
        }
      },
  });
}

/** The first key that each waiter of a database has found ahead of its own. */
const firstAhead = new WeakMap<object, Map<string, string>>();
/** The deadline of a key that each database has last reported as its next expiry. */
const scheduledExpiry = new WeakMap<object, number>();

/** Bugs that only delay an event, because a timeout or a later request still causes it. */
export const LATE_EVENTS = {
  'parked-lock-wait-keeps-its-first-predecessor': replace(
    () => import('../../../../lib/kv/operations/locks.ts'),
    {
      readLockTurn: (read, database, command) => {
        const [turn, found] = [read(database, command), firstAhead.get(database) ?? new Map()];
        if (turn.ahead === undefined) return turn;
        const ahead = found.get(command.key.text) ?? turn.ahead;
        firstAhead.set(database, found.set(command.key.text, ahead));
        return patch(turn, { ahead });
      },
    },
  ),
  'lease-expires-late': replace(() => import('../../../../lib/kv/keys/leases.ts'), {
    LeaseTable: (LeaseTable) =>
      class extends LeaseTable {
        override grant(id: number, ttlMs: number, expiresAt: number, owner?: number): void {
          super.grant(id, ttlMs, expiresAt + LATE_MS, owner);
        }
      },
  }),
  'renewed-session-expires-late': replace(() => import('../../../../lib/kv/sessions/sessions.ts'), {
    SessionTable: (SessionTable) =>
      class extends SessionTable {
        override reschedule(session: KvSession): void {
          session.expiresAt += LATE_MS;
          super.reschedule(session);
        }
      },
  }),
  'earlier-key-deadline-is-not-scheduled': replace(
    () => import('../../../../lib/kv/apply/expiry.ts'),
    {
      nextExpiry: (findNext, database) => {
        const [next, scheduled] = [findNext(database), scheduledExpiry.get(database) ?? 0];
        const isOfKey = next !== null && next === database.state.keyDeadlines.next;
        if (isOfKey && scheduled > database.now) return scheduled;
        scheduledExpiry.set(database, isOfKey ? next : 0);
        return next;
      },
    },
  ),
  'rest-of-a-mass-expiry-waits': replace(() => import('../../../../lib/kv/apply/expiry.ts'), {
    nextExpiry: (findNext, database) => {
      const next = findNext(database);
      return next !== null && next < database.now ? database.now + 2 * LATE_MS : next;
    },
  }),
  'old-jobs-wait-for-another-clock-entry': ignoreDeadlines(({ wallClock }) => wallClock, Infinity),
  'once-key-waits-for-another-clock-entry': ignoreDeadlines(({ onceKeys }) => onceKeys, null),
  'resume-wakes-no-take': wakeNoTake('queue.resume'),
  'higher-limit-wakes-no-take': wakeNoTake('queue.configure'),
  'removed-run-frees-its-slot-silently': wakeNoTake('queue.remove'),
  'rate-limit-wakes-its-takes-late': replace(
    () => import('../../../../lib/server/parked/limited-takes.ts'),
    {
      findWakeDelay: (findDelay, allowance) =>
        findDelay(allowance) && findDelay(allowance) + LATE_MS,
    },
  ),
  'discarded-job-wakes-no-caller': replace(
    () => import('../../../../lib/kv/queues/result-replies.ts'),
    {
      AwaitedJobs: (AwaitedJobs) =>
        class extends AwaitedJobs {
          override onDiscarded(): void {}
        },
    },
  ),
};
