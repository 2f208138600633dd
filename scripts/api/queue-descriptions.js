/** The entries of operation-descriptions.js that belong to work queues. */

const INTEGER = 'integer';
const OWNER =
  "Names a caller of the gateway as the owner of a new queue. Beyond that owner's share, the request gets `TOO_LARGE`.";
const OF_GROUP = "Selects that group's jobs.";
const OF_GROUP_AND_STATE = `${OF_GROUP} It excludes the state \`completed\`.`;
const NEXT_AFTER = 'Pass it as `after` until it is nil.';
const NEXT_FROM = 'Pass it as `from` until it is nil.';
const SETTLED = {
  lost: 'The IDs that the claim no longer holds.',
  removed: 'Those of `lost` that were removed while they ran.',
};

export const QUEUE_DESCRIPTIONS = {
  'queue.publish': {
    summary: 'Adds a job for each value, with consecutive IDs. It adds all of them or none.',
    args: {
      delay: 'No worker gets the jobs until this time has passed. It excludes `at`.',
      once: 'A later publish with the same key adds no job, and returns the same IDs.',
      window: 'How long `once` is kept. The default is 24 hours.',
      at: 'No worker gets the jobs before this time, in epoch milliseconds.',
      priority: 'Higher goes first.',
      unique: 'Adds no job while a ready or delayed one has this key. It needs a single value.',
      replace:
        'Gives the job with that `key` or `unique` the new value and options. From cluster version 11, it is the default with `repeat`.',
      key: 'Like `unique`, which it excludes, but a running job counts too.',
      repeat: 'Runs the job at each tick. It needs `key`, and excludes `delay` and `at`.',
      'repeat.timeZone': 'The default is UTC.',
      maxAttempts: "Overrides the queue's setting.",
      group: 'The group of all the jobs. It excludes `replace`, unless the job repeats.',
      keys: 'A value is skipped if its key is taken, even by an earlier value. It excludes `key`, `unique` and `once`.',
      groups: 'It excludes `group`.',
      owner: OWNER,
    },
    fields: {
      ids: 'For a skipped value, it has the ID of the job with that key.',
      added: 'Whether any job was added.',
      existing: 'The positions of the values that `keys` has skipped.',
      differs: 'The `once` key was used for other values. It is reported from cluster version 11.',
    },
  },
  'queue.take': {
    summary:
      'Moves ready jobs, of about 1 MiB at most, into a new claim of a lease. A full disk accepts it while fewer than 10,000 jobs are running.',
    args: {
      wait: 'Waits for a ready job. Closing the connection cancels the take.',
      serial: 'Makes the take [safe to repeat](../protocol.md#queues).',
      worker:
        'Names the process, such as `HOST:PID`. Each process gets one isolated job at a time. Without a name, each lease counts as a process.',
      prefetch:
        'Adds up to this many jobs that need not start at once. It stops at a job that has a group, has crashed or must never run twice.',
    },
    fields: {
      claim:
        'A fencing token: later claims are larger, within one cluster ID. It is nil if no job is ready, or if a limit holds the jobs back.',
      maxAttempts: 'It applies to the jobs that have none of their own.',
      resultBytes: 'The size limit of a result, if the queue has `keepCompleted`.',
    },
    details: [
      'If the lease ends during the wait, the take gets `LEASE_EXPIRED` when a job is ready, and otherwise an empty result. Under a limit, leases are ' +
        'served in rotation if their takes have a `wait` and no session.',
    ],
  },
  'queue.ack': {
    summary: 'Completes jobs of a claim. It is safe to repeat without a session.',
    args: {
      results:
        'At most one for each job, with either `value` or `error`. A request that is too large acknowledges nothing, so repeat it with `error`.',
      'results.error': "It becomes the job's `resultError`.",
      noRecord: 'The leader sets it if the cluster lacks space.',
    },
    fields: {
      ...SETTLED,
      unstored: 'The jobs that have completed, but whose result or record found no space.',
    },
  },
  'queue.progress': {
    summary: 'Stores the progress of a running job.',
    args: {
      value: 'At most 1024 encoded bytes.',
      serial: 'The request is ignored unless this is above the last one of that delivery.',
    },
    fields: { lost: SETTLED.lost },
  },
  'queue.release': {
    summary: 'Gives up jobs of a claim. It is safe to repeat without a session.',
    args: {
      as:
        '`retry` counts a failed attempt, and `dead` makes a dead letter. `unused` costs no attempt, and without a `delay` declares that the job has ' +
        'not started. `interrupted` is for a started job that is not at fault. It costs no attempt, but makes a dead letter of a job that must never run twice.',
      delay: "The time until the job is ready again. A `retry` defaults to the queue's backoff.",
      reason:
        'After `NO_SPACE`, repeat the request with at most 64 bytes here, which need no space.',
      undelivered:
        'For the gateway. It releases the jobs only if their lease has an owner, their claim is that of its latest `serial`, and no take has repeated ' +
        'that serial. Otherwise they stay in the claim, and are listed in `lost`.',
    },
    fields: SETTLED,
  },
  'queue.configure': {
    summary:
      'Changes the given settings of a queue, and returns all of them. [`QueueSettings`](raftmq.md#queuesettings) explains them, with `Ms` appended to ' +
      'the names of durations. A map replaces the whole setting.',
    args: { keepCompleted: 'Removing it also removes the completed jobs.', owner: OWNER },
  },
  'queue.retry': {
    summary: 'Returns dead letters to the queue: those in `ids`, or else the next 1000.',
    args: { from: 'The first ID.', group: `${OF_GROUP} It excludes \`ids\`.` },
    fields: {
      next: NEXT_FROM,
      superseded: 'The number of jobs that stay dead, because a later job has taken their key.',
    },
  },
  'queue.promote': {
    summary: 'Makes delayed jobs ready, and skips the others.',
    args: { ids: 'At most 100 here.' },
  },
  'queue.purge': {
    summary: 'Removes the jobs of a queue. It can take several requests, so add up `purged`.',
    args: {
      state: 'Selects the jobs in that state.',
      keepRepeating: 'Keeps repeating jobs. From cluster version 11, it is true by default.',
      group: OF_GROUP_AND_STATE,
    },
    fields: {
      next: `${NEXT_AFTER} With \`keepRepeating: false\` and a \`state\`, it may be absent; then repeat the request until \`remaining\` is 0.`,
      background: 'The purge has taken effect, and ends even without further requests.',
      remaining: 'It is above 0 until the purge has ended.',
      repeating: 'The number of repeating jobs that the purge has ended.',
    },
  },
  'queue.remove': {
    summary: 'Removes jobs. A running job stays in its claim until the worker settles it.',
    args: { ids: 'At most 100 here. Pass either `ids` or `key`.' },
  },
  'queue.plan': {
    summary: 'Records the ticks of repeating jobs. The leader logs it, and clients do not need it.',
    args: { times: 'They are epoch milliseconds here, one for each of `serials`.' },
    result: { planned: INTEGER, index: INTEGER },
  },
  'queue.trim': {
    summary:
      'Removes all but the newest `keep` completed jobs. The leader logs it when a write needs their space.',
    result: { trimmed: INTEGER, index: INTEGER },
  },
  'queue.forward': {
    summary:
      'Forwards the dead letters whose notices have waited for space. The leader logs it, and clients do not need it.',
    args: { room: 'The space that notices may take.', queues: 'The default is all queues.' },
    result: { forwarded: INTEGER, index: INTEGER },
  },
  'queue.pause': {
    summary:
      'Stops the deliveries of a queue, or of one group. A full disk rejects the pause of a group that has no job.',
    args: { for: 'Resumes the group after this time. It needs `group`.', owner: OWNER },
  },
  'queue.resume': { summary: 'Ends the pause of a queue, or of one group.' },
  'queue.delete': { summary: 'Deletes a queue with its jobs and settings.' },
  'queue.info': {
    summary: 'Returns the state of a [Queue](#queue).',
    args: {
      group:
        'Returns only `found`, `queue`, `dead`, `limitedBy` and the fields of that [Group](#group).',
    },
    fields: { found: 'Whether the queue exists.' },
  },
  'queue.groups': {
    summary: 'Lists the groups of a queue in byte order. A page can be empty after a purge.',
    fields: { next: NEXT_FROM },
  },
  'queue.list': { summary: 'Lists queues by name.', args: { from: 'The first name.' } },
  'queue.dead': {
    summary: 'Lists dead letters by ID.',
    args: { from: 'The first ID.', group: OF_GROUP },
  },
  'queue.get': {
    summary: 'Returns one job.',
    args: { job: 'Its ID. Pass either `job` or `key`.' },
  },
  'queue.result': {
    summary:
      'Waits for the result of a job. A dead letter gets `JOB_FAILED`, and a missing job or result gets `NO_RESULT`.',
    fields: {
      completed: 'If false, send the request again. That can happen before `wait` has passed.',
    },
  },
  'queue.lost': {
    summary: 'Waits until a lease has lost one of the given jobs.',
    args: { removals: 'The wait also ends once the field `removals` exceeds this number.' },
    fields: {
      lost: 'Those of `ids` that the lease does not hold, or that have been removed.',
      removals: 'The number of removed jobs of the lease.',
    },
  },
  'queue.jobs': {
    summary:
      'Lists jobs in pages of about 1 MiB. It needs `state`, `group`, both, or `repeating` alone.',
    args: {
      repeating: 'Lists the repeating jobs.',
      reverse: 'With only a `state`, starts at the end, which for dead letters is the highest ID.',
      offset: 'With only a `state`, skips this many jobs. Send it only for the first page.',
      group: OF_GROUP_AND_STATE,
      newestFirst:
        'With only the state `dead`, orders by the time of death. A page can then be empty while `next` is set.',
    },
    fields: { next: NEXT_AFTER },
  },
};
