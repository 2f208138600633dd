import type { JobState, QueueJob, QueueJobJson } from '@bull-board/api/typings/app';
import type { JobRecord, PublishOptions, Queue } from '../client/client.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { toJson } from '../protocol/msgpack/to-text.ts';
import { fromTypedJson } from '../protocol/typed-json/parse.ts';
import { toTypedJson } from '../protocol/typed-json/print.ts';
import { rethrow, throwBadRequest, throwConflict, throwUnsupported } from './errors.ts';
import { STATUSES } from './statuses.ts';

/** The options of BullMQ that have a counterpart. "Duplicate" sends back those that a job shows. */
export type JobOptions = {
  readonly attempts?: number | undefined;
  readonly delay?: number | undefined;
  /** Bull Board shows the `id`, as it does for BullMQ Pro, but its forms reject this option. */
  readonly group?: { readonly id: string } | undefined;
  /** Carries the group through a form, as `group:NAME`. */
  readonly telemetry?: { readonly metadata: string } | undefined;
  readonly jobId?: string | undefined;
  readonly priority?: number | undefined;
};

/** A publish with `replace` is no substitute for an edit: it would add a job that has just finished again. */
const EDIT_REMEDY =
  'duplicate the job with your change, and remove the original; if it has a key (jobId), copy its data, remove it, and then add it again';

/** Explains why `retryDead` has left a letter dead. */
export const SUPERSEDED_CAUSE =
  'a later job has its key, or its schedule is gone or has too many retries waiting';

/** Bull Board has no state for a held job, so its name says why it waits. */
const HELD_NOTE = '(held: waits for a turn in its group)';

/** Presents the record of a job as a job of BullMQ. */
export class BoardJob implements QueueJob {
  readonly id: string;
  /** Bull Board reads it when it searches for a flow. */
  readonly queueName: string;
  readonly opts: JobOptions;
  readonly repeatJobKey?: string;
  readonly #queue: Queue;
  readonly #record: JobRecord;
  readonly #retryAll: (() => Promise<void>) | undefined;

  /** @param retryAll Replaces the retry of a job in a list (see retry-all.ts). */
  constructor(queue: Queue, record: JobRecord, retryAll?: () => Promise<void>) {
    const { id, key, maxAttempts, priority, publishedAt = 0, repeat } = record;
    const readyAt = findReadyTime(record);
    this.#queue = queue;
    this.#record = record;
    this.#retryAll = retryAll;
    this.id = `${id}`;
    this.queueName = queue.name;
    // Bull Board adds the delay to the time of the publish.
    const delay = readyAt === undefined ? undefined : Math.max(0, readyAt - publishedAt);
    const options = { attempts: maxAttempts, delay, jobId: key, priority };
    this.opts = { ...options, telemetry: toTelemetry(record) };
    // The board reads this property, but does not copy it into a form, because it is not enumerable.
    Object.defineProperty(this.opts, 'group', { value: record.group && { id: record.group } });
    if (repeat && key !== undefined) this.repeatJobKey = key;
  }

  toJSON(): QueueJobJson {
    const { state, reason = '', result, resultError, ...record } = this.#record;
    // The board offers to retry any job with an error, so a completed one shows none.
    const failure = state === 'dead' ? reason || 'no reason was given' : reason;
    const stack = state === 'completed' ? '' : failure;
    const finishedOn = record.completedAt ?? record.failedAt ?? null;
    return {
      id: this.id,
      name: [record.key, record.held && HELD_NOTE].filter(Boolean).join(' '),
      data: toBoardJson(record.value),
      opts: this.opts,
      priority: record.priority,
      progress: toBoardJson(record.progress) ?? 0,
      returnvalue: resultError === undefined ? toBoardJson(result) : { resultError },
      attemptsMade: record.attempts,
      stalledCounter: record.crashes ?? 0,
      failedReason: stack.split('\n', 1).join(),
      stacktrace: stack === '' ? [] : [stack],
      timestamp: record.publishedAt ?? 0,
      delay: this.opts.delay ?? 0,
      // A dead letter has no start, and the board would count its duration from 1970.
      processedOn: record.startedAt ?? finishedOn,
      processedBy: record.worker ?? null,
      finishedOn,
    };
  }

