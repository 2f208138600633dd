import type { DeadLetter, JobRecord, QueueInfo, QueueSettings } from '../../client/client.ts';
import { removeFrames } from '../../client/queues/reason.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import { plural } from '../../util/plural.ts';
import { formatKey } from '../format/reply.ts';
import { formatTable } from '../terminal.ts';

const HEADER = ['QUEUE', 'READY', 'RUNNING', 'DELAYED', 'DEAD', 'BYTES', 'OLDEST'];
/** Longer values are truncated. */
const VALUE_LENGTH_MAX = 200;

export function formatCounts(queues: readonly QueueInfo[]): readonly string[] {
  const rows = queues.map(({ name, ready, running, delayed, dead, bytes, ageMs, paused }) => [
    paused ? `${formatKey(name)} (paused)` : formatKey(name),
    ...[ready, running, delayed, dead, bytes].map(String),
    ready === 0 ? '-' : `${(ageMs / 1000).toFixed(1)} s`,
  ]);
  return formatTable([HEADER, ...rows]);
}

export function formatSettings({ maxAttempts, maxBytes, backoffMs }: QueueSettings): string {
  return `max-attempts ${maxAttempts}, max-bytes ${maxBytes}, backoff ${backoffMs} ms`;
}

export function formatDeadLetter({ id, attempts, reason, value }: DeadLetter): string {
  return `dead letter ${id} after ${plural(attempts, 'attempt')}${formatCause(reason)}: ${truncate(value)}`;
}

/** Formats a job as one line. */
export function formatJob(job: JobRecord): string {
  return `${describeJob(job)}${formatCause(job.reason)}: ${truncate(job.value)}`;
}

export function formatJobDetails(job: JobRecord): string {
  const reason = job.reason
    ? [`reason: ${job.reason.split('\n').map(printable).join('\n  ')}`]
    : [];
  return [describeJob(job), `value: ${toText(job.value)}`, ...reason].join('\n');
}

function describeJob({ id, state, priority, attempts }: JobRecord): string {
  return `job ${id}, ${state}, priority ${priority}, ${plural(attempts, 'attempt')}`;
}

/** It omits the stack, which `--get` shows. */
function formatCause(reason = ''): string {
  return reason === ''
    ? ''
    : ` (${printable(removeFrames(reason).replaceAll('\ncaused by', '; caused by'))})`;
}

function truncate(value: unknown): string {
  const text = toText(value);
  return text.length > VALUE_LENGTH_MAX ? `${text.slice(0, VALUE_LENGTH_MAX)}…` : text;
}
