import { concatMap, map, NEVER, of } from 'rxjs';
import type { WaitOptions } from '../../../../lib/client/client.ts';
import type { RevisionRange } from '../../../../lib/client/watch/revision-range.ts';
import { errorReply } from '../../../../lib/protocol/client/request.ts';
import type { Envelope } from '../../../../lib/raft/message.ts';
import type { PendingRequest } from '../../../../lib/server/requests/pending.ts';
import { withOverrides } from '../../../../lib/sim/env/instrumented.ts';
import type { Principal } from '../../../../lib/transport/authenticator.ts';
import { patch, replace } from '../inject.ts';

/** How a node carries out what its core decides, with one thread or two. */
export const NODES = {
  'commit-not-waited-for': replace(() => import('../../../../streams/persist.ts'), {
    groupCommit: (real, log, world) =>
      real(
        withOverrides(log, {
          commit: async (writes) => {
            void log.commit(writes);
          },
        }),
        world,
      ),
  }),
  'last-word-of-a-batch-said-for-each': replace(() => import('../../../../streams/outbound.ts'), {
    sendMessages: (real, world, feed, decided$, durable$) => {
      const repeated$ = durable$.pipe(
        map((outcomes) => {
          const all = outcomes.flatMap(({ messagesAfterSync }) => messagesAfterSync);
          const lastLike = ({ to, message: { kind } }: Envelope): Envelope =>
            all.findLast((mail) => mail.to === to && mail.message.kind === kind) as Envelope;
          return outcomes.map((one) =>
            patch(one, { messagesAfterSync: one.messagesAfterSync.map(lastLike) }),
          );
        }),
      );
      return real(world, feed, decided$, repeated$);
    },
  }),
  'older-program-starts-from-a-newer-directory': replace(
    () => import('../../../../lib/storage/data-dir/identity.ts'),
    {
      checkVersionSupported: () => {},
    },
  ),
  'alarm-never-rings': replace(() => import('../../../../streams/timers.ts'), {
    wakeUps: () => NEVER,
  }),
  'changes-published-twice': replace(() => import('../../../../streams/events.ts'), {
    publishEvents: (real, feed, decided$, applied$, ...others) =>
      real(feed, decided$, applied$.pipe(concatMap((done) => of(done, done))), ...others),
  }),
};

/** The log on disk: what is promised is there, whatever a crash leaves. */
export const DISK = {
  'batches-are-not-synced': replace(() => import('../../../../lib/storage/wal/segment-writer.ts'), {
    SegmentWriter: (Chain) =>
      class extends Chain {
        override get segment() {
          const segment = super.segment;
          return patch(segment, {
            file: withOverrides(segment.file, { sync: async () => {}, syncBlocking: () => {} }),
          });
        }
      },
  }),
  'vote-forgotten-at-recovery': replace(() => import('../../../../lib/storage/wal/batch.ts'), {
    decodeHeader: (real, ...given) => {
      const header = real(...given);
      return header && patch(header, { hard: { ...header.hard, vote: null } });
    },
  }),
  'damaged-batches-are-taken-for-torn-ones': replace(
    () => import('../../../../lib/storage/wal/torn-tail.ts'),
    {
      findTornTail: async (real, scan, laterIds) => {
        const torn = await real(scan, laterIds).catch(() => null);
        return torn ?? { bytes: 512, why: 'it is damaged' };
      },
    },
  ),
  'batch-whose-sync-may-have-failed-is-trusted': replace(
    () => import('../../../../lib/storage/wal/scan.ts'),
    {
      scanLog: async (real, ...given) => {
        const end = await real(...given);
        const { scan } = end;
        if (!scan?.lastBatch) return end;
        const { segment, ...place } = scan.lastBatch;
        const file = withOverrides(segment.file, { write: () => {} });
        scan.lastBatch = { ...place, segment: withOverrides(segment, { file }) };
        return end;
      },
    },
  ),
};

const WRITER: Principal = { name: 'writer', role: 'write' };

type DeskWorld = ConstructorParameters<
  typeof import('../../../../lib/server/requests/reads.ts').ReadCoordinator
>[0];

/** Reads look at something else than the rest of the node. */
function readsWith(other: (world: DeskWorld) => Partial<DeskWorld>) {
  return replace(() => import('../../../../lib/server/requests/reads.ts'), {
    ReadCoordinator: (Reads) =>
      class extends Reads {
        constructor(world: DeskWorld, queue: ConstructorParameters<typeof Reads>[1]) {
          super(withOverrides(world, other(world)), queue);
        }
      },
  });
}

