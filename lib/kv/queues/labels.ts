import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';

/**
 * The key and the group of a job, from cluster version 10. They are stored after the job's record, so
 * jobs that arrive together still share a row:
 *
 *     u16 length of all this    u48 queue ID    for each job: u16 size of the key    u16 size of the group    key    group
 *
 * A job that repeats or has been replaced has its key in a row of its own instead (tables/job-keys.ts).
 */
export type Label = {
  /** A purged job is removed without its queue, but must still give up its key and its turn. */
  readonly queueId: number;
  readonly key: string | null;
  readonly group: string | null;
  /** The sizes in UTF-8, or 0. They count against the quota. */
  readonly keyBytes: number;
  readonly groupBytes: number;
};

const HEADER_BYTES = 2 + U48_BYTES;
export const LABEL_HEADER_BYTES = 4;

export function hasGroup(label: Label): label is Label & { readonly group: string } {
  return label.group !== null;
}

/** Returns the size of the keys and groups. */
export function countLabelBytes(labels: readonly Label[] | null): number {
  let bytes = 0;
  if (labels) for (const { keyBytes, groupBytes } of labels) bytes += keyBytes + groupBytes;
  return bytes;
}

/** Returns the size of the stored form. */
export function measureLabels(labels: readonly Label[]): number {
  return HEADER_BYTES + labels.length * LABEL_HEADER_BYTES + countLabelBytes(labels);
}

/** Writes the labels of a job or a run at `start`, and returns their end. */
export function encodeLabels(labels: readonly Label[], row: Buffer, start: number): number {
  let at = start + HEADER_BYTES;
  for (const { key, group, keyBytes, groupBytes } of labels) {
    at = writeU16(row, groupBytes, writeU16(row, keyBytes, at));
    if (key !== null) at = writeText(row, key, keyBytes, at);
    if (group !== null) at = writeText(row, group, groupBytes, at);
  }
  writeU48BE(row, (labels[0] as Label).queueId, writeU16(row, at - start, start));
  return at;
}

/** Returns the size of the labels that are stored at `start`. */
export function readLabelBytes(row: Buffer, start: number): number {
  return readU16(row, start);
}

export function decodeLabels(row: Buffer, start: number): readonly Label[] {
  const [end, queueId] = [start + readLabelBytes(row, start), readU48BE(row, start + 2)];
  const labels: Label[] = [];
  for (let at = start + HEADER_BYTES; at < end;) {
    const keyBytes = readU16(row, at);
    const groupBytes = readU16(row, at + 2);
    const groupAt = at + LABEL_HEADER_BYTES + keyBytes;
    const key = keyBytes === 0 ? null : row.toString('utf8', groupAt - keyBytes, groupAt);
    at = groupAt + groupBytes;
    const group = groupBytes === 0 ? null : row.toString('utf8', groupAt, at);
    labels.push({ queueId, key, group, keyBytes, groupBytes });
  }
  return labels;
}

/** The length up to which a loop copies ASCII faster than a call into Node.js does. */
const SHORT_TEXT_MAX = 48;

/** Writes a text whose size in UTF-8 is `bytes`, and returns its end. */
export function writeText(row: Buffer, text: string, bytes: number, at: number): number {
  if (bytes !== text.length || bytes > SHORT_TEXT_MAX) return at + row.write(text, at);
  for (let i = 0; i < bytes; i += 1) row[at + i] = text.charCodeAt(i);
  return at + bytes;
}

function writeU16(row: Buffer, value: number, at: number): number {
  row[at] = value >> 8;
  row[at + 1] = value;
  return at + 2;
}

function readU16(row: Buffer, at: number): number {
  return ((row[at] as number) << 8) | (row[at + 1] as number);
}