  async getState(): Promise<JobState> {
    return STATUSES[this.#record.state];
  }

  async promote(): Promise<void> {
    const { promoted } = await this.#queue.promote([this.#record.id]);
    if (promoted === 0) throwConflict(`job ${this.id} is not delayed; reload the page`);
  }

  async remove(): Promise<void> {
    // The handler would continue, although the board suggests that the job has been stopped.
    if (this.#record.state === 'running')
      throwConflict(`job ${this.id} is running; wait until it has finished`);
    await this.#queue.remove([this.#record.id]);
  }

  async retry(): Promise<void> {
    if (this.#record.state === 'completed')
      throwUnsupported('retrying a completed job', 'duplicate it instead');
    if (this.#retryAll) return await this.#retryAll();
    const { superseded } = await this.#queue.retryDead([this.#record.id]);
    if (!superseded) return;
    throwConflict(
      `job ${this.id} cannot be retried, because ${SUPERSEDED_CAUSE}; remove it, and duplicate it first if it must still run`,
    );
  }

  async updateData(): Promise<void> {
    throwUnsupported('editing the data of a job', EDIT_REMEDY);
  }

  async changeDelay(delayMs: number): Promise<void> {
    if (delayMs > 0) throwUnsupported('rescheduling a job', `promote it, or ${EDIT_REMEDY}`);
    await this.promote();
  }

  async changePriority(): Promise<void> {
    throwUnsupported('changing the priority of a job', EDIT_REMEDY);
  }
}

/** A cron expression may have no further tick, and the board cannot format the time that stands for that. */
export function findReadyTime({ readyAt }: JobRecord): number | undefined {
  return readyAt !== undefined && new Date(readyAt).toJSON() ? readyAt : undefined;
}

export function toTelemetry({ group }: JobRecord): JobOptions['telemetry'] {
  return group === undefined ? undefined : { metadata: `group:${group}` };
}

export function toPublishOptions(options: JobOptions): PublishOptions {
  const { attempts, delay, group, jobId, priority, telemetry, ...others } = options;
  const [other] = Object.keys(others);
  if (other !== undefined)
    throwUnsupported(
      `the job option ${other}`,
      'use only attempts, delay, jobId, priority and telemetry',
    );
  const name = readGroupId(group) ?? readTelemetry(telemetry);
  return { maxAttempts: attempts, delayMs: delay, group: name, key: jobId, priority };
}

function readTelemetry(telemetry: JobOptions['telemetry']): string | undefined {
  if (telemetry == null) return undefined;
  const [, group] = /^group:(.+)/s.exec(telemetry.metadata) ?? [];
  return group ?? throwUnsupported('telemetry', 'use it only as in {"metadata": "group:tenant-7"}');
}

function readGroupId(group: JobOptions['group']): string | undefined {
  if (group == null) return undefined;
  const { id, ...others } = group;
  if (typeof id === 'string' && Object.keys(others).length === 0) return id;
  return throwUnsupported(
    `the group ${toJson(group)}`,
    'give only its name, as in {"id": "tenant-7"}',
  );
}

export async function addJob(
  queue: Queue,
  value: unknown,
  options: PublishOptions,
): Promise<BoardJob> {
  const { id, added } = await queue.publish(value, options).catch(rethrow);
  if (!added) {
    throwConflict(
      `no job was added, because job ${id} has the key (jobId) ${toJson(options.key)}; wait until it has finished, or use another key`,
    );
  }
  // The job is not read back, because a worker may already have finished it.
  const [state, priority] = [options.delayMs ? 'delayed' : 'ready', options.priority ?? 0] as const;
  const record = { id, state, value, priority, attempts: 0, publishedAt: Date.now() };
  return new BoardJob(queue, options.group ? { ...record, group: options.group } : record);
}

/** Shows a value as typed JSON, because "Duplicate" publishes what the board shows. */
export function toBoardJson(value: unknown): QueueJobJson['progress'] | null {
  return toTypedJson(pack(value)) as QueueJobJson['progress'] | null;
}

/** Reads the data of a form, which is typed JSON. */
export function fromBoardJson(data: unknown): Raw | undefined {
  try {
    return data === undefined ? data : new Raw(fromTypedJson(data, 'data'));
  } catch (error) {
    return throwBadRequest((error as Error).message);
  }
}
