import { patch, replace } from '../inject.ts';

const publishModule = () => import('../../../../lib/kv/queues/publish/publish.ts');
const replacementModule = () => import('../../../../lib/kv/queues/publish/replacement.ts');
const repetitionModule = () => import('../../../../lib/kv/queues/repeat/repetition.ts');
const interruptionsModule = () => import('../../../../lib/kv/queues/settle/interruptions.ts');
const takeModule = () => import('../../../../lib/kv/queues/take/take.ts');
const retentionModule = () => import('../../../../lib/kv/queues/retention/dead-retention.ts');

/** Bugs in keys, repetition, retention and the rule for crashes, which the model of queues finds. */
export const JOB_KEYS = {
  'publish-ignores-its-attempts': replace(publishModule, {
    publish: (publish, database, command) =>
      publish(database, patch(command, { maxAttempts: null })),
  }),
  'running-job-is-never-replaced': replace(replacementModule, { setSuccessor: () => {} }),
  'redeclared-cron-job-keeps-its-time-zone': replace(replacementModule, {
    replaceWaiting: (replaceWaiting, database, queue, row, value, options) => {
      const stored = row.run.extras.hasKey ? database.queues.keys.read(row.run.id).repeat : null;
      const [before, after] = [stored, options.repeat].map((it) => it && 'cron' in it && it.cron);
      const repeat = before && before === after ? stored : options.repeat;
      replaceWaiting(database, queue, row, value, patch(options, { repeat }));
    },
  }),
  'first-successor-wins': replace(replacementModule, {
    setSuccessor: (setSuccessor, queues, queue, id, value, options) => {
      if (!queues.keys.read(id).successor) setSuccessor(queues, queue, id, value, options);
    },
  }),
  'successor-loses-its-delay': replace(replacementModule, {
    setSuccessor: (setSuccessor, queues, queue, id, value, options) =>
      setSuccessor(queues, queue, id, value, patch(options, { readyAt: 0 })),
  }),
  'superseded-dead-letter-runs-again': replace(
    () => import('../../../../lib/kv/queues/dead-letters/retry-dead.ts'),
    {
      retryDead: (retryDead, database, command) => {
        const { keys } = database.queues;
        const { read, findId } = keys;
        let lastRead = 0;
        keys.read = (id) => {
          lastRead = id;
          return read.call(keys, id);
        };
        keys.findId = (queueId, key) => findId.call(keys, queueId, key) ?? lastRead;
        const result = retryDead(database, command);
        Object.assign(keys, { read, findId });
        return result;
      },
    },
  ),
  'tick-runs-again-after-its-run': replace(repetitionModule, {
    scheduleNextRun: (scheduleNextRun, database, queue, job, entry) =>
      scheduleNextRun(database, queue, job, patch(entry, { tick: entry.tick - 1 }), entry.tick - 1),
  }),
  'missed-ticks-all-run': replace(repetitionModule, {
    scheduleNextRun: (scheduleNextRun, database, queue, job, entry) =>
      scheduleNextRun(database, queue, job, entry, entry.tick),
  }),
  'retry-does-not-wake-a-repeating-job': replace(repetitionModule, { runEarly: () => {} }),
  'dead-letters-never-age': replace(retentionModule, {
    setKeepDead: (setKeepDead, database, queue, keepDead) =>
      setKeepDead(database, queue, patch(keepDead, { age: keepDead.age && 2 ** 40 })),
  }),
  'one-more-dead-letter-is-kept': replace(retentionModule, {
    trimDeadLetters: (trim, database, queue, budget) =>
      queue.dead === queue.keepCount ? 0 : trim(database, queue, budget),
  }),
  'crash-uses-an-attempt': replace(interruptionsModule, {
    handleLeaseEnd: (handleLeaseEnd, database, queue, job, end) => {
      const { attempts } = job;
      const verdict = handleLeaseEnd(database, queue, job, end);
      if (end === 'expired') job.attempts = attempts;
      return verdict;
    },
  }),
  'revocation-counts-as-a-crash': replace(interruptionsModule, {
    handleLeaseEnd: (handleLeaseEnd, database, queue, job, end) =>
      handleLeaseEnd(database, queue, job, end === 'revoked' ? 'expired' : end),
  }),
  'suspect-is-not-delayed': replace(interruptionsModule, {
    handleLeaseEnd: (handleLeaseEnd, ...args) => {
      const verdict = handleLeaseEnd(...args);
      return verdict.kind === 'delay' ? { kind: 'return' as const } : verdict;
    },
  }),
  'new-suspect-clears-no-strikes': replace(
    () => import('../../../../lib/kv/queues/settle/crashes.ts'),
    {
      countCrash: (countCrash, counters, ...rest) =>
        countCrash(patch(counters, { suspects: 0 }), ...rest),
    },
  ),
  'shutdowns-are-not-counted': replace(interruptionsModule, {
    handleLeaseEnd: (handleLeaseEnd, database, queue, job, end) => {
      const verdict = handleLeaseEnd(database, queue, job, end);
      if (job.extras.shutdowns > 0) job.extras = { ...job.extras, shutdowns: 0 };
      return verdict;
    },
  }),
  'shutdowns-send-a-job-to-the-back': replace(() => import('../../../../lib/kv/queues/job.ts'), {
    keepPlace: () => {},
  }),
  'interruption-counts-no-delivery': replace(
    () => import('../../../../lib/kv/queues/runs/current-run.ts'),
    {
      refundAttempts: (_refund, _database, job, count) => {
        job.attempts -= count;
      },
    },
  ),
  'new-schedule-drops-the-due-run': replace(replacementModule, {
    replaceWaiting: (replaceWaiting, database, queue, row, ...rest) => {
      const { queues } = database;
      const { rules } = queues;
      if (row.list === 'ready') queues.rules = { ...rules, indexesRepeatingJobs: false };
      replaceWaiting(database, queue, row, ...rest);
      queues.rules = rules;
    },
  }),
  'survived-run-keeps-its-crashes': replace(
    () => import('../../../../lib/kv/queues/runs/current-run.ts'),
    { clearInterruptions: () => {} },
  ),
  'take-ignores-its-worker': replace(takeModule, {
    take: (take, database, command, id) => take(database, patch(command, { worker: null }), id),
  }),
  'any-job-is-prefetched': replace(takeModule, {
    take: (take, database, command, id) =>
      take(database, patch(command, { limit: command.limit + command.prefetch, prefetch: 0 }), id),
  }),
  'txn-ignores-the-size-of-keyed-steps': replace(
    () => import('../../../../lib/kv/queues/dry-run.ts'),
    {
      findQueueStepError: (findError, database, steps) =>
        findError(
          database,
          steps.filter((step) => step.op !== 'queue.publish' || step.key === null),
        ),
    },
  ),
};

/** Bugs that need a leader, or the workers of the client library, to show. */
export const JOB_LIFE_CYCLE = {
  'ticks-are-never-planned': replace(
    () => import('../../../../lib/server/queues/tick-planner.ts'),
    {
      TickPlanner: (TickPlanner) =>
        class extends TickPlanner {
          override onApplied(): void {}
        },
    },
  ),
  'poison-job-never-dies': replace(interruptionsModule, {
    handleLeaseEnd: (handleLeaseEnd, ...args) => {
      const verdict = handleLeaseEnd(...args);
      const isPoison = verdict.kind === 'dead' && verdict.reason.includes('crashed');
      return isPoison ? { kind: 'return' as const } : verdict;
    },
  }),
};
