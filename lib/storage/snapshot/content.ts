import type { Snapshot } from '../../raft/log/snapshot.ts';
import { assert } from '../../util/assert.ts';
import { checksum } from '../../util/checksum.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import type { SnapshotPosition } from '../wal/recover.ts';
import {
  CHUNK_BYTES,
  chunkCount,
  encodeTrailer,
  partialName,
  type SnapshotMetadata,
  snapshotName,
  TEMP_SNAPSHOT_FILE,
  type Trailer,
} from './format.ts';

/** Appends a snapshot's content to a file, and computes the checksum of each chunk. */
class ContentWriter {
  bytes = 0;
  readonly chunkChecksums: number[] = [];
  readonly #file: DiskFile;
  #unsyncedBytes = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#file.write(this.bytes, [bytes]);
    for (let offset = 0; offset < bytes.length;) {
      const chunk = Math.floor(this.bytes / CHUNK_BYTES);
      const part = bytes.subarray(offset, offset + (chunk + 1) * CHUNK_BYTES - this.bytes);
      this.chunkChecksums[chunk] = checksum(part, this.chunkChecksums[chunk] ?? 0);
      this.bytes += part.length;
      offset += part.length;
    }
    this.#unsyncedBytes += bytes.length;
    if (this.#unsyncedBytes < SYNC_BYTES) return;
    this.#unsyncedBytes = 0;
    await this.#file.sync();
  }
}

/** Sync after this many bytes, so that a WAL sync never queues behind a large snapshot write. */
const SYNC_BYTES = 4 * 1024 * 1024;

async function computeChunkChecksums(file: DiskFile, bytes: number): Promise<number[]> {
  const chunkChecksums: number[] = [];
  for await (const chunk of readChunks(file, bytes)) chunkChecksums.push(checksum(chunk));
  return chunkChecksums;
}

/**
 * Reads the content in chunks, without verifying it. Each chunk is valid until the next is read.
 */
async function* readChunks(file: DiskFile, bytes: number): AsyncGenerator<Buffer> {
  const scratch = Buffer.allocUnsafeSlow(Math.min(CHUNK_BYTES, bytes));
  for (let chunk = 0; chunk < chunkCount(bytes); chunk += 1) {
    yield await readChunk(file, chunk, bytes, scratch);
  }
}

function readChunk(
  file: DiskFile,
  chunk: number,
  bytes: number,
  scratch?: Buffer,
): Promise<Buffer> {
  const start = chunk * CHUNK_BYTES;
  return file.read(start, Math.min(CHUNK_BYTES, bytes - start), scratch);
}

/** The metadata of a new snapshot, except for the fields that are computed from its content. */
export type SnapshotInfo = {
  readonly cluster: string;
  readonly snapshot: Omit<Snapshot, 'bytes' | 'checksum'>;
  readonly isReceived: boolean;
};

/**
 * Streams a snapshot's content to `write`, as `StateMachine.copy` does, and returns its metadata.
 */
export type SnapshotSource = (write: (bytes: Uint8Array) => Promise<void>) => Promise<SnapshotInfo>;

/**
 * Writes a snapshot to a temporary file, syncs it and renames it.
 *
 * @param name the file name, or null for the standard name in a node's snapshot directory.
 */
export async function writeSnapshot(
  disk: Disk,
  name: string | null,
  source: SnapshotSource,
): Promise<SnapshotMetadata> {
  const temporary = name === null ? TEMP_SNAPSHOT_FILE : `${name}.tmp`;
  const file = await disk.create(temporary);
  try {
    const writer = new ContentWriter(file);
    const info = await source((bytes) => writer.write(bytes));
    const { bytes, chunkChecksums } = writer;
    const trailer = encodeTrailer({
      ...info,
      snapshot: { ...info.snapshot, bytes },
      chunkChecksums,
    });
    await finalize(disk, file, trailer, name ?? snapshotName(trailer.metadata.snapshot));
    return trailer.metadata;
  } catch (error) {
    await file.close().catch(() => {}); // Report the original error.
    await disk.remove(temporary).catch(() => {});
    throw error;
  }
}

/** Appends the trailer. The file gets its final name only when it is complete and durable. */
async function finalize(
  disk: Disk,
  file: DiskFile,
  { metadata, bytes }: Trailer,
  name: string,
): Promise<void> {
  file.write(metadata.snapshot.bytes, [bytes]);
  await file.sync();
  await file.close();
  await disk.rename(file.name, name);
  await disk.syncDirectory();
}

/** A snapshot that is being received from the leader. */
export type SnapshotDownload = {
  /** The number of bytes received so far, which is the offset of the next byte. */
  readonly offset: number;
  /** Appends the next bytes. Only one call may be in progress at a time. */
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Verifies the snapshot and makes it durable. `damaged` means that the checksum did not match:
   * the file is removed, and the transfer must start over.
   */
  finish(): Promise<'complete' | 'damaged'>;
  /** Closes the file but keeps it, so that the transfer can resume later. */
  suspend(): Promise<void>;
};

