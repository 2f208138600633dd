/** Encodes the jobs in the reply to a take. msgpackr and validation cost more than the rest of a plain job. */
import { ListWriter } from '../msgpack/map-writer.ts';
import { Raw } from '../msgpack/raw.ts';

export type PlainJob = {
  readonly id: number;
  readonly attempt: number;
  readonly value: Raw;
  readonly publishedAt: number;
  readonly delivery?: number;
  readonly key?: string;
  readonly group?: string;
};

/** The names with their headers, four numbers, and the headers of the map and of two strings. */
const JOB_BYTES_MAX = 48 + 4 * ListWriter.ITEM_BYTES_MAX + 7;

/** Returns a msgpack array of maps, which decodes to what `packPortable` would give. */
export function encodePlainJobs(jobs: readonly PlainJob[]): Raw {
  let bytesMax = 0;
  for (const { value, key = '', group = '' } of jobs)
    bytesMax += JOB_BYTES_MAX + value.bytes.length + 3 * (key.length + group.length);
  const list = new ListWriter(jobs.length, bytesMax);
  for (const { id, attempt, publishedAt, value, delivery, key, group } of jobs) {
    list.record(4 + (delivery === undefined ? 0 : 1) + (key ? 1 : 0) + (group ? 1 : 0));
    list.field('id').number(id).field('attempt').number(attempt);
    list.field('value').encoded(value.bytes).field('publishedAt').number(publishedAt);
    if (delivery !== undefined) list.field('delivery').number(delivery);
    if (key) list.field('key').text(key);
    if (group) list.field('group').text(group);
  }
  return new Raw(list.finish());
}
