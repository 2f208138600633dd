import type { Snapshot } from '../../raft/log/snapshot.ts';
import { assert } from '../../util/assert.ts';
import { checksum } from '../../util/checksum.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import type { SnapshotPlace } from '../wal/recover.ts';
import {
  CHUNK_BYTES,
  chunksOf,
  encodeLabel,
  type Label,
  partName,
  snapshotName,
  TAKING,
} from './format.ts';

class ContentWriter {
  bytes = 0;
  readonly sums: number[] = [];
  readonly #file: DiskFile;
  #unsynced = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#file.write(this.bytes, [bytes]);
    for (let at = 0; at < bytes.length; ) {
      const chunk = Math.floor(this.bytes / CHUNK_BYTES);
      const part = bytes.subarray(at, at + (chunk + 1) * CHUNK_BYTES - this.bytes);
      this.sums[chunk] = checksum(part, this.sums[chunk] ?? 0);
      this.bytes += part.length;
      at += part.length;
    }
    this.#unsynced += bytes.length;
    if (this.#unsynced < SYNC_BYTES) return;
    this.#unsynced = 0;
    await this.#file.sync();
  }
}

/** Written between two syncs, so that the syncs of the log never wait behind much. */
const SYNC_BYTES = 4 * 1024 * 1024;

async function sumsOf(file: DiskFile, bytes: number): Promise<number[]> {
  const sums: number[] = [];
  for await (const chunk of chunksIn(file, bytes)) sums.push(checksum(chunk));
  return sums;
}

/** A content of `bytes` bytes, unchecked: a chunk at a time, each valid until the next is asked for. */
async function* chunksIn(file: DiskFile, bytes: number): AsyncGenerator<Buffer> {
  const scratch = Buffer.allocUnsafeSlow(Math.min(CHUNK_BYTES, bytes));
  for (let chunk = 0; chunk < chunksOf(bytes); chunk += 1) {
    yield await chunkAt(file, chunk, bytes, scratch);
  }
}

function chunkAt(file: DiskFile, chunk: number, bytes: number, scratch?: Buffer): Promise<Buffer> {
  const start = chunk * CHUNK_BYTES;
  return file.read(start, Math.min(CHUNK_BYTES, bytes - start), scratch);
}

/** What a snapshot will say about itself, besides what follows from its content. */
export type About = {
  readonly cluster: string;
  readonly snapshot: Omit<Snapshot, 'bytes' | 'checksum'>;
  readonly isReceived: boolean;
};

/** Puts bytes one after the other, as `StateMachine.copy` gives them, into a content. */
export type Source = (write: (bytes: Uint8Array) => Promise<void>) => Promise<About>;

/** @param name null for the one that a node gives it. */
export async function writeSnapshot(
  disk: Disk,
  name: string | null,
  source: Source,
): Promise<Label> {
  const temporary = name === null ? TAKING : `${name}.tmp`;
  const file = await disk.create(temporary);
  try {
    const writer = new ContentWriter(file);
    const about = await source((bytes) => writer.write(bytes));
    const { bytes, sums } = writer;
    const labelled = encodeLabel({ ...about, snapshot: { ...about.snapshot, bytes }, sums });
    await seal(disk, file, labelled, name ?? snapshotName(labelled.label.snapshot));
    return labelled.label;
  } catch (reason) {
    await file.close().catch(() => {}); // the reason is told, whatever else fails with it
    await disk.remove(temporary).catch(() => {});
    throw reason;
  }
}

/** Ends a content with its label. The file has its name only when it is whole and durable. */
async function seal(
  disk: Disk,
  file: DiskFile,
  { label, bytes }: ReturnType<typeof encodeLabel>,
  name: string,
): Promise<void> {
  file.write(label.snapshot.bytes, [bytes]);
  await file.sync();
  await file.close();
  await disk.rename(file.name, name);
  await disk.syncDirectory();
}

/** A snapshot on its way in. */
export type Receiving = {
  /** How much of the content is there: the next byte that is wanted. */
  readonly offset: number;
  /** Adds what comes next. One call at a time. */
  write(bytes: Uint8Array): Promise<void>;
  /** Makes it durable. `damaged`: what came is not what the sender has, and is dropped: begin anew. */
  finish(): Promise<'complete' | 'damaged'>;
  /** Stops; what is there stays, so that it may go on. */
  abandon(): Promise<void>;
};

