import { concatMap, map, NEVER, of } from 'rxjs';
import type { WaitOptions } from '../../../../lib/client/client.ts';
import type { RevisionRange } from '../../../../lib/client/features/watch/revision-range.ts';
import type { Envelope } from '../../../../lib/raft/message.ts';
import type { KeyRevision } from '../../../../lib/server/events/watch-progress.ts';
import type { PendingRequest } from '../../../../lib/server/requests/pending.ts';
import { withOverrides } from '../../../../lib/sim/env/instrumented.ts';
import type { Principal } from '../../../../lib/transport/authenticator.ts';
import { patch, replace } from '../inject.ts';

/** Bugs in how the runtime carries out the output of the Raft core, with one thread or two. */
export const NODES = {
  'log-write-not-awaited': replace(() => import('../../../../streams/persist.ts'), {
    groupCommit: (real, log, context) =>
      real(
        withOverrides(log, {
          commit: async (writes) => {
            void log.commit(writes);
          },
        }),
        context,
      ),
  }),
  'last-message-of-batch-replaces-earlier-ones': replace(
    () => import('../../../../streams/outbound.ts'),
    {
      sendMessages: (real, context, publisher, decided$, durable$) => {
        const repeated$ = durable$.pipe(
          map((outputs) => {
            const messages = outputs.flatMap(({ messagesAfterSync }) => messagesAfterSync);
            const findLastOfKind = ({ to, message: { kind } }: Envelope): Envelope =>
              messages.findLast(
                (envelope) => envelope.to === to && envelope.message.kind === kind,
              ) as Envelope;
            return outputs.map((item) =>
              patch(item, { messagesAfterSync: item.messagesAfterSync.map(findLastOfKind) }),
            );
          }),
        );
        return real(context, publisher, decided$, repeated$);
      },
    },
  ),
  'learner-acknowledges-before-it-applies': replace(
    () => import('../../../../lib/raft/learner.ts'),
    {
      onReadyIndexChanged: () => {},
    },
  ),
  'older-binary-opens-newer-directory': replace(
    () => import('../../../../lib/storage/data-dir/identity.ts'),
    {
      checkVersionSupported: () => {},
    },
  ),
  'timers-never-fire': replace(() => import('../../../../streams/timers.ts'), {
    scheduleTicks: () => NEVER,
  }),
  'changes-published-twice': replace(() => import('../../../../streams/observers.ts'), {
    publishEvents: (real, context, publisher, observed) => {
      const applied$ = observed.applied$.pipe(concatMap((results) => of(results, results)));
      return real(context, publisher, { ...observed, applied$ });
    },
  }),
};

/** Bugs in the write-ahead log that lose acknowledged data in a crash. */
export const DISK = {
  'batches-are-not-synced': replace(() => import('../../../../lib/storage/wal/segment-writer.ts'), {
    SegmentWriter: (SegmentWriter) =>
      class extends SegmentWriter {
        override get segment() {
          const segment = super.segment;
          return patch(segment, {
            file: withOverrides(segment.file, { sync: async () => {}, syncBlocking: () => {} }),
          });
        }
      },
  }),
  'vote-forgotten-at-recovery': replace(() => import('../../../../lib/storage/wal/batch.ts'), {
    decodeHeader: (real, ...args) => {
      const header = real(...args);
      return header && patch(header, { hard: { ...header.hard, vote: null } });
    },
  }),
  'corrupt-batch-treated-as-torn-tail': replace(
    () => import('../../../../lib/storage/wal/torn-tail.ts'),
    {
      findTornTail: async (real, scan, laterIds) => {
        const torn = await real(scan, laterIds).catch(() => null);
        return torn ?? { bytes: 512, why: 'it is damaged' };
      },
    },
  ),
  'last-batch-not-rewritten-at-recovery': replace(
    () => import('../../../../lib/storage/wal/scan.ts'),
    {
      scanLog: async (real, ...args) => {
        const end = await real(...args);
        const { scan } = end;
        if (!scan?.lastBatch) return end;
        const { segment, ...location } = scan.lastBatch;
        const file = withOverrides(segment.file, { write: () => {} });
        scan.lastBatch = { ...location, segment: withOverrides(segment, { file }) };
        return end;
      },
    },
  ),
};

