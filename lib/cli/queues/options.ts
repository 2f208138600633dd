import { integer } from '../../../config/values.ts';
import { QUEUE_OPERATIONS } from '../../protocol/client/queue-operations.ts';
import { CONNECTION_OPTIONS, jsonOption, type OptionTable, TIMEOUT } from '../options.ts';

/** The longest delay that a timer supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;
const SETTINGS = QUEUE_OPERATIONS['queue.configure'].args;

function rangeOf({ min, max }: { readonly min: number; readonly max: number }) {
  return integer(min, max);
}

export const PUBLISH_OPTIONS = {
  ...CONNECTION_OPTIONS,
  delay: [
    'MS',
    'let no worker have the jobs until this time has passed (default: 0)',
    rangeOf(QUEUE_OPERATIONS['queue.publish'].args.delay),
  ],
  once: ['KEY', 'add no job if KEY was used in the last 24 hours; line N has the key KEY/N'],
  bytes: [null, 'with - as VALUE, publish standard input as raw bytes'],
  json: jsonOption('each ID'),
  timeout: TIMEOUT,
} as const satisfies OptionTable;

export const PUBLISH_MANUAL = `
VALUE is JSON or plain text, and - reads it from standard input. Without VALUE, each line of standard
input that is not empty becomes a job, in order. The command prints the ID of each job.

  raftmq publish emails '{"to": "ada@example.com"}' --once welcome/ada
  find photos -name '*.jpg' | raftmq publish thumbnails
`;

export const WORK_OPTIONS = {
  ...CONNECTION_OPTIONS,
  concurrency: ['N', 'the most commands that run at once (default: 1)', integer(1, 1000)],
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
  'kill-after': [
    'MS',
    'when stopping a command, send SIGKILL this long after SIGTERM (default: 5000)',
    integer(1, TIMER_MS_MAX),
  ],
} as const satisfies OptionTable;

export const WORK_MANUAL = `
The command runs without a shell, once for each job. It reads the value from standard input, and finds
RAFTMQ_QUEUE, RAFTMQ_JOB_ID and RAFTMQ_JOB_ATTEMPT in its environment. Exit code 0 acknowledges the
job, and any other retries it. Ctrl-C or SIGTERM waits for the running jobs, and a second one kills them.

  raftmq work thumbnails --concurrency 4 -- ./resize.sh
`;

export const QUEUES_OPTIONS = {
  ...CONNECTION_OPTIONS,
  'retry-dead': [null, 'make all dead letters of QUEUE ready again'],
  purge: [null, 'remove all jobs of QUEUE that are not running, including dead letters'],
  delete: [null, 'remove QUEUE with all its jobs, settings and --once keys'],
  'max-attempts': [
    'N',
    'set the number of deliveries after which a job of QUEUE is a dead letter',
    rangeOf(SETTINGS.maxAttempts),
  ],
  'max-bytes': [
    'BYTES',
    'set the limit on the total size of the values in QUEUE',
    rangeOf(SETTINGS.maxBytes),
  ],
  backoff: [
    'MS',
    'set the delay before the first retry in QUEUE, which doubles with each attempt',
    rangeOf(SETTINGS.backoff),
  ],
  json: jsonOption('each queue, dead letter or result'),
  timeout: TIMEOUT,
} as const satisfies OptionTable;
