import type { Snapshot } from '../../raft/log/snapshot.ts';
import { encodeConfiguration, toConfiguration } from '../../raft/membership/codec.ts';
import { checksum } from '../../util/checksum.ts';
import type { DiskFile } from '../fs/disk.ts';

/**
 * The file format of snapshots. What the state machine wrote comes first, so that it can write it by
 * itself, and what is known about it afterwards:
 *
 *     content       the state machine's own bytes
 *     sums          u32  CRC-32 of each chunk of the content; a chunk has 1 MiB, the last one maybe less
 *     description   JSON: cluster, index, term, rev, bytes of the content, configuration; in format 2
 *                   the index of the configuration as well, and in format 3 a configuration that
 *                   names the history of the cluster
 *     end           the last 32 bytes
 *
 *     end  0  u32  magic "RMQP"       4  u32  CRC-32 of the rest of the end
 *          8  u32  format            12  u32  CRC-32 of sums and description: the snapshot's checksum
 *         16  u48  bytes of content  22  u32  bytes of the description
 *         26  u8   1 if it came from another server, 0 if it was taken here
 *         27  zeros
 *
 * All numbers are little-endian. But for the mark of where it came from, two files of one
 * snapshot are equal on all servers of a cluster.
 */
export const CHUNK_BYTES = 1024 * 1024;
export const FOOTER_BYTES = 32;
/** The newest that can be read. What a cluster does not know yet is not written (features.ts). */
const FORMAT = 3;
const MAGIC = 0x50514d52;

export type SnapshotMetadata = {
  readonly cluster: string;
  readonly snapshot: Snapshot;
  readonly chunkChecksums: readonly number[];
  readonly isReceived: boolean;
};

type UnsealedMetadata = Omit<SnapshotMetadata, 'snapshot'> & {
  readonly snapshot: Omit<Snapshot, 'checksum'>;
};

/** The label with the checksum of its snapshot, and the bytes that go behind the content. */
export function encodeTrailer({
  cluster,
  snapshot,
  chunkChecksums,
  isReceived,
}: UnsealedMetadata): {
  readonly metadata: SnapshotMetadata;
  readonly bytes: Buffer;
} {
  const description = encodeDescription(cluster, snapshot);
  const bytes = Buffer.alloc(4 * chunkChecksums.length + description.length + FOOTER_BYTES);
  for (const [i, sum] of chunkChecksums.entries()) bytes.writeUInt32LE(sum, 4 * i);
  bytes.set(description, 4 * chunkChecksums.length);
  const footer = bytes.subarray(bytes.length - FOOTER_BYTES);
  const sum = checksum(bytes.subarray(0, bytes.length - FOOTER_BYTES));
  footer.writeUInt32LE(MAGIC, 0);
  footer.writeUInt32LE(minimumFormat(snapshot), 8);
  footer.writeUInt32LE(sum, 12);
  footer.writeUIntLE(snapshot.bytes, 16, 6);
  footer.writeUInt32LE(description.length, 22);
  footer[26] = isReceived ? 1 : 0;
  footer.writeUInt32LE(checksum(footer.subarray(8)), 4);
  const metadata = {
    cluster,
    snapshot: { ...snapshot, checksum: sum },
    chunkChecksums,
    isReceived,
  };
  return { metadata, bytes };
}

function minimumFormat({ configurationIndex, configuration }: Omit<Snapshot, 'checksum'>): number {
  if (configuration.history !== undefined) return 3;
  return configurationIndex === undefined ? 1 : 2;
}

function encodeDescription(cluster: string, snapshot: Omit<Snapshot, 'checksum'>): Buffer {
  const { index, term, rev, bytes, configurationIndex } = snapshot;
  const configuration = JSON.parse(
    Buffer.from(encodeConfiguration(snapshot.configuration)).toString(),
  );
  const description = { cluster, index, term, rev, bytes, configurationIndex, configuration };
  return Buffer.from(JSON.stringify(description));
}

export function chunkCount(bytes: number): number {
  return Math.ceil(bytes / CHUNK_BYTES);
}

