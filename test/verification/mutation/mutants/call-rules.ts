import type { CallOrder } from '../../../../lib/client/requests/order/call-order.ts';
import type { Names } from '../../../../lib/client/requests/order/named-keys.ts';
import type {
  CallPosition,
  ClientRequest,
} from '../../../../lib/client/requests/pending-request.ts';
import { readString } from '../../../../lib/protocol/msgpack/scan.ts';
import { patch, replace } from '../inject.ts';

const loadOrder = () => import('../../../../lib/client/requests/order/call-order.ts');
const loadNamedKeys = () => import('../../../../lib/client/requests/order/named-keys.ts');
const loadReplies = () => import('../../../../lib/kv/apply/session-replies.ts');
const loadSession = () => import('../../../../lib/client/requests/session.ts');
const loadProtocol = () => import('../../../../lib/protocol/client/sessions.ts');

/** Bugs in the rule that one client's calls for a key take effect in the order of the calls. */
export const CALL_ORDER = {
  'write-names-no-earlier-write': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override findBehind(): undefined {}
      },
  }),
  'write-names-only-one-earlier-write': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override findBehind(position: CallPosition): ReturnType<CallOrder['findBehind']> {
          return super.findBehind({ earlier: position.earlier.slice(-1) } as CallPosition);
        }
      },
  }),
  'cancelled-call-releases-the-later-ones': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override leave(position: CallPosition): void {
          if (position.pendingCount === 1) position.earlier.length = 0;
          super.leave(position);
        }
      },
  }),
  'call-of-several-requests-has-no-position': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override during<T>(
          _op: string,
          _args: unknown,
          call: (position: null) => Promise<T>,
        ): Promise<T> {
          return call(null);
        }
      },
  }),
  'write-overtakes-own-get': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override hold(pending: ClientRequest, position: CallPosition): boolean {
          const { earlier } = position;
          earlier.splice(0, earlier.length, ...earlier.filter(({ isRead }) => !isRead));
          return super.hold(pending, position);
        }
      },
  }),
  'repeated-logged-read-returns-the-current-value': replace(loadReplies, {
    completeReply: (real, database, request, reply) => {
      const key = request.op === 'get.logged' && request.args.get('key');
      const text = key ? (readString(key) as string) : '';
      const found = key && database.state.get({ text, bytes: Buffer.from(text) });
      return key && reply.ok && 'created' in reply && !('value' in reply)
        ? { ...reply, value: found ? found.value : null }
        : real(database, request, reply);
    },
  }),
  'logged-reads-evict-the-replies-to-writes': replace(loadReplies, {
    cacheReply: (real, database, ...args) =>
      real(Object.create(database, { appliedVersion: { value: 9 } }), ...args),
  }),
  'conditions-of-a-txn-are-not-ordered': replace(loadNamedKeys, {
    findNamedKeys: (real, op, args) => real(op, { ...args, if: [] }),
  }),
  'else-branch-is-not-ordered': replace(loadNamedKeys, {
    findNamedKeys: (real, op, args) => real(op, { ...args, else: [] }),
  }),
  'range-delete-is-not-ordered': replace(loadNamedKeys, {
    findNamedKeys: (real, op, args) => (op === 'delete.range' ? null : real(op, args)),
  }),
  'bitmap-omits-the-oldest-write': replace(
    () => import('../../../../lib/protocol/client/behind.ts'),
    {
      encodeBehind: (real, seqs) =>
        real(seqs.length > 64 ? seqs.toSorted((a, b) => a - b).slice(1) : seqs),
    },
  ),
  'skipped-write-counts-as-applied': replace(loadProtocol, { isSkippedBehind: () => false }),
  'node-takes-a-missing-write-for-applied': replace(
    () => import('../../../../lib/kv/sessions/reply-cache.ts'),
    {
      ReplyCache: (Real) =>
        class extends Real {
          override has(seq: number): boolean {
            return seq <= this.newest;
          }
        },
    },
  ),
  'renewal-waits-for-the-session-window': replace(
    () => import('../../../../lib/client/requests/request-spec.ts'),
    {
      createSpec: (real, ...args) => {
        const spec = real(...args);
        return spec.op === 'lease.keep' ? patch(spec, { isRepeatable: false }) : spec;
      },
    },
  ),
};

/** Changes the names of the calls of one kind. */
function rename(applies: (op: string) => boolean, changes: (names: Names) => Partial<Names>) {
  return replace(loadNamedKeys, {
    findNamedKeys: (real, op, args) => {
      const names = real(op, args);
      if (names === null || typeof names === 'string' || !applies(op)) return names;
      return { ...names, ...changes(names) };
    },
  });
}

/** Bugs in the same rule for the calls of a queue. */
export const QUEUE_CALL_ORDER = {
  'write-overtakes-the-halves-of-a-batch': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override findFollows(): undefined {}
      },
  }),
  'publish-joins-the-batch-before-a-later-call': replace(loadOrder, {
    CallOrder: (Real) =>
      class extends Real {
        override open(...args: Parameters<CallOrder['open']>): CallPosition | null {
          const position = super.open(...args);
          const hasLater = { get: () => false, set: () => {} };
          return position && Object.defineProperties(position, { hasLater });
        }
      },
  }),
  'txn-is-ordered-only-in-its-first-queue': rename(
    (op) => op === 'txn',
    ({ queues }) => ({ queues: queues.slice(0, 1) }),
  ),
  'write-overtakes-the-get-of-its-job': rename(
    (op) => op === 'queue.get',
    () => ({ queues: [] }),
  ),
  'read-of-a-queue-overtakes-a-write': rename(
    (op) => op === 'queue.info',
    () => ({ awaited: [] }),
  ),
};

/** Bugs in the rule that no call can block the others forever. */
export const BLOCKED_CALLS = {
  'evicted-reply-is-requested-forever': replace(loadProtocol, { isReplyEvicted: () => false }),
  'write-with-an-evicted-reply-is-repeated': replace(loadSession, {
    SessionManager: (Real) =>
      class extends Real {
        override renumber(
          ...[pending]: Parameters<InstanceType<typeof Real>['renumber']>
        ): boolean {
          pending.mayHaveExecuted = false;
          return super.renumber(pending);
        }
      },
  }),
  'client-keeps-an-expired-session': replace(loadSession, {
    SessionManager: (Real) =>
      class extends Real {
        override renumber(): boolean {
          return false;
        }
      },
  }),
  'failed-write-keeps-its-place-in-the-window': replace(loadSession, {
    SessionManager: (Real) =>
      class extends Real {
        override settle(
          ...[fields, succeeded]: Parameters<InstanceType<typeof Real>['settle']>
        ): void {
          if (succeeded) super.settle(fields, succeeded);
        }
      },
  }),
  'session-is-trusted-after-a-sleep': replace(loadSession, {
    SessionManager: (Real) =>
      class extends Real {
        constructor(...[isEnabled, context]: ConstructorParameters<typeof Real>) {
          super(isEnabled, patch(context, { clock: patch(context.clock, { wall: () => 0 }) }));
        }
      },
  }),
};
