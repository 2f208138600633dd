import { choice, integer, integerList, type ValueType } from '../../../config/values.ts';
import { moveToFront } from '../../protocol/client/field-spec.ts';
import {
  DELAY,
  JOB_OPTIONS,
  JOB_STATES,
  QUEUE_SETTINGS,
} from '../../protocol/client/queue-fields.ts';
import { QUEUE_OPERATIONS } from '../../protocol/client/queue-operations.ts';
import { describeFlags } from '../queues/field-flags.ts';
import { CONNECTION_OPTIONS, jsonOption, TEXT, TIMEOUT } from './common.ts';
import type { OptionTable, Syntax } from './types.ts';

/** The longest delay that a timer supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;
const JOB_ID = rangeOf(QUEUE_OPERATIONS['queue.get'].args.job);
const JOB_IDS = integerList<readonly number[]>('job IDs such as 7 or 7,8,12', [1, 100_000], JOB_ID);
/** It requires an offset, because a script would otherwise depend on the time zone of its host. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;
/** A smaller number is probably in seconds, as `date +%s` prints it, and would mean 1970. */
const EPOCH_MS = /^\d{12,}$/;

const TIME: ValueType<number> = {
  ...rangeOf(JOB_OPTIONS.at),
  expected: 'a time with its offset, such as 2030-01-31T09:00Z, or epoch milliseconds',
  parse(input) {
    if (EPOCH_MS.test(input)) return Number(input);
    const day = ISO_TIME.exec(input)?.[1];
    // `Date` would turn the 30th of February into a day in March.
    return day && new Date(day).toJSON()?.startsWith(day) ? Date.parse(input) : input;
  },
};

const RESULT_WAIT = [
  'MS',
  'with --result, stop waiting after this time (default: no limit)',
  integer(1, TIMER_MS_MAX),
] as const;

function rangeOf({ min, max }: { readonly min: number; readonly max: number }) {
  return integer(min, max);
}

/** The help lists the given flags first, and the others in the order of their table. */
const JOB_FLAGS: OptionTable = moveToFront(
  { ...describeFlags(JOB_OPTIONS), at: ['TIME', JOB_OPTIONS.at.help, TIME] },
  'delay at priority max-attempts key unique replace group cron time-zone every'.split(' '),
);
const SETTING_OPTIONS: OptionTable = moveToFront(
  {
    ...describeFlags(QUEUE_SETTINGS),
    'no-redeliver': [null, 'never run such a job twice, which is the default'],
  },
  ['max-attempts', 'redeliver', 'no-redeliver'],
);

export const SETTING_FLAGS: readonly string[] = Object.keys(SETTING_OPTIONS);
/** The actions that `--group` narrows to one group. */
const GROUP_ACTIONS = ['pause', 'resume', 'retry-dead', 'counts', ['purge', 'state']];
/** The flags that select what `raftmq queues` does. All settings together are one action. */
export const QUEUE_ACTIONS: readonly (string | readonly string[])[] = [
  ...'repeating groups get get-key result promote remove remove-key retry delete'.split(' '),
  [...GROUP_ACTIONS.flat(), 'group'],
  SETTING_FLAGS,
];

export const PUBLISH = {
  arguments: '<QUEUE> [VALUE]',
  summary: 'add a job to a work queue, or one for each line of standard input',
  options: {
    ...CONNECTION_OPTIONS,
    ...JOB_FLAGS,
    bytes: [null, 'with - as VALUE, publish standard input as raw bytes'],
    text: TEXT,
    result: [
      null,
      'with VALUE, wait until the job has completed, and print its result instead of its ID',
    ],
    wait: RESULT_WAIT,
    json: jsonOption('each ID'),
    timeout: TIMEOUT,
  },
  exclusive: [
    ['delay', 'at', 'cron', 'every'],
    ['bytes', 'text'],
    ['key', 'unique'],
    ['result', ['cron', 'every']],
  ],
  requires: {
    replace: ['key', 'unique'],
    cron: ['key'],
    every: ['key'],
    'time-zone': ['cron'],
    wait: ['result'],
  },
  manual: `
VALUE is JSON or plain text, and - reads it from standard input. Without VALUE, each line of standard
input that is not blank becomes a job, in order. The command prints the ID of each job. It stops at the first
line that is rejected or fails, and says which lines were published. Repeating it with the same --once KEY adds
only the missing jobs. --result exits with 1 if the job fails or --wait passes; queues --result ID waits again.

  raftmq publish emails '{"to": "ada@example.com"}' --once welcome/ada
  raftmq publish reports sales --key daily --cron '0 6 * * *'
  raftmq publish webhooks order.paid --group endpoint-7
  find photos -name '*.jpg' | raftmq publish thumbnails
`,
} as const satisfies Syntax;

