/**
 * The content of a machine's snapshot:
 *
 *     "RMQM"   u32 format   sections
 *
 * There are two sections, for the bookkeeping and for the application's state. A section is a
 * sequence of chunks of the exact codec. Each chunk follows its u32 length, and a length of 0 ends
 * the section. Integers are big-endian.
 *
 * Format 2 differs from format 1 only in that the state has a `Float16Array`. Any other state is written
 * in format 1, which all releases read.
 *
 * If the state has a layout (codec/layout.ts), the first section holds it as an extra field. An older
 * release copies that field into its later snapshots, so it counts only at the index that it names.
 */
import { StorageError } from '../util/errors.ts';
import { ExactDecoder } from './codec/decoder.ts';
import { ExactEncoder, packTokens } from './codec/encoder.ts';
import { type Layout, LayoutRecorder } from './codec/layout.ts';
import { type Bookkeeping, restartSum } from './replicated.ts';

const MAGIC = 0x524d514d;
const [FIRST_FORMAT, FLOAT16_FORMAT] = [1, 2];

type Content = { readonly bookkeeping: Bookkeeping; readonly state: unknown };

type FirstSection = Bookkeeping & { readonly layout?: Layout & { readonly index: number } };

/** Encodes a snapshot in steps of a few milliseconds. Nothing may change until the last one. */
export function* encodeSnapshot({
  bookkeeping,
  state,
}: Content): Generator<undefined, readonly Buffer[]> {
  const recorder = new LayoutRecorder();
  const encoder = new ExactEncoder(state, 'state', { isState: true, layout: recorder });
  const second = yield* encodeSection(encoder);
  const layout = yield* recorder.finish();
  const fields: FirstSection = layout
    ? { ...bookkeeping, layout: { ...layout, index: bookkeeping.index } }
    : bookkeeping;
  const first = yield* encodeSection(new ExactEncoder(fields, 'bookkeeping'));
  const format = encoder.hasFloat16 ? FLOAT16_FORMAT : FIRST_FORMAT;
  return [encodeU32(MAGIC), encodeU32(format), ...first, ...second];
}

function* encodeSection(encoder: ExactEncoder): Generator<undefined, readonly Buffer[]> {
  const parts: Buffer[] = [];
  while (!encoder.isDone) {
    const chunk = packTokens(encoder.nextTokens());
    parts.push(Buffer.concat([encodeU32(chunk.length), chunk]));
    if (!encoder.isDone) yield;
  }
  return [...parts, encodeU32(0)];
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
  if (format !== FIRST_FORMAT && format !== FLOAT16_FORMAT) {
    throw new StorageError(
      'FOREIGN',
      `the snapshot has machine format ${format}, but this release reads formats ${FIRST_FORMAT} and ${FLOAT16_FORMAT}; upgrade raftmq`,
    );
  }
  const { layout, ...bookkeeping } = (await readSection(reader, pause, null)) as FirstSection;
  if (bookkeeping.name !== name) throw foreignSnapshot(name, `the machine ${bookkeeping.name}`);
  // Older releases reset the outcome checksum on some nodes and not on others, so continuing from
  // theirs would make equal replicas differ permanently.
  if (bookkeeping.sumEnd !== bookkeeping.index) restartSum(bookkeeping);
  const currentLayout = layout?.index === bookkeeping.index ? layout : null;
  return { bookkeeping, state: await readSection(reader, pause, currentLayout) };
}

async function readSection(
  reader: ByteReader,
  pause: () => Promise<void>,
  layout: Layout | null,
): Promise<unknown> {
  const decoder = new ExactDecoder();
  try {
    if (layout) decoder.share(layout.memories);
    for (let length = await reader.readU32(); length > 0; length = await reader.readU32()) {
      decoder.addChunk(await reader.read(length));
      await pause();
    }
    if (layout) for (const _ of decoder.lock(layout.locked)) await pause();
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
    for (let missing = length; missing > 0;) {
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
