import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { TakenJob } from '../../protocol/client/queue-fields.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import type {
  HistoryHooks,
  NoticeHooks,
  QueueHooks,
  TakePreview,
  UnplannedTick,
} from '../../storage/queue-hooks.ts';
import { readNoticeRoom, scanUnforwarded } from './dead-letters/notices.ts';
import { countPassedTurns } from './groups/turns.ts';
import { groupOf, JOB_BYTES, type Job, NO_EXTRAS } from './job.ts';
import { summarizeQueue } from './reads.ts';
import { findTickQuery } from './repeat/schedule-change.ts';
import { countDeliveries, findRunTick } from './runs/current-run.ts';
import { measureRecords } from './settle/completion.ts';
import type { QueueDatabase, QueueStore } from './store.ts';
import { estimateAllowance, hasLimits } from './take/limits.ts';

export function createQueueHooks(database: QueueDatabase): QueueHooks {
  const { queues } = database;
  const { catalog, claims, values, keys, activity, interruptions } = queues;
  return {
    activity,
    interruptions,
    leasesWithRemovals: queues.leasesWithRemovals,
    history: createHistoryHooks(queues),
    notices: createNoticeHooks(queues),
    get count() {
      return catalog.count;
    },
    get sizes() {
      const { storedBytes: stored, runningBytes: running, running: runningCount } = catalog.totals;
      const { endedBytes: ended, finishedBytes: finished } = queues;
      return { stored, running, runningCount, ended, finished };
    },
    hasGroupsDueWithin(ms) {
      const until = database.now + database.lagMs() + ms;
      const first = catalog.totals.delaying.find((it) => it.dueAt > until || it.usesGroups === 1);
      return first !== undefined && first.dueAt <= until;
    },
    countReady(name) {
      const queue = catalog.find(name);
      if (queue === null || queue.paused + queue.purgingTurns > 0) return { ready: 0, isolated: 0 };
      return { ready: queue.ready + queue.isolated, isolated: queue.isolated };
    },
    mayPassTurns(name) {
      const queue = catalog.find(name);
      return queue !== null && queue.held > 0 && queue.paused + queue.groupRateCount === 0;
    },
    countPassedTurns: (ack) => countPassedTurns(queues, ack),
    findAllowance(name) {
      const queue = catalog.find(name);
      return queue && (hasLimits(queue) || queue.groupRateCount > 0)
        ? estimateAllowance(database, queue)
        : null;
    },
    hasOwner: (lease) => database.state.leases.hasOwner(lease),
    previewTake: (take) => previewTake(database, take),
    readClaim(name, id) {
      const queue = catalog.find(name);
      const jobs = (queue && claims.find(queue.id, id))?.jobs ?? [];
      const found = values.read(jobs);
      return jobs.map((job, i) =>
        queues.rules.omitNewerFields(toDeliveredJob(queues, job, found[i] as Raw)),
      );
    },
    findMaxAttempts(name) {
      const details = { maxAttempts: catalog.find(name)?.maxAttempts };
      return queues.rules.omitNewerDetails(details).maxAttempts ?? null;
    },
    redelivers: (name) => catalog.find(name)?.redeliver === 1,
    get unplannedCount() {
      return catalog.counters.unplanned;
    },
    isUnplanned: (serial) => keys.findUnplanned(serial) !== null,
    listUnplanned: (from, limit) =>
      keys.listUnplanned(from, limit).map(({ serial, id }) => toUnplannedTick(queues, serial, id)),
    list: (from, limit) => catalog.list(from, limit).map((it) => summarizeQueue(database, it)),
  };
}

function previewTake(database: QueueDatabase, take: ParsedOperation<'queue.take'>): TakePreview {
  const [{ claims, catalog, rules }, { queue: name, lease, serial }] = [database.queues, take];
  if (!database.state.leases.has(lease)) return 'decided';
  const worker = claims.findWorker(lease);
  if (worker && serial !== null && serial <= worker.serial) return 'decided';
  return rules.findEligibleJobs(database, catalog.find(name), take, worker);
}

function createHistoryHooks(queues: QueueStore): HistoryHooks {
  const { catalog, awaited } = queues;
  return {
    awaited,
    get isUsed() {
      return catalog.totals.keepingCompleted > 0;
    },
    get bytes() {
      return catalog.totals.completedBytes + catalog.totals.completed * JOB_BYTES;
    },
    isKeptBy: (name) => Boolean(catalog.find(name)?.completedList),
    measureRecords: (ack) => measureRecords(queues, ack),
    findLargest() {
      const keeping = catalog.list('', catalog.count).filter(({ completed }) => completed > 0);
      if (keeping.some(({ completedExcess }) => completedExcess > 0)) return null;
      return keeping.sort((a, b) => b.completedBytes - a.completedBytes)[0] ?? null;
    },
  };
}

function createNoticeHooks(queues: QueueStore): NoticeHooks {
  return {
    get isUsed() {
      const { forwarding, unforwarded } = queues.catalog.totals;
      return forwarding + unforwarded.size > 0;
    },
    get hasUnforwarded() {
      return queues.catalog.totals.unforwarded.size > 0;
    },
    get room() {
      return readNoticeRoom(queues);
    },
    get updates() {
      return queues.noticeUpdates;
    },
    isWaiting: (name) => Boolean(queues.catalog.find(name)?.unforwarded),
    scanUnforwarded: (limits, wallMs) => scanUnforwarded(queues, limits, wallMs),
  };
}

function toDeliveredJob({ keys }: QueueStore, job: Job, value: Raw): TakenJob<Raw> {
  const { id, attempts: attempt, publishedAt, extras } = job;
  const delivery = countDeliveries(job);
  const [key, group] = [job.labels?.[0]?.key, groupOf(job)];
  if (extras === NO_EXTRAS && publishedAt > 0) {
    const taken: TakenJob<Raw> & { key?: string; group?: string } = {
      id,
      attempt,
      value,
      publishedAt,
      delivery,
    };
    if (key) taken.key = key;
    if (group) taken.group = group;
    return taken;
  }
  const common = publishedAt > 0 ? { id, attempt, value, publishedAt } : { id, attempt, value };
  const { hasKey, maxAttempts, crashes } = extras;
  const entry = hasKey ? keys.read(id) : null;
  return {
    ...common,
    delivery,
    ...(key && { key }),
    ...(group && { group }),
    ...(entry && { key: entry.key }),
    ...((entry?.repeat || (extras.isRemoved && extras.tickAt > 0)) && {
      tickAt: findRunTick(job, entry),
    }),
    ...(maxAttempts > 0 && { maxAttempts }),
    ...(crashes > 0 && { crashes }),
  };
}

function toUnplannedTick({ keys, catalog }: QueueStore, serial: number, id: number): UnplannedTick {
  const entry = keys.read(id);
  const queue = catalog.findById(entry.queueId)?.name ?? '';
  return {
    serial,
    queue,
    key: entry.key,
    ...(entry.query && { isOptional: true }),
    ...findTickQuery(entry),
  };
}