export const WORK = {
  arguments: '<QUEUE> <COMMAND...>',
  summary: 'run a command for each job of a work queue',
  options: {
    ...CONNECTION_OPTIONS,
    concurrency: ['N', 'the most commands that run at once (default: 1)', integer(1, 1000)],
    prefetch: ['N', 'the most jobs to take ahead of those that run (default: 0)', integer(0, 1000)],
    ttl: [
      'MS',
      'how long the running jobs wait if this process dies (default: 30000)',
      integer(100, TIMER_MS_MAX),
    ],
    timeout: [
      'MS',
      'stop a command after this time, and retry its job (default: no limit)',
      integer(1, TIMER_MS_MAX),
    ],
    grace: [
      'MS',
      'send SIGTERM to what a failed command leaves behind after this time (default: --kill-after)',
      integer(0, TIMER_MS_MAX),
    ],
    'kill-after': [
      'MS',
      'when stopping a command, send SIGKILL this long after SIGTERM (default: 5000)',
      integer(1, TIMER_MS_MAX),
    ],
    wait: [
      'MS',
      'after a stop signal, stop the commands that still run after this time (default: no limit)',
      integer(0, TIMER_MS_MAX),
    ],
    result: [null, 'store the standard output of a command as its result, instead of printing it'],
    progress: [null, 'report each line that a command writes to file descriptor 3 as its progress'],
    snooze: [
      'MS',
      'if a command exits with 75, return its job after this time without using an attempt',
      rangeOf(DELAY),
    ],
  },
  wrapsProgram: true,
  manual: `
The command runs without a shell, once for each job. It reads the value from standard input, and finds
RAFTMQ_QUEUE, RAFTMQ_JOB_ID, RAFTMQ_JOB_ATTEMPT, RAFTMQ_JOB_DELIVERY, RAFTMQ_JOB_KEY, RAFTMQ_JOB_GROUP
and RAFTMQ_JOB_TICK_AT in its environment. Exit code 0 acknowledges the job, and any other retries it.
A string or bytes arrive as they are and any other value as JSON, without a newline, so read it with value=$(cat).
With --result, the output is stored as JSON if it is valid, and that of a failed command is discarded.

  raftmq work thumbnails --concurrency 4 -- ./resize.sh

Ctrl-C, SIGTERM, SIGHUP or SIGQUIT waits for the running jobs, and a second signal kills them. A command also gets
SIGTERM if its job is removed or may go to another worker.

The exit code is 0 after a signal, 128 + N after a second signal N, and 126 or 127 if the command cannot start,
which costs no attempt. It is 1 if no node answers at the start, the cluster rejects the worker, or its output is
closed. A later outage does not end the worker.
`,
} as const satisfies Syntax;

export const QUEUES = {
  arguments: '[QUEUE]',
  summary: 'list the work queues, or inspect or change one and its jobs',
  options: {
    ...CONNECTION_OPTIONS,
    state: [
      'STATE',
      'list the jobs of QUEUE that are ready, delayed, running, completed or dead; with --purge, remove them',
      choice(JOB_STATES),
    ],
    reverse: [null, 'with --state, start with the last job, such as the newest completed one'],
    offset: [
      'N',
      'with --state, skip the first N jobs',
      rangeOf(QUEUE_OPERATIONS['queue.jobs'].args.offset),
    ],
    limit: [
      'N',
      'with --state, --repeating, --group or --groups, list at most N items',
      integer(1, 2 ** 32),
    ],
    repeating: [null, 'list the repeating jobs of QUEUE'],
    groups: [null, 'list the groups of QUEUE that have a job or a pause'],
    // npm would keep an option named `prefix` for itself.
    'starting-with': ['TEXT', 'with --groups, list those whose names start with TEXT'],
    group: [
      'NAME',
      'show why this group waits, and its jobs in order; or limit --state, --pause, --resume, --retry-dead or --purge to it',
    ],
    counts: [null, 'with --group, show only the counts of the group'],
    get: ['ID', 'show one job of QUEUE, with its whole value, result and reason', JOB_ID],
    'get-key': ['KEY', 'show the ready, delayed or running job of QUEUE that has KEY'],
    result: ['ID', 'wait until this job of QUEUE has completed, and print its result', JOB_ID],
    wait: RESULT_WAIT,
    promote: ['IDS', 'make these delayed jobs of QUEUE ready now', JOB_IDS],
    remove: ['IDS', 'remove these jobs of QUEUE, in any state', JOB_IDS],
    'remove-key': ['KEY', 'remove the job of QUEUE that has KEY, which ends a repeating job'],
    pause: [null, 'deliver no jobs of QUEUE, but keep accepting them'],
    for: ['MS', 'with --pause and --group, resume after this time', rangeOf(DELAY)],
    resume: [null, 'deliver the jobs of QUEUE again'],
    retry: ['IDS', 'make these dead letters of QUEUE ready again', JOB_IDS],
    'retry-dead': [null, 'make all dead letters of QUEUE ready again'],
    purge: [
      null,
      'remove all jobs of QUEUE that neither run nor repeat, including completed and dead ones',
    ],
    'keep-repeating': [null, 'with --purge, keep the repeating jobs, which is the default'],
    'no-keep-repeating': [null, 'with --purge, end the repeating jobs too'],
    delete: [null, 'remove QUEUE with all its jobs, settings and --once keys'],
    ...SETTING_OPTIONS,
    json: jsonOption('each queue, job or result'),
    timeout: TIMEOUT,
  },
  exclusive: [
    QUEUE_ACTIONS,
    GROUP_ACTIONS,
    ['redeliver', 'no-redeliver'],
    ['keep-repeating', 'no-keep-repeating'],
    [
      ['purge', 'pause', 'resume', 'retry-dead', 'counts'],
      ['reverse', 'offset', 'limit'],
    ],
    ['group', ['reverse', 'offset']],
  ],
  requires: {
    'keep-repeating': ['purge'],
    'no-keep-repeating': ['purge'],
    wait: ['result'],
    reverse: ['state'],
    offset: ['state'],
    limit: ['state', 'repeating', 'group', 'groups'],
    'starting-with': ['groups'],
    counts: ['group'],
    for: ['pause'],
  },
  manual: `
In the table, OLDEST is how long the oldest ready job has waited. SUSPECTS and CRASHED count the suspects and dead
letters that crashes have caused. HELD counts the ready jobs that their groups hold back, which more workers would
not start, and UNFORWARDED the dead letters whose notices wait for room. Times are in UTC.`,
} as const satisfies Syntax;