/** Starts receiving a snapshot into a `.part` file, or resumes if that file exists. */
export async function receiveSnapshot(
  disk: Disk,
  cluster: string,
  snapshot: Snapshot,
  onComplete: (metadata: SnapshotMetadata) => Promise<void>,
): Promise<SnapshotDownload> {
  const name = partialName(snapshot);
  const exists = (await disk.list()).includes(name);
  const file = await (exists ? disk.open(name) : disk.create(name));
  const writer = new ContentWriter(file);
  // The content may already be followed by a trailer that never became durable.
  const receivedBytes = Math.min(await file.size(), snapshot.bytes);
  // Rewrite the existing bytes. If a sync failed in an earlier process, the page cache may hold
  // data that the disk lost, and the next sync writes only the pages that are dirtied again.
  for await (const chunk of readChunks(file, receivedBytes)) await writer.write(chunk);
  return {
    get offset() {
      return writer.bytes;
    },
    write: (bytes) => writer.write(bytes),
    async finish() {
      assert(
        writer.bytes === snapshot.bytes,
        'cannot finish a snapshot before all of its bytes are received',
      );
      const chunkChecksums = await computeChunkChecksums(file, snapshot.bytes);
      const trailer = encodeTrailer({ cluster, snapshot, chunkChecksums, isReceived: true });
      if (trailer.metadata.snapshot.checksum !== snapshot.checksum) {
        await file.close();
        await disk.remove(name);
        return 'damaged';
      }
      await finalize(disk, file, trailer, snapshotName(snapshot));
      await onComplete(trailer.metadata);
      return 'complete';
    },
    suspend: () => file.close(),
  };
}

/** Returns a finished download, for a snapshot that is already on disk. */
export function completedDownload({ bytes }: Snapshot): SnapshotDownload {
  return {
    offset: bytes,
    write: async () => {},
    finish: async () => 'complete',
    suspend: async () => {},
  };
}

/** A complete snapshot on disk whose metadata has been read. */
export class SnapshotFile {
  readonly metadata: SnapshotMetadata;
  readonly name: string;
  /**
   * The number of readers and senders that use the file. The file is not removed while the count is
   * above zero.
   */
  pinCount = 0;
  /** True once the content has failed a checksum. The metadata is still valid. */
  isDamaged = false;
  readonly #disk: Disk;
  #cachedChunk: { readonly chunk: number; readonly bytes: Buffer } | null = null;

  constructor(disk: Disk, metadata: SnapshotMetadata, name = snapshotName(metadata.snapshot)) {
    this.#disk = disk;
    this.metadata = metadata;
    this.name = name;
  }

  get path(): string {
    return `${this.#disk.path}/${this.name}`;
  }

  get position(): SnapshotPosition {
    const { snapshot, isReceived } = this.metadata;
    const { index, term } = snapshot;
    return { index, term, isReceived, isDamaged: this.isDamaged };
  }

  /**
   * Reads up to `length` bytes, stopping at the end of a chunk. If the chunk fails its checksum,
   * marks the file as damaged and returns null.
   */
  async read(offset: number, length: number): Promise<Buffer | null> {
    const chunk = Math.floor(offset / CHUNK_BYTES);
    // Consecutive reads usually hit the same chunk, so the last one is cached.
    if (this.#cachedChunk?.chunk !== chunk) {
      const { snapshot, chunkChecksums } = this.metadata;
      const bytes = await withFile(this.#disk, this.name, (file) => {
        return readChunk(file, chunk, snapshot.bytes);
      });
      this.isDamaged ||= checksum(bytes) !== chunkChecksums[chunk];
      this.#cachedChunk = { chunk, bytes };
    }
    const start = offset - chunk * CHUNK_BYTES;
    return this.isDamaged ? null : this.#cachedChunk.bytes.subarray(start, start + length);
  }

  /**
   * Reads the content in chunks, without verifying it. Each chunk is valid until the next is read.
   */
  async *content(): AsyncGenerator<Buffer> {
    const file = await this.#disk.open(this.name);
    try {
      yield* readChunks(file, this.metadata.snapshot.bytes);
    } finally {
      await file.close();
    }
  }

  /** Returns a source that copies this file's content and verifies each chunk as it goes. */
  source(info: SnapshotInfo): SnapshotSource {
    return async (write) => {
      let chunk = 0;
      for await (const bytes of this.content()) {
        if (checksum(bytes) !== this.metadata.chunkChecksums[chunk]) {
          throw new StorageError('CORRUPT', `${this.path} is damaged: use another copy of it`);
        }
        await write(bytes);
        chunk += 1;
      }
      return info;
    };
  }

  /** Checks every chunk against its checksum, and returns whether the content is intact. */
  async verify(): Promise<boolean> {
    const { snapshot, chunkChecksums } = this.metadata;
    const actual = await withFile(this.#disk, this.name, (file) =>
      computeChunkChecksums(file, snapshot.bytes),
    );
    this.isDamaged ||= actual.some((sum, chunk) => sum !== chunkChecksums[chunk]);
    return !this.isDamaged;
  }
}