const WRITER: Principal = { name: 'writer', role: 'write' };

type ReadContext = ConstructorParameters<
  typeof import('../../../../lib/server/reads/reads.ts').ReadCoordinator
>[0];

/** Returns a mutation that gives the read handler a different context from the rest of the node. */
function replaceReadContext(createOverrides: (context: ReadContext) => Partial<ReadContext>) {
  return replace(() => import('../../../../lib/server/reads/reads.ts'), {
    ReadCoordinator: (ReadCoordinator) =>
      class extends ReadCoordinator {
        constructor(context: ReadContext, queue: ConstructorParameters<typeof ReadCoordinator>[1]) {
          super(withOverrides(context, createOverrides(context)), queue);
        }
      },
  });
}

/** Bugs in request handling and in the replies to clients. */
export const CLIENTS = {
  'leadership-loss-reported-as-rejected': replace(
    () => import('../../../../lib/protocol/client/request.ts'),
    {
      errorReply: (real, code, message, leader) =>
        real(code === 'LEADERSHIP_LOST' ? 'NO_LEADER' : code, message, leader),
    },
  ),
  'uncommitted-writes-not-failed-on-step-down': replace(
    () => import('../../../../lib/server/requests/writes.ts'),
    { failUncommittedWrites: () => {} },
  ),
  'read-served-before-it-is-applied': replace(
    () => import('../../../../lib/server/reads/read-queue.ts'),
    {
      ReadQueue: (ReadQueue) =>
        class extends ReadQueue {
          override add(pending: PendingRequest): void {
            super.add(pending, 0);
          }
        },
    },
  ),
  'read-ignores-minimum-rev': replace(() => import('../../../../lib/server/reads/read-queue.ts'), {
    ReadQueue: (ReadQueue) =>
      class extends ReadQueue {
        override add(pending: PendingRequest, index: number): void {
          super.add(pending, index, 0);
        }
      },
  }),
  'quorum-read-without-quorum': replaceReadContext((context) => ({
    getStatus() {
      const status = context.getStatus();
      const voters = [context.identity.node];
      return (
        status &&
        patch(status, { configuration: { ...status.configuration, voters, outgoing: [] } })
      );
    },
  })),
  'only-voter-reads-alone-forever': replaceReadContext((context) => {
    let voters: readonly number[] | null = null;
    return {
      getStatus() {
        const status = context.getStatus();
        if (status?.configuration.voters.length === 1) voters = status.configuration.voters;
        if (!status || !voters) return status;
        return patch(status, { configuration: { ...status.configuration, voters, outgoing: [] } });
      },
    };
  }),
  'request-ids-reused-after-restart': replace(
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
  'leader-disconnect-reported-as-rejected': replace(
    () => import('../../../../lib/server/requests/forward.ts'),
    {
      failForwardedTo: (_, { responder, pending }, node) => {
        const message = `node ${node} is unreachable`;
        for (const item of pending.filter(({ forwardedTo }) => forwardedTo === node))
          responder.reply(item, { ok: false, code: 'NO_LEADER', message, outcome: 'rejected' });
      },
    },
  ),
  'expiry-never-scheduled': replace(
    () => import('../../../../lib/server/service/expiry-scheduler.ts'),
    {
      ExpiryScheduler: (ExpiryScheduler) =>
        class extends ExpiryScheduler {
          override onLeadershipChange() {}
        },
    },
  ),
  'revoked-key-still-authorized': replace(
    () => import('../../../../lib/server/admission/validate.ts'),
    {
      Authorizer: (Authorizer) =>
        class extends Authorizer {
          override check(principal: Principal, op: string) {
            return super.check(principal.role === null ? WRITER : principal, op);
          }
        },
    },
  ),
};

/** Bugs that show only just after a leader change. */
export const FAILOVER = {
  'quorum-read-before-first-commit-of-term': replaceReadContext((context) => ({
    getStatus() {
      const status = context.getStatus();
      return status && patch(status, { hasCommitted: status.role === 'leader' });
    },
  })),
};

/** Bugs in the validation of network input. */
export const WIRE = {
  'checksums-are-not-compared': replace(() => import('../../../../lib/util/checksum.ts'), {
    checksum: () => 0,
    checksumRange: () => 0,
  }),
  'message-from-non-member-accepted': replace(
    () => import('../../../../lib/server/peers/address-book.ts'),
    {
      AddressBook: (AddressBook) =>
        class extends AddressBook {
          override checkSender(): null {
            return null;
          }
        },
    },
  ),
};

/** Bugs in keys, sessions and leases: nondeterminism, repeated writes and early expiry. */
export const DATABASE = {
  'database-used-while-it-is-replaced': replace(
    () => import('../../../../lib/server/common/install-guard.ts'),
    {
      guardInstalls: (_, stateMachine) => stateMachine,
    },
  ),
  'applied-index-one-entry-behind': replace(() => import('../../../../lib/kv/database/meta.ts'), {
    writeMeta: (real, table, meta) => {
      const { index, term } = meta.applied;
      real(table, { ...meta, applied: { index: index - 1, term } });
    },
  }),
  'wall-clock-in-the-database': replace(() => import('../../../../lib/kv/apply/expiry.ts'), {
    advanceLogTime: (real, expiring, ms, range) => real(expiring, ms + (Date.now() % 7), range),
  }),
  'writes-do-not-renew-session': replace(() => import('../../../../lib/kv/sessions/sessions.ts'), {
    renewSession: () => {},
  }),
  'log-time-counted-twice': replace(() => import('../../../../lib/raft/log-clock.ts'), {
    trackLeaderClock: () => {},
  }),
  'cached-replies-lost-after-batch': replace(
    () => import('../../../../lib/kv/sessions/reply-cache.ts'),
    {
      ReplyCache: (ReplyCache) =>
        class extends ReplyCache {
          constructor(floor: number, newest: number) {
            super(floor, newest, Buffer.alloc(0));
          }
        },
    },
  ),
  'acknowledged-writes-applied-again': replace(
    () => import('../../../../lib/kv/sessions/reply-cache.ts'),
    {
      ReplyCache: (ReplyCache) =>
        class extends ReplyCache {
          override get floor(): number {
            return 0;
          }
        },
    },
  ),
  'key-deleted-with-its-previous-lease': replace(
    () => import('../../../../lib/kv/keys/leases.ts'),
    {
      LeaseTable: (LeaseTable) =>
        class extends LeaseTable {
          override detach(): void {}
        },
    },
  ),
};

/** Bugs that lose no data but hurt latency or availability. */
export const SERVICE = {
  'check-quorum-satisfied-by-one-follower': replace(
    () => import('../../../../lib/raft/leader-lease.ts'),
    {
      lastQuorumContactAt: (real, state, leader) =>
        Math.max(
          real(state, leader),
          ...[...leader.progress.values()].map(({ lastContactAt }) => lastContactAt),
        ),
    },
  ),
  'pre-vote-ignores-recent-leader': replace(() => import('../../../../lib/raft/election.ts'), {
    onPreVote: (real, state, from, m, out) =>
      real({ ...state, role: { name: 'follower', leader: from, lastContactAt: 0 } }, from, m, out),
  }),
  'writes-at-deposed-leader-wait-for-timeout': replace(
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
  'replication-waits-for-heartbeat-after-loss': replace(
    () => import('../../../../lib/raft/state/progress.ts'),
    {
      recordMatch: (real, progress, index, base) => {
        const hasLost = progress.mode === 'probe' && progress.match > 0;
        real(progress, index, base);
        if (!hasLost) return;
        progress.mode = 'probe';
        progress.probeSent = true;
      },
    },
  ),
};

/** Bugs in the lock and election recipes. */
export const RECIPES = {
  'lock-expiry-noticed-only-by-timer': replace(
    () => import('../../../../lib/client/features/locks/lock.ts'),
    {
      Lock: (Lock) =>
        class extends Lock {
          readonly #cached = super.signal;
          override get signal(): AbortSignal {
            return this.#cached;
          }
        },
    },
  ),
  'every-holder-has-the-same-fence': replace(
    () => import('../../../../lib/client/features/locks/wait-queue.ts'),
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
  'lease-ttl-multiplied-by-100': replace(
    () => import('../../../../lib/client/features/leases/keep-alive-lease.ts'),
    {
      KeepAliveLease: (KeepAliveLease) =>
        Object.create(KeepAliveLease, {
          open: {
            value: (client: never, ttlMs: number, ...args: [never, never]) =>
              KeepAliveLease.open(client, 100 * ttlMs, ...args),
          },
        }),
    },
  ),
};

/** Bugs that make a watch miss or reorder changes. */
export const WATCH = {
  'watch-ignores-gaps': replace(() => import('../../../../lib/client/features/watch/sequence.ts'), {
    ChangeSequencer: (ChangeSequencer) =>
      class extends ChangeSequencer {
        override accept(range: RevisionRange) {
          return super.accept({ ...range, after: Math.min(range.after, this.deliveredRev) });
        }
      },
  }),
  'watch-range-starts-at-rev-0': replace(
    () => import('../../../../lib/client/features/watch/revision-range.ts'),
    {
      extractPrefixRanges: (real, event, bytes) =>
        real(event, bytes).map(({ prefix, range }) => {
          return { prefix, range: range.changes.length > 0 ? patch(range, { after: 0 }) : range };
        }),
    },
  ),
};

/** Bugs in the progress events, which a node does not repeat while nothing changes. */
export const WATCH_PROGRESS = {
  'watch-status-reveals-no-loss': replace(
    () => import('../../../../lib/client/features/watch/revision-range.ts'),
    { emptyRangeAt: (real) => real(0) },
  ),
  'watch-progress-is-repeated': replace(
    () => import('../../../../lib/server/events/watch-progress.ts'),
    {
      WatchProgress: (WatchProgress) =>
        class<C extends KeyRevision> extends WatchProgress<C> {
          override nextNotifications() {
            const due = super.nextNotifications();
            return [...due, ...due];
          }
        },
    },
  ),
};

/** Bugs in how long proposals wait for the batch in flight. */
export const BATCHING = {
  'client-does-not-end-delayed-applying': replace(
    () => import('../../../../lib/server/service/apply-demand.ts'),
    {
      ApplyDemand: (ApplyDemand) =>
        class extends ApplyDemand {
          override onClientMessages(): void {}
        },
    },
  ),
  'watched-follower-delays-applying': replace(
    () => import('../../../../lib/server/service/apply-demand.ts'),
    {
      ApplyDemand: (ApplyDemand) =>
        class extends ApplyDemand {
          constructor(...[context]: ConstructorParameters<typeof ApplyDemand>) {
            super({ ...context, isWatched: () => false });
          }
        },
    },
  ),
  'proposals-never-wait': replace(() => import('../../../../lib/raft/input-priority.ts'), {
    maxDelayMs: (real, state, input) => (input.kind === 'Proposed' ? 0 : real(state, input)),
  }),
  'proposals-wait-without-limit': replace(() => import('../../../../lib/raft/input-priority.ts'), {
    maxDelayMs: (real, state, input) => (real(state, input) > 0 ? Number.POSITIVE_INFINITY : 0),
  }),
};
