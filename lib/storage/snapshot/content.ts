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
} from './format.ts';

class ContentWriter {
  bytes = 0;
  readonly chunkChecksums: number[] = [];
  readonly #file: DiskFile;
  #unsynced = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#file.write(this.bytes, [bytes]);
    for (let offset = 0; offset < bytes.length; ) {
      const chunk = Math.floor(this.bytes / CHUNK_BYTES);
      const part = bytes.subarray(offset, offset + (chunk + 1) * CHUNK_BYTES - this.bytes);
      this.chunkChecksums[chunk] = checksum(part, this.chunkChecksums[chunk] ?? 0);
      this.bytes += part.length;
      offset += part.length;
    }
    this.#unsynced += bytes.length;
    if (this.#unsynced < SYNC_BYTES) return;
    this.#unsynced = 0;
    await this.#file.sync();
  }
}

/** Written between two syncs, so that the syncs of the log never wait behind much. */
const SYNC_BYTES = 4 * 1024 * 1024;

async function computeChunkChecksums(file: DiskFile, bytes: number): Promise<number[]> {
  const chunkChecksums: number[] = [];
  for await (const chunk of readChunks(file, bytes)) chunkChecksums.push(checksum(chunk));
  return chunkChecksums;
}

/** A content of `bytes` bytes, unchecked: a chunk at a time, each valid until the next is asked for. */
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

/** What a snapshot will say about itself, besides what follows from its content. */
export type SnapshotInfo = {
  readonly cluster: string;
  readonly snapshot: Omit<Snapshot, 'bytes' | 'checksum'>;
  readonly isReceived: boolean;
};

/** Puts bytes one after the other, as `StateMachine.copy` gives them, into a content. */
export type SnapshotSource = (write: (bytes: Uint8Array) => Promise<void>) => Promise<SnapshotInfo>;

/** @param name null for the one that a node gives it. */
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
    await file.close().catch(() => {}); // the reason is told, whatever else fails with it
    await disk.remove(temporary).catch(() => {});
    throw error;
  }
}

/** Ends a content with its label. The file has its name only when it is whole and durable. */
async function finalize(
  disk: Disk,
  file: DiskFile,
  { metadata, bytes }: ReturnType<typeof encodeTrailer>,
  name: string,
): Promise<void> {
  file.write(metadata.snapshot.bytes, [bytes]);
  await file.sync();
  await file.close();
  await disk.rename(file.name, name);
  await disk.syncDirectory();
}

/** A snapshot on its way in. */
export type SnapshotDownload = {
  /** How much of the content is there: the next byte that is wanted. */
  readonly offset: number;
  /** Adds what comes next. One call at a time. */
  write(bytes: Uint8Array): Promise<void>;
  /** Makes it durable. `damaged`: what came is not what the sender has, and is dropped: begin anew. */
  finish(): Promise<'complete' | 'damaged'>;
  /** Stops; what is there stays, so that it may go on. */
  suspend(): Promise<void>;
};

/** Receives a snapshot into a file of its own until it is whole, or goes on with what is there of it. */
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
  // Behind the content there may be a label already, which was not durable yet.
  const receivedBytes = Math.min(await file.size(), snapshot.bytes);
  // A sync of it may have failed in an earlier process. Then the page cache shows what the disk has lost, and only what
  // is written anew is written by the next sync.
  for await (const chunk of readChunks(file, receivedBytes)) await writer.write(chunk);
  return {
    get offset() {
      return writer.bytes;
    },
    write: (bytes) => writer.write(bytes),
    async finish() {
      assert(writer.bytes === snapshot.bytes, 'a snapshot is finished when all of it is there');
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

/** One that is there already: nothing of it is wanted. */
export function completedDownload({ bytes }: Snapshot): SnapshotDownload {
  return {
    offset: bytes,
    write: async () => {},
    finish: async () => 'complete',
    suspend: async () => {},
  };
}

export class SnapshotFile {
  readonly metadata: SnapshotMetadata;
  readonly name: string;
  /** How many need it: it is not removed meanwhile. */
  pinCount = 0;
  /** Its content is not what was written. What its label says still holds. */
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

  /** As much of that part as lies in one chunk. Null, and it is damaged, if it is not what was written. */
  async read(offset: number, length: number): Promise<Buffer | null> {
    const chunk = Math.floor(offset / CHUNK_BYTES);
    // neighbours mostly ask for parts of the same chunk, so the last one is kept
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

  /** All of the content, unchecked: a chunk at a time, each valid until the next is asked for. */
  async *content(): AsyncGenerator<Buffer> {
    const file = await this.#disk.open(this.name);
    try {
      yield* readChunks(file, this.metadata.snapshot.bytes);
    } finally {
      await file.close();
    }
  }

  /** The same content, checked on the way, for another file. */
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

  async verify(): Promise<boolean> {
    const { snapshot, chunkChecksums } = this.metadata;
    const actual = await withFile(this.#disk, this.name, (file) =>
      computeChunkChecksums(file, snapshot.bytes),
    );
    this.isDamaged ||= actual.some((sum, chunk) => sum !== chunkChecksums[chunk]);
    return !this.isDamaged;
  }
}
