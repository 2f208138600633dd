/** Encodes the jobs in the reply to a take. msgpackr and validation cost more than the rest of a plain job. */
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

const [ID, ATTEMPT, VALUE, PUBLISHED_AT, DELIVERY, KEY, GROUP] = [0, 1, 2, 3, 4, 5, 6] as const;
const NAMES = ['id', 'attempt', 'value', 'publishedAt', 'delivery', 'key', 'group'].map((name) =>
  Buffer.from([0xa0 | name.length, ...Buffer.from(name)]),
);
const NUMBER_BYTES_MAX = 9;
/** The header of the map, the names, four numbers and the headers of two strings. */
const JOB_BYTES_MAX = 1 + Buffer.concat(NAMES).length + 4 * NUMBER_BYTES_MAX + 2 * 3;

/** Returns a msgpack array of up to 65,535 maps, which decodes to what `packPortable` would give. */
export function encodePlainJobs(jobs: readonly PlainJob[]): Raw {
  let bytesMax = 3;
  for (const { value, key = '', group = '' } of jobs)
    bytesMax += JOB_BYTES_MAX + value.bytes.length + 3 * (key.length + group.length);
  const bytes = Buffer.allocUnsafe(bytesMax);
  bytes[0] = 0xdc;
  let at = bytes.writeUInt16BE(jobs.length, 1);
  for (const { id, attempt, publishedAt, value, delivery, key, group } of jobs) {
    bytes[at] =
      0x80 | (DELIVERY + (delivery === undefined ? 0 : 1) + (key ? 1 : 0) + (group ? 1 : 0));
    at = writeNumber(bytes, id, writeName(bytes, ID, at + 1));
    at = writeNumber(bytes, attempt, writeName(bytes, ATTEMPT, at));
    at = writeName(bytes, VALUE, at);
    bytes.set(value.bytes, at);
    at += value.bytes.length;
    at = writeNumber(bytes, publishedAt, writeName(bytes, PUBLISHED_AT, at));
    if (delivery !== undefined) at = writeNumber(bytes, delivery, writeName(bytes, DELIVERY, at));
    if (key) at = writeText(bytes, key, writeName(bytes, KEY, at));
    if (group) at = writeText(bytes, group, writeName(bytes, GROUP, at));
  }
  return new Raw(bytes.subarray(0, at));
}

function writeName(bytes: Buffer, field: number, at: number): number {
  const name = NAMES[field] as Buffer;
  for (let i = 0; i < name.length; i += 1) bytes[at + i] = name[i] as number;
  return at + name.length;
}

function writeText(bytes: Buffer, text: string, at: number): number {
  const length = bytes.write(text, at + 3);
  bytes[at] = 0xda;
  return bytes.writeUInt16BE(length, at + 1) + length;
}

/** As in all replies, an integer above 32 bits is a float64. */
function writeNumber(bytes: Buffer, value: number, at: number): number {
  if (value < 0x80) {
    bytes[at] = value;
    return at + 1;
  }
  bytes[at] = value < 2 ** 32 ? 0xce : 0xcb;
  return value < 2 ** 32 ? bytes.writeUInt32BE(value, at + 1) : bytes.writeDoubleBE(value, at + 1);
}
