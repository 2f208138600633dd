import type { DeadLetter, JobRecord, QueueInfo, QueueSettings } from '../../client/client.ts';
import { moveToFront } from '../../protocol/client/field-spec.ts';
import { QUEUE_SETTINGS } from '../../protocol/client/queue-fields.ts';
import { removeFrames } from '../../protocol/client/queue-operations.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import { plural } from '../../util/plural.ts';
import { formatSeconds } from '../../util/seconds.ts';
import { formatKey } from '../format/reply.ts';
import { formatTable } from '../terminal.ts';
import { formatFlags } from './field-flags.ts';

/** The title and the cell of a column. One with a condition appears only if a queue has something to show in it. */
type Column = readonly [string, (info: QueueInfo) => unknown, ((info: QueueInfo) => unknown)?];

const hasCrashes = ({ suspects, crashed }: QueueInfo): unknown => suspects || crashed;
const COLUMNS: readonly Column[] = [
  ['QUEUE', (it) => formatKey(it.name) + formatRestriction(it)],
  ['READY', (it) => it.ready],
  ['RUNNING', (it) => it.running],
  ['DELAYED', (it) => it.delayed],
  ['DEAD', (it) => it.dead],
  ['BYTES', (it) => it.bytes],
  ['OLDEST', (it) => (it.ready === 0 ? '-' : formatSeconds(it.ageMs))],
  ['SUSPECTS', (it) => it.suspects, hasCrashes],
  ['CRASHED', (it) => it.crashed, hasCrashes],
  ['COMPLETED', (it) => (it.keepCompleted ? it.completed : '-'), (it) => it.keepCompleted],
  ['HELD', (it) => it.held, (it) => it.held],
  ['UNFORWARDED', (it) => it.unforwarded, (it) => it.unforwarded],
];
/** Longer values are truncated. */
const VALUE_LENGTH_MAX = 200;

/** A label and its text. The text is undefined if the job lacks the field. */
type Fact = readonly [label: string, text: string | undefined];

export function formatCounts(queues: readonly QueueInfo[]): readonly string[] {
  const columns = COLUMNS.filter(([, , isShown]) => !isShown || queues.some(isShown));
  const rows = queues.map((info) => columns.map(([, cell]) => `${cell(info) ?? 0}`));
  return formatTable([columns.map(([title]) => title), ...rows]);
}

/** Formats the counts, totals and settings of one queue. */
export function formatSummary(info: QueueInfo): readonly string[] {
  const totals = `${info.published} published, ${info.acknowledged} acknowledged`;
  return [...formatCounts([info]), '', totals, formatSettings(info), ...explainWaits(info)];
}

/** Explains the backlogs that more workers for this queue would not reduce. */
function explainWaits({ held, unforwarded, deadLetterQueue }: QueueInfo): readonly string[] {
  const lines: string[] = [];
  if (held)
    lines.push(
      `held: ${plural(held, 'ready job')} waiting for a group, not for a worker; --groups lists the groups, and --group NAME says why one waits`,
    );
  if (unforwarded && deadLetterQueue !== undefined)
    lines.push(
      `unforwarded: ${plural(unforwarded, 'dead letter')} waiting for room in the queue ${formatKey(deadLetterQueue)} or in the cluster; the leader logs the cause as queue.unforwarded`,
    );
  return lines;
}

function formatRestriction({ paused, limitedBy }: Pick<QueueInfo, 'paused' | 'limitedBy'>): string {
  if (paused) return ' (paused)';
  if (limitedBy === undefined) return '';
  return ` (limited by ${limitedBy.replace(/[A-Z]/g, '-$&').toLowerCase()})`;
}

export function formatSettings(settings: QueueSettings): string {
  // Without its count, `keepCompleted` would look as if it were not set.
  const keepCompleted = settings.keepCompleted && { count: 'all', ...settings.keepCompleted };
  const table = moveToFront(QUEUE_SETTINGS, ['maxAttempts', 'maxBytes', 'backoff', 'redeliver']);
  // The flag reads a bare `none` as no queue.
  const { deadLetterQueue: target } = settings;
  const deadLetterQueue = target && (target === 'none' ? toText(target) : formatKey(target));
  return formatFlags(table, { ...settings, keepCompleted, deadLetterQueue }).join(', ');
}