/** What clients are told of their requests. */
export const CLIENTS = {
  'lost-leadership-told-as-rejected': replace(
    () => import('../../../../lib/protocol/client/request.ts'),
    {
      errorReply: (real, code, message, leader) =>
        real(code === 'LEADERSHIP_LOST' ? 'NO_LEADER' : code, message, leader),
    },
  ),
  'entries-of-others-answer-lost-requests': replace(
    () => import('../../../../lib/server/requests/writes.ts'),
    { failUncommittedWrites: () => {} },
  ),
  'read-served-before-it-is-applied': replace(
    () => import('../../../../lib/server/requests/read-queue.ts'),
    {
      ReadQueue: (ReadQueue) =>
        class extends ReadQueue {
          override add(pending: PendingRequest): void {
            super.add(pending, 0);
          }
        },
    },
  ),
  'rev-that-a-client-has-seen-not-waited-for': replace(
    () => import('../../../../lib/server/requests/read-queue.ts'),
    {
      ReadQueue: (ReadQueue) =>
        class extends ReadQueue {
          override add(pending: PendingRequest, index: number): void {
            super.add(pending, index, 0);
          }
        },
    },
  ),
  'read-in-one-trip-with-less-than-a-quorum': readsWith((world) => ({
    getStatus() {
      const view = world.getStatus();
      const voters = [world.identity.node];
      return (
        view && patch(view, { configuration: { ...view.configuration, voters, outgoing: [] } })
      );
    },
  })),
  'answers-to-an-earlier-run-taken-for-ones-to-this': replace(
    () => import('../../../../lib/server/requests/pending.ts'),
    {
      PendingTable: (PendingTable) =>
        class extends PendingTable {
          constructor(_: number, limits: ConstructorParameters<typeof PendingTable>[1]) {
            super(1, limits);
          }
        },
    },
  ),
  'lost-contact-told-as-rejected': replace(
    () => import('../../../../lib/server/requests/forward.ts'),
    {
      failForwardedTo: (_, { responder, pending }, node) => {
        for (const one of pending.filter(({ forwardedTo }) => forwardedTo === node))
          responder.reply(one, errorReply('NO_LEADER', `server ${node} cannot be reached`));
      },
    },
  ),
  'nobody-asks-for-time': replace(() => import('../../../../streams/expiry.ts'), {
    scheduleExpiry: () => NEVER,
  }),
  'key-that-was-taken-away-still-opens': replace(
    () => import('../../../../lib/server/requests/validate.ts'),
    {
      Authorizer: (Rights) =>
        class extends Rights {
          override check(visitor: Principal, op: string) {
            return super.check(visitor.role === null ? WRITER : visitor, op);
          }
        },
    },
  ),
};

/** Bugs that show only just after a leader change. */
export const FAILOVER = {
  'read-in-one-trip-before-an-entry-of-the-term-is-committed': readsWith((world) => ({
    getStatus() {
      const view = world.getStatus();
      return view && patch(view, { hasCommitted: view.role === 'leader' });
    },
  })),
};

/** Bytes from outside: nothing is believed that was not checked. */
export const WIRE = {
  'checksums-are-not-compared': replace(() => import('../../../../lib/util/checksum.ts'), {
    checksum: () => 0,
    checksumRange: () => 0,
  }),
  'mail-of-who-is-no-member-taken': replace(
    () => import('../../../../lib/server/peers/address-book.ts'),
    {
      AddressBook: (Peers) =>
        class extends Peers {
          override checkSender(): null {
            return null;
          }
        },
    },
  ),
};

