import type { Snapshot } from '../../raft/log/snapshot.ts';
import { encodeConfiguration, toConfiguration } from '../../raft/membership/codec.ts';
import { attempt } from '../../util/attempt.ts';
import { checksum } from '../../util/checksum.ts';
import type { DiskFile } from '../fs/disk.ts';

/**
 * The file format of snapshots. The content comes first, so that the state machine can stream it,
 * and the metadata follows in a trailer:
 *
 *     content       the state machine's own bytes
 *     checksums     u32 CRC-32 of each 1 MiB chunk of the content; the last chunk may be shorter
 *     description   JSON: cluster, index, term, rev, content bytes and configuration. Format 2 adds
 *                   the configuration's index, and format 3 adds the cluster ID (`history`)
 *     footer        the last 32 bytes
 *
 *     footer  0  u32  magic "RMQP"      4  u32  CRC-32 of the rest of the footer
 *             8  u32  format           12  u32  snapshot checksum: CRC-32 of checksums and description
 *            16  u48  content bytes    22  u32  description bytes
 *            26  u8   1 if received from another node, 0 if created locally
 *            27  zeros
 *
 * All numbers are little-endian. Copies of a snapshot on different nodes are identical except for
 * the received flag.
 */
export const CHUNK_BYTES = 1024 * 1024;
export const FOOTER_BYTES = 32;
/** The newest readable format. A format is written only once the cluster version enables it. */
const FORMAT = 3;
const MAGIC = 0x50514d52;

export type SnapshotMetadata = {
  readonly cluster: string;
  readonly snapshot: Snapshot;
  readonly chunkChecksums: readonly number[];
  /** True if the snapshot came from another node or a backup, and false if this node created it. */
  readonly isReceived: boolean;
};

type MetadataWithoutChecksum = Omit<SnapshotMetadata, 'snapshot'> & {
  readonly snapshot: Omit<Snapshot, 'checksum'>;
};

/** The trailer's bytes, and the metadata completed with the snapshot checksum. */
export type Trailer = { readonly metadata: SnapshotMetadata; readonly bytes: Buffer };

export function encodeTrailer(fields: MetadataWithoutChecksum): Trailer {
  const { cluster, snapshot, chunkChecksums, isReceived } = fields;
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
  const completed = { ...snapshot, checksum: sum };
  return { metadata: { cluster, snapshot: completed, chunkChecksums, isReceived }, bytes };
}

function minimumFormat({ configurationIndex, configuration }: Omit<Snapshot, 'checksum'>): number {
  if (configuration.history !== undefined) return 3;
  return configurationIndex === undefined ? 1 : 2;
}

export function encodeDescription(cluster: string, snapshot: Omit<Snapshot, 'checksum'>): Buffer {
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

/** Returns a snapshot's metadata, or a string that explains why it cannot be read. */
export async function readMetadata(file: DiskFile): Promise<SnapshotMetadata | string> {
  const size = await file.size();
  const footer = await file.read(Math.max(0, size - FOOTER_BYTES), FOOTER_BYTES);
  if (footer.length < FOOTER_BYTES || footer.readUInt32LE(0) !== MAGIC)
    return 'it has no snapshot footer';
  if (footer.readUInt32LE(4) !== checksum(footer.subarray(8))) return 'its footer is damaged';
  const format = footer.readUInt32LE(8);
  if (format > FORMAT)
    return `it has format ${format}, but this version supports at most ${FORMAT}`;
  const contentBytes = footer.readUIntLE(16, 6);
  const chunks = chunkCount(contentBytes);
  const metadataBytes = 4 * chunks + footer.readUInt32LE(22);
  const expectedSize = contentBytes + metadataBytes + FOOTER_BYTES;
  if (size !== expectedSize) return `it has ${size} bytes instead of ${expectedSize}`;

  const bytes = await file.read(contentBytes, metadataBytes);
  const sum = checksum(bytes);
  if (sum !== footer.readUInt32LE(12)) return 'its description is damaged';
  const chunkChecksums = Array.from({ length: chunks }, (_, i) => bytes.readUInt32LE(4 * i));
  const parsed = parseDescription(bytes.toString('utf8', 4 * chunks), contentBytes);
  if (typeof parsed === 'string') return parsed;
  const snapshot = { ...parsed.snapshot, checksum: sum };
  return { cluster: parsed.cluster, snapshot, chunkChecksums, isReceived: footer[26] === 1 };
}

/** Validates the description. A matching checksum does not prove that this program wrote it. */
export function parseDescription(
  text: string,
  contentBytes: number,
): Pick<MetadataWithoutChecksum, 'cluster' | 'snapshot'> | string {
  const parsed = attempt<Record<string, unknown>>(() => Object(JSON.parse(text)));
  if (parsed === null) return 'its description is not valid JSON';
  const { cluster, index, term, rev, bytes, configurationIndex } = parsed;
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
  const configuration = toConfiguration(parsed['configuration']);
  if (typeof configuration === 'string') return `its description is invalid: ${configuration}`;
  const optional = configurationIndex === undefined ? {} : { configurationIndex };
  return { cluster, snapshot: { index, term, rev, bytes, ...optional, configuration } };
}

function isU48(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 48;
}

export const TEMP_SNAPSHOT_FILE = 'taking.tmp';

type SnapshotId = Pick<Snapshot, 'index' | 'term' | 'checksum'>;

/** Returns `INDEX-TERM-CHECKSUM.snapshot` in fixed-width hexadecimal, so names sort by index. */
export function snapshotName({ index, term, checksum }: SnapshotId): string {
  const toHex = (count: number, length: number) => count.toString(16).padStart(length, '0');
  return `${toHex(index, 12)}-${toHex(term, 12)}-${toHex(checksum, 8)}.snapshot`;
}

export function partialName(snapshot: SnapshotId): string {
  return `${snapshotName(snapshot)}.part`;
}

const FILE_NAME_PATTERN = /^([0-9a-f]{12})-([0-9a-f]{12})-([0-9a-f]{8})\.snapshot(\.part)?$/;

/** Classifies a file in the snapshot directory. An `unknown` file was not created by raftmq. */
export function classifyFileName(name: string): 'snapshot' | 'part' | 'temporary' | 'unknown' {
  // Match by prefix, because the database creates a lock file next to a copy that it inspects.
  if (name.startsWith(TEMP_SNAPSHOT_FILE)) return 'temporary';
  const match = FILE_NAME_PATTERN.exec(name);
  if (match === null) return 'unknown';
  return match[4] === undefined ? 'snapshot' : 'part';
}