export function formatDeadLetter(letter: DeadLetter): string {
  const { id, attempts } = letter;
  return formatLine(`dead letter ${id} after ${plural(attempts, 'attempt')}`, letter);
}

/** Formats a job as one line. */
export function formatJob(job: JobRecord): string {
  return formatLine(describeJob(job), job);
}

export function formatJobDetails(job: JobRecord): string {
  const facts: readonly Fact[] = [
    ...listFacts(job),
    ['max-attempts', job.maxAttempts?.toString()],
    ['deliveries', job.deliveries === job.attempts ? undefined : job.deliveries?.toString()],
    ['value', toText(job.value)],
    ['next value', job.replacement && toText(job.replacement.value)],
    ...listOutput(job, toText),
    ['reason', job.reason ? job.reason.split('\n').map(printable).join('\n  ') : undefined],
  ];
  return [describeJob(job), ...joinFacts(facts, ': ')].join('\n');
}

/** It omits the stack of the reason, which `--get` shows. */
function formatLine(head: string, job: Partial<JobRecord>): string {
  const facts = joinFacts([...listFacts(job), ...listOutput(job, truncate)], ' ');
  const { reason = '' } = job;
  const cause = printable(removeFrames(reason).replaceAll('\ncaused by', '; caused by'));
  return `${[head, ...facts].join(', ')}${reason && ` (${cause})`}: ${truncate(job.value)}`;
}

function describeJob({ id, state, held, removed, priority, attempts }: JobRecord): string {
  const wait = held ? ' (held: waits for its group or key)' : removed ? ' (removed: stopping)' : '';
  return `job ${id}, ${state}${wait}, priority ${priority}, ${plural(attempts, 'attempt')}`;
}

function listFacts(job: Partial<JobRecord>): readonly Fact[] {
  return [
    ['key', job.key && formatKey(job.key)],
    ['group', job.group && formatKey(job.group)],
    ['repeats', job.repeat && formatRepeat(job.repeat)],
    ['will repeat', job.replacement?.repeat && formatRepeat(job.replacement.repeat)],
    ['tick', job.tickAt === job.readyAt ? undefined : formatTime(job.tickAt)],
    ['crashes', job.crashes?.toString()],
    ['shutdowns', job.shutdowns?.toString()],
    ['published', formatTime(job.publishedAt)],
    ['due', formatTime(job.readyAt)],
    ['started', formatTime(job.startedAt)],
    ['worker', job.worker && formatKey(job.worker)],
    ['failed', formatTime(job.failedAt)],
    ['completed', formatTime(job.completedAt)],
    [
      'took',
      job.startedAt && job.completedAt
        ? `${Math.max(0, job.completedAt - job.startedAt)} ms`
        : undefined,
    ],
  ];
}

/** Lists what the handler has reported. */
function listOutput(job: Partial<JobRecord>, format: (value: unknown) => string): readonly Fact[] {
  const output = { progress: job.progress, result: job.result, 'result error': job.resultError };
  return Object.entries(output).flatMap(([label, it]) =>
    it === undefined ? [] : [[label, format(it)]],
  );
}

function joinFacts(facts: readonly Fact[], separator: string): readonly string[] {
  return facts.flatMap(([label, text]) => (text === undefined ? [] : label + separator + text));
}

function formatRepeat(repeat: NonNullable<JobRecord['repeat']>): string {
  if (repeat.cron === undefined) return `every ${repeat.everyMs} ms`;
  return `${toText(repeat.cron)} in ${formatKey(repeat.timeZone ?? 'UTC')}`;
}

/** The format is one that `--at` accepts. It omits milliseconds, because the times are less exact. */
function formatTime(epochMs: number | undefined): string | undefined {
  if (epochMs === undefined) return undefined;
  // A cron expression may have no further tick.
  return new Date(epochMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? 'never';
}

function truncate(value: unknown): string {
  const text = toText(value);
  return text.length > VALUE_LENGTH_MAX ? `${text.slice(0, VALUE_LENGTH_MAX)}…` : text;
}