/** Keys, sessions and leases: the same everywhere, each entry once, and nothing ends before its time. */
export const DATABASE = {
  'applied-index-one-entry-behind': replace(() => import('../../../../lib/kv/tables/meta.ts'), {
    writeMeta: (real, table, meta) => {
      const { index, term } = meta.applied;
      real(table, { ...meta, applied: { index: index - 1, term } });
    },
  }),
  'wall-clock-in-the-database': replace(() => import('../../../../lib/kv/expiry.ts'), {
    advanceLogTime: (real, expiring, ms) => real(expiring, ms + (Date.now() % 7)),
  }),
  'writes-do-not-prolong-their-session': replace(() => import('../../../../lib/kv/expiry.ts'), {
    renewSession: () => {},
  }),
  'time-that-others-wrote-down-counted-again': replace(
    () => import('../../../../lib/raft/log-clock.ts'),
    { trackLeaderClock: () => {} },
  ),
  'replies-of-a-session-lost-with-the-batch': replace(
    () => import('../../../../lib/kv/tables/reply-cache.ts'),
    {
      ReplyCache: (ReplyCache) =>
        class extends ReplyCache {
          constructor(floor: number, newest: number) {
            super(floor, newest, Buffer.alloc(0));
          }
        },
    },
  ),
  'forgotten-writes-are-done-again': replace(
    () => import('../../../../lib/kv/tables/reply-cache.ts'),
    {
      ReplyCache: (ReplyCache) =>
        class extends ReplyCache {
          override get floor(): number {
            return 0;
          }
        },
    },
  ),
  'key-goes-with-a-lease-that-it-had-before': replace(
    () => import('../../../../lib/kv/tables/leases.ts'),
    {
      LeaseTable: (LeaseTable) =>
        class extends LeaseTable {
          override detach(): void {}
        },
    },
  ),
};

/** No write is lost by these, and users suffer all the same. */
export const SERVICE = {
  'leader-that-one-server-answers-stays': replace(
    () => import('../../../../lib/raft/leader-lease.ts'),
    {
      lastQuorumContactAt: (real, state, leader) =>
        Math.max(
          real(state, leader),
          ...[...leader.progress.values()].map(({ lastContactAt }) => lastContactAt),
        ),
    },
  ),
  'nobody-is-loyal-to-a-leader': replace(() => import('../../../../lib/raft/election.ts'), {
    onPreVote: (real, state, from, m, out) =>
      real({ ...state, role: { name: 'follower', leader: from, lastContactAt: 0 } }, from, m, out),
  }),
  'requests-cut-off-with-a-leader-wait-for-their-deadline': replace(
    () => import('../../../../lib/server/requests/pending.ts'),
    {
      PendingTable: (PendingTable) =>
        class extends PendingTable {
          override filter(test: (pending: PendingRequest) => boolean) {
            return super.filter((pending) => pending.index === 0 && test(pending));
          }
        },
    },
  ),
  'waits-for-a-beat-after-a-loss': replace(() => import('../../../../lib/raft/state/progress.ts'), {
    recordMatch: (real, progress, index, base) => {
      const hasLost = progress.mode === 'probe' && progress.match > 0;
      real(progress, index, base);
      if (!hasLost) return;
      progress.mode = 'probe';
      progress.probeSent = true;
    },
  }),
};

/** Programs that work one at a time, by a lock or an election. */
export const TURNS = {
  'office-ends-only-when-a-timer-runs': replace(
    () => import('../../../../lib/client/recipes/lock.ts'),
    {
      Lock: (Lock) =>
        class extends Lock {
          readonly #seen = super.signal;
          override get signal(): AbortSignal {
            return this.#seen;
          }
        },
    },
  ),
  'every-holder-has-the-same-fence': replace(
    () => import('../../../../lib/client/recipes/wait-queue.ts'),
    {
      WaitQueue: (WaitQueue) =>
        class extends WaitQueue {
          override async acquire(value: unknown, options: WaitOptions) {
            return Object.defineProperty(await super.acquire(value, options), 'fence', {
              value: 1,
            });
          }
        },
    },
  ),
  'dead-holders-waited-for-a-hundred-times-as-long': replace(
    () => import('../../../../lib/client/recipes/keep-alive-lease.ts'),
    {
      KeepAliveLease: (KeepAliveLease) =>
        Object.create(KeepAliveLease, {
          open: {
            value: (client: never, ttlMs: number, ...given: [never, never]) =>
              KeepAliveLease.open(client, 100 * ttlMs, ...given),
          },
        }),
    },
  ),
};

/** Every committed change once and in order, for those who watch a part of the keys. */
export const WATCH = {
  'a-gap-is-no-gap': replace(() => import('../../../../lib/client/watch/sequence.ts'), {
    ChangeSequencer: (ChangeSequencer) =>
      class extends ChangeSequencer {
        override accept(range: RevisionRange) {
          return super.accept({ ...range, after: Math.min(range.after, this.deliveredRev) });
        }
      },
  }),
  'a-change-vouches-for-all-before-it': replace(
    () => import('../../../../lib/client/watch/revision-range.ts'),
    {
      extractPrefixRanges: (real, event, bytes) =>
        real(event, bytes).map(({ prefix, range }) => {
          return { prefix, range: range.changes.length > 0 ? patch(range, { after: 0 }) : range };
        }),
    },
  ),
};