/** The label of a snapshot, or what is wrong with it. */
export async function readMetadata(file: DiskFile): Promise<SnapshotMetadata | string> {
  const size = await file.size();
  const footer = await file.read(Math.max(0, size - FOOTER_BYTES), FOOTER_BYTES);
  if (footer.length < FOOTER_BYTES || footer.readUInt32LE(0) !== MAGIC)
    return 'it does not end like a snapshot';
  if (footer.readUInt32LE(4) !== checksum(footer.subarray(8))) return 'its end is damaged';
  const format = footer.readUInt32LE(8);
  if (format > FORMAT) return `it has format ${format}, and this version knows ${FORMAT}`;
  const contentBytes = footer.readUIntLE(16, 6);
  const chunks = chunkCount(contentBytes);
  const metadataBytes = 4 * chunks + footer.readUInt32LE(22);
  const expectedSize = contentBytes + metadataBytes + FOOTER_BYTES;
  if (size !== expectedSize) return `it has ${size} bytes, and should have ${expectedSize}`;

  const bytes = await file.read(contentBytes, metadataBytes);
  const sum = checksum(bytes);
  if (sum !== footer.readUInt32LE(12)) return 'its description is damaged';
  const chunkChecksums = Array.from({ length: chunks }, (_, i) => bytes.readUInt32LE(4 * i));
  const described = parseDescription(bytes.toString('utf8', 4 * chunks), contentBytes);
  if (typeof described === 'string') return described;
  const snapshot = { ...described.snapshot, checksum: sum };
  return { cluster: described.cluster, snapshot, chunkChecksums, isReceived: footer[26] === 1 };
}

/** Validates the description. A matching checksum does not prove that this program wrote it. */
function parseDescription(
  text: string,
  contentBytes: number,
): Pick<UnsealedMetadata, 'cluster' | 'snapshot'> | string {
  let described: Record<string, unknown>;
  try {
    described = Object(JSON.parse(text));
  } catch {
    return 'its description is not valid JSON';
  }
  const { cluster, index, term, rev, bytes, configurationIndex } = described;
  if (typeof cluster !== 'string') return 'its description has no cluster name';
  if (!isU48(index) || !isU48(term) || !isU48(rev)) {
    return 'its description has an invalid index, term or rev';
  }
  if (bytes !== contentBytes) {
    return `its description does not match the ${contentBytes} bytes of its content`;
  }
  if (configurationIndex !== undefined && !isU48(configurationIndex)) {
    return 'its description has an invalid configuration index';
  }
  const configuration = toConfiguration(described['configuration']);
  if (typeof configuration === 'string') return `it is of ${configuration}`;
  const optional = configurationIndex === undefined ? {} : { configurationIndex };
  return { cluster, snapshot: { index, term, rev, bytes, ...optional, configuration } };
}

function isU48(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 48;
}

export const TEMP_SNAPSHOT_FILE = 'taking.tmp';

type SnapshotId = Pick<Snapshot, 'index' | 'term' | 'checksum'>;

/** `INDEX-TERM-CHECKSUM.snapshot`, in hexadecimal: sorted by name is sorted by index. */
export function snapshotName({ index, term, checksum }: SnapshotId): string {
  const digits = (count: number, length: number) => count.toString(16).padStart(length, '0');
  return `${digits(index, 12)}-${digits(term, 12)}-${digits(checksum, 8)}.snapshot`;
}

export function partialName(snapshot: SnapshotId): string {
  return `${snapshotName(snapshot)}.part`;
}

const NAME = /^([0-9a-f]{12})-([0-9a-f]{12})-([0-9a-f]{8})\.snapshot(\.part)?$/;

/** What a file in the directory of snapshots is by its name; `unknown` is not one of ours. */
export function classifyFileName(name: string): 'snapshot' | 'part' | 'temporary' | 'unknown' {
  // the database puts a lock file beside a copy while it is looked into
  if (name.startsWith(TEMP_SNAPSHOT_FILE)) return 'temporary';
  const match = NAME.exec(name);
  if (match === null) return 'unknown';
  return match[4] === undefined ? 'snapshot' : 'part';
}
