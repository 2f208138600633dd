/**
 * The content of a machine's snapshot:
 *
 *     "RMQM"   u32 format   sections
 *
 * There are two sections, for the bookkeeping and for the application's state. A section is a
 * sequence of chunks of the exact codec. Each chunk follows its u32 length, and a length of 0 ends
 * the section. Integers are big-endian.
 */
import { StorageError } from '../util/errors.ts';
import { ExactDecoder } from './codec/decoder.ts';
import { ExactEncoder } from './codec/encoder.ts';
import { type Bookkeeping, discardUnreliableSum } from './replicated.ts';

const MAGIC = 0x524d514d;
const FORMAT = 1;

type Content = { readonly bookkeeping: Bookkeeping; readonly state: unknown };

/** Encodes a snapshot in steps of a few milliseconds. Nothing may change until the last one. */
export function* encodeSnapshot({
  bookkeeping,
  state,
}: Content): Generator<undefined, readonly Buffer[]> {
  const parts = [encodeU32(MAGIC), encodeU32(FORMAT)];
  for (const encoder of [
    new ExactEncoder(bookkeeping, 'bookkeeping'),
    new ExactEncoder(state, 'state'),
  ]) {
    while (!encoder.isDone) {
      const chunk = encoder.nextChunk();
      parts.push(Buffer.concat([encodeU32(chunk.length), chunk]));
      if (!encoder.isDone) yield;
    }
    parts.push(encodeU32(0));
  }
  return parts;
}

/**
 * @param pause is awaited after each chunk, to let the event loop run.
 * @throws {StorageError} if the content is damaged, or belongs to another machine.
 */
export async function decodeSnapshot(
  name: string,
  content: AsyncIterable<Uint8Array>,
  pause: () => Promise<void>,
): Promise<Content> {
  await using reader = new ByteReader(content);
  if ((await reader.readU32()) !== MAGIC)
    throw foreignSnapshot(name, 'another kind of state machine');
  const format = await reader.readU32();
  if (format !== FORMAT) {
    throw new StorageError(
      'FOREIGN',
      `the snapshot has machine format ${format}, but this release reads format ${FORMAT}; upgrade raftmq`,
    );
  }
  const bookkeeping = (await readSection(reader, pause)) as Bookkeeping;
  if (bookkeeping?.name !== name) throw foreignSnapshot(name, `the machine ${bookkeeping?.name}`);
  discardUnreliableSum(bookkeeping);
  return { bookkeeping, state: await readSection(reader, pause) };
}

async function readSection(reader: ByteReader, pause: () => Promise<void>): Promise<unknown> {
  const decoder = new ExactDecoder();
  try {
    for (let length = await reader.readU32(); length > 0; length = await reader.readU32()) {
      decoder.addChunk(await reader.read(length));
      await pause();
    }
    return decoder.finish();
  } catch (error) {
    throw error instanceof TypeError ? corruptSnapshot(error.message) : error;
  }
}

class ByteReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);

  constructor(content: AsyncIterable<Uint8Array>) {
    this.#chunks = content[Symbol.asyncIterator]();
  }

  async readU32(): Promise<number> {
    return (await this.read(4)).readUInt32BE();
  }

  async read(length: number): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (let missing = length; missing > 0; ) {
      if (this.#rest.length === 0) {
        const { done, value } = await this.#chunks.next();
        if (done) throw corruptSnapshot('it ends too early');
        this.#rest = value;
      }
      // A chunk is valid only until the next one is requested, so it is copied.
      const part = Buffer.from(this.#rest.subarray(0, missing));
      this.#rest = this.#rest.subarray(part.length);
      missing -= part.length;
      parts.push(part);
    }
    return Buffer.concat(parts);
  }

  /** Reads to the end, where the source verifies its checksum and closes its file. */
  async [Symbol.asyncDispose](): Promise<void> {
    while (!(await this.#chunks.next()).done);
  }
}

function encodeU32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function corruptSnapshot(reason: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `cannot read the machine's snapshot: ${reason}; restore a backup, or replace this node`,
  );
}

function foreignSnapshot(name: string, owner: string): StorageError {
  return new StorageError(
    'FOREIGN',
    `the snapshot belongs to ${owner}, but this node runs the machine ${name}; check the data directory`,
  );
}