/** Receives a snapshot into a file of its own until it is whole, or goes on with what is there of it. */
export async function receiveSnapshot(
  disk: Disk,
  cluster: string,
  snapshot: Snapshot,
  complete: (label: Label) => Promise<void>,
): Promise<Receiving> {
  const name = partName(snapshot);
  const isThere = (await disk.list()).includes(name);
  const file = await (isThere ? disk.open(name) : disk.create(name));
  const writer = new ContentWriter(file);
  // Behind the content there may be a label already, which was not durable yet.
  const found = Math.min(await file.size(), snapshot.bytes);
  // A sync of it may have failed in an earlier process. Then the page cache shows what the disk has lost, and only what
  // is written anew is written by the next sync.
  for await (const chunk of chunksIn(file, found)) await writer.write(chunk);
  return {
    get offset() {
      return writer.bytes;
    },
    write: (bytes) => writer.write(bytes),
    async finish() {
      assert(writer.bytes === snapshot.bytes, 'a snapshot is finished when all of it is there');
      const sums = await sumsOf(file, snapshot.bytes);
      const labelled = encodeLabel({ cluster, snapshot, sums, isReceived: true });
      if (labelled.label.snapshot.checksum !== snapshot.checksum) {
        await file.close();
        await disk.remove(name);
        return 'damaged';
      }
      await seal(disk, file, labelled, snapshotName(snapshot));
      await complete(labelled.label);
      return 'complete';
    },
    abandon: () => file.close(),
  };
}

/** One that is there already: nothing of it is wanted. */
export function received({ bytes }: Snapshot): Receiving {
  return {
    offset: bytes,
    write: async () => {},
    finish: async () => 'complete',
    abandon: async () => {},
  };
}

export class HeldSnapshot {
  readonly label: Label;
  readonly name: string;
  /** How many need it: it is not removed meanwhile. */
  holders = 0;
  /** Its content is not what was written. What its label says still holds. */
  isDamaged = false;
  readonly #disk: Disk;
  #read: { readonly chunk: number; readonly bytes: Buffer } | null = null;

  constructor(disk: Disk, label: Label, name = snapshotName(label.snapshot)) {
    this.#disk = disk;
    this.label = label;
    this.name = name;
  }

  get path(): string {
    return `${this.#disk.path}/${this.name}`;
  }

  get place(): SnapshotPlace {
    const { snapshot, isReceived } = this.label;
    const { index, term } = snapshot;
    return { index, term, isReceived, isDamaged: this.isDamaged };
  }

  /** As much of that part as lies in one chunk. Null, and it is damaged, if it is not what was written. */
  async read(offset: number, length: number): Promise<Buffer | null> {
    const chunk = Math.floor(offset / CHUNK_BYTES);
    // neighbours mostly ask for parts of the same chunk, so the last one is kept
    if (this.#read?.chunk !== chunk) {
      const { snapshot, sums } = this.label;
      const bytes = await withFile(this.#disk, this.name, (file) => {
        return chunkAt(file, chunk, snapshot.bytes);
      });
      this.isDamaged ||= checksum(bytes) !== sums[chunk];
      this.#read = { chunk, bytes };
    }
    const start = offset - chunk * CHUNK_BYTES;
    return this.isDamaged ? null : this.#read.bytes.subarray(start, start + length);
  }

  /** All of the content, unchecked: a chunk at a time, each valid until the next is asked for. */
  async *content(): AsyncGenerator<Buffer> {
    const file = await this.#disk.open(this.name);
    try {
      yield* chunksIn(file, this.label.snapshot.bytes);
    } finally {
      await file.close();
    }
  }

  /** The same content, checked on the way, for another file. */
  source(about: About): Source {
    return async (write) => {
      let chunk = 0;
      for await (const bytes of this.content()) {
        if (checksum(bytes) !== this.label.sums[chunk]) {
          throw new StorageError('CORRUPT', `${this.path} is damaged: use another copy of it`);
        }
        await write(bytes);
        chunk += 1;
      }
      return about;
    };
  }

  async isWhole(): Promise<boolean> {
    const { snapshot, sums } = this.label;
    const found = await withFile(this.#disk, this.name, (file) => sumsOf(file, snapshot.bytes));
    this.isDamaged ||= found.some((sum, chunk) => sum !== sums[chunk]);
    return !this.isDamaged;
  }
}
