/** Stores the jobs that a publish adds, in as few rows as their values, labels and groups allow. */

import type { Key, ParsedOperation } from '../../../protocol/client/operations.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { isKeyKept } from '../groups/kept-keys.ts';
import { joinGroup } from '../groups/turns.ts';
import { type Job, NO_EXTRAS, setExtras, sliceRun } from '../job.ts';
import { countLabelBytes, hasGroup, LABEL_HEADER_BYTES, type Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import { scheduleTick } from '../repeat/repetition.ts';
import { type Due, hasDueBacklog, hasPassed, schedule } from '../runs/scheduling.ts';
import type { QueueDatabase } from '../store.ts';
import type { JobOptions } from '../tables/job-keys.ts';
import { NO_DETAILS } from '../tables/list-rows.ts';

type Publish = ParsedOperation<'queue.publish'>;

/** The limit on the labels of a run. Each take from a run decodes and rewrites all of them. */
const RUN_LABEL_BYTES_MAX = 900;
const RUN_LABELS_MAX = 32;

/** Adds all values of a publish that has no `keys`, with IDs from `id` on. */
export function addJobs(
  database: QueueDatabase,
  queue: Queue,
  command: Publish,
  options: JobOptions,
  id: number,
): void {
  const [{ queues }, { values, unique, key, repeat }] = [database, command];
  const needsEntry =
    key !== null && (!queues.rules.labelsKeys || repeat !== null || command.replace);
  const labelKey = needsEntry ? null : key;
  const hasLabels = (labelKey ?? command.group ?? command.groups) !== null;
  const labels = hasLabels
    ? values.map((_, i) => createLabel(queue, labelKey, findGroup(command, i)))
    : null;
  const model = createJob(id, options, labels);
  if (labels) queues.keys.addLabelled(labels[0] as Label, id);
  if (needsEntry) setExtras(model, { hasKey: true, awaitsKey: isKeyKept(queues, queue, key.text) });
  const entry = needsEntry && queues.keys.add(queue, id, key.text, true);
  if (!entry || !repeat) return storeJobs(database, queue, model, values, options, unique?.bytes);

  const { publishedAt } = options;
  const [job] = queues.values.add(model, values) as [Job];
  const changes = { repeat, tick: publishedAt, isListed: queues.rules.indexesRepeatingJobs };
  addToTotals(queue, model, values);
  scheduleTick(database, queue, job, queues.keys.update(queue, id, entry, changes), publishedAt);
}

/**
 * Stores new jobs that do not repeat. Those with keys must hold them already.
 *
 * @param model The first job, with the labels of all.
 */
export function storeJobs(
  database: QueueDatabase,
  queue: Queue,
  model: Job,
  values: readonly Raw[],
  due: Due,
  unique: Uint8Array | null = null,
): void {
  const [{ queues, now }, { id, labels }] = [database, model];
  const addValues = (from: number, to: number): readonly Job[] =>
    queues.values.add(sliceRun(model, from, to - from), values.slice(from, to));
  const addRuns = (runs: readonly Job[]): void => {
    for (const run of runs) schedule(database, queue, run, due, true, unique);
  };
  addToTotals(queue, model, values);
  if (labels === null) return addRuns(queues.values.add(model, values));

  const isDelayed = hasDueBacklog(database, queue) || !hasPassed(database, due);
  let [start, runBytes] = [0, 0];
  for (let i = 0; i < labels.length; i += 1) {
    const label = labels[i] as Label;
    const bytes = LABEL_HEADER_BYTES + label.keyBytes + label.groupBytes;
    const place = !isDelayed && hasGroup(label) ? joinGroup(database, queue, label, id + i) : null;
    const awaitsKey = isKeyKept(queues, queue, label.key);
    // A job that has yet to get its turn moves by itself, and may wait long after its neighbors have gone.
    const isAlone = place !== null || awaitsKey || (isDelayed && hasGroup(label));
    const isFull = i - start === RUN_LABELS_MAX || runBytes + bytes > RUN_LABEL_BYTES_MAX;
    if (i > start && (isAlone || isFull)) {
      addRuns(addValues(start, i));
      [start, runBytes] = [i, 0];
    }
    runBytes += bytes;
    if (!isAlone) continue;
    const [job] = addValues(i, i + 1) as [Job];
    if (awaitsKey) setExtras(job, { awaitsKey });
    if (place === null) addRuns([job]);
    else queues.lists.addHeld(queue, { ...job, readyAt: now }, place, { ...NO_DETAILS, unique });
    [start, runBytes] = [i + 1, 0];
  }
  if (start < labels.length) addRuns(addValues(start, labels.length));
}

function addToTotals(queue: Queue, { labels }: Job, values: readonly Raw[]): void {
  for (const { bytes } of values) queue.bytes += bytes.length;
  queue.keyBytes += countLabelBytes(labels);
  queue.published += values.length;
  if (queue.usesGroups === 0 && labels?.some(hasGroup)) queue.usesGroups = 1;
}

export function createJob(
  id: number,
  { priority, publishedAt, maxAttempts }: Omit<JobOptions, 'repeat' | keyof Due>,
  labels: readonly Label[] | null,
): Job {
  return {
    id,
    count: 1,
    readyAt: 0,
    bytes: 0,
    attempts: 0,
    slot: 0,
    rowJobs: 1,
    priority,
    isIsolated: false,
    hasReason: false,
    hasExpired: false,
    publishedAt,
    extras: maxAttempts > 0 ? { ...NO_EXTRAS, maxAttempts } : NO_EXTRAS,
    labels,
  };
}

export function createLabel({ id }: Queue, key: Key | null, group: Key | null): Label {
  return {
    queueId: id,
    key: key?.text ?? null,
    group: group?.text ?? null,
    keyBytes: key?.bytes.length ?? 0,
    groupBytes: group?.bytes.length ?? 0,
  };
}

/** Returns the group of the value at a position of a publish, or null. */
export function findGroup({ group, groups }: Publish, position: number): Key | null {
  return group ?? groups?.[position] ?? null;
}
