import * as is from '../../protocol/codec.ts';
import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import type { SavedState } from '../../raft/state/init.ts';
import type { Millis } from '../../raft/types.ts';
import { checksum } from '../../util/checksum.ts';
import { STATE } from './codecs.ts';

/**
 * The file format of a flight recording, outer part: one segment is one file, and can be replayed
 * without any other.
 *
 *     16 bytes     "raftmq flight 1\n": the number is that of the format
 *     blocks       each: u32 length of its body, u32 CRC-32 of kind and body, u8 kind, body
 *
 *     'S'  start   one msgpack map: whose recording this is, and the state before its first turn
 *     'T'  turns   for each turn a msgpack list (shapes.ts) and the digest of what came of it; a
 *                  last turn without one did not come to its end
 *     'E'  end     one byte: 'f' the segment is full, 'c' the node has closed its recording
 *
 * All numbers outside msgpack are little-endian. Blocks are appended and never synced. A process
 * that is killed leaves whole blocks and no end; a power cut may leave a part of one.
 */
export const FORMAT = 7;
/**
 * The oldest that is still read. Before 7 a leader asked all nodes sooner for a read, before 5 digests were made of
 * other things, before 4 a state knew less.
 */
const FORMAT_MIN = 3;
const MAGIC = 'raftmq flight ';
export const MAGIC_BYTES = 16;
const BLOCK_HEADER_BYTES = 9;

export type BlockKind = 'S' | 'T' | 'E';
export type EndReason = 'f' | 'c';

export type SegmentStart = Pick<NodeIdentity, 'cluster' | 'node' | 'incarnation'> & {
  /** Of the program: only the same one surely decides the same. */
  readonly version: string;
  /** When this run of the node began, in ms since the epoch: tells its runs apart. */
  readonly startedAt: number;
  /** One moment by two clocks: ms since the epoch, and the clock of the turns. */
  readonly wall: number;
  readonly now: Millis;
  readonly turnsBefore: number;
  /** How many right before it were not recorded, because the disk could not keep up. */
  readonly skippedTurns: number;
};

const NAME = /^(\d{10})\.flight$/;

export function segmentName(id: number): string {
  return `${String(id).padStart(10, '0')}.flight`;
}

export function segmentId(name: string): number | null {
  const digits = NAME.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

export function encodeMagic(): Buffer {
  return Buffer.from(`${MAGIC}${FORMAT}\n`.padEnd(MAGIC_BYTES), 'latin1');
}

/** @throws {TypeError} if that is no recording that can be read. */
export function readFormat(bytes: Buffer): number {
  const head = bytes.toString('latin1', 0, MAGIC_BYTES);
  const format = Number(new RegExp(`^${MAGIC}(\\d+)\\s*\n?$`).exec(head)?.[1]);
  if (Number.isNaN(format)) throw new TypeError('it is not a flight recording');
  if (format >= FORMAT_MIN && format <= FORMAT) return format;
  const supported = `this version reads ${FORMAT_MIN} to ${FORMAT}`;
  throw new TypeError(`it is a recording of format ${format}, where ${supported}`);
}

export function encodeBlock(kind: BlockKind, body: Uint8Array): Buffer {
  const block = Buffer.allocUnsafe(BLOCK_HEADER_BYTES + body.length);
  block.set(body, BLOCK_HEADER_BYTES);
  writeBlockHeader(block, kind);
  return block;
}

function writeBlockHeader(block: Buffer, kind: BlockKind): void {
  block.writeUInt32LE(block.length - BLOCK_HEADER_BYTES, 0);
  block[8] = kind.charCodeAt(0);
  block.writeUInt32LE(checksum(block.subarray(8)), 4);
}

export type RecordingBlock = { readonly kind: string; readonly body: Buffer; readonly end: number };

/** Null if there is none that is whole. The body is a view. */
export function readBlock(bytes: Buffer, offset: number): RecordingBlock | null {
  if (offset + BLOCK_HEADER_BYTES > bytes.length) return null;
  const end = offset + BLOCK_HEADER_BYTES + bytes.readUInt32LE(offset);
  if (end > bytes.length) return null;
  if (bytes.readUInt32LE(offset + 4) !== checksum(bytes.subarray(offset + 8, end))) return null;
  const kind = String.fromCharCode(bytes[offset + 8] as number);
  return { kind, body: bytes.subarray(offset + BLOCK_HEADER_BYTES, end), end };
}

export function encodeStart(start: SegmentStart, image: SavedState): Buffer {
  const values = is.encodeFields(START, start);
  const stored = Object.fromEntries(START_KEYS.map((key, i) => [key, values[i]]));
  return pack({ ...stored, state: is.encodeFields(STATE, image) });
}

/** @throws {TypeError} if that is no start. */
export function decodeStart(
  body: Buffer,
  format: number,
): { readonly start: SegmentStart; readonly image: SavedState } {
  const map = unpackMap(body);
  if (typeof map === 'string') throw new TypeError(map);
  const { state } = map;
  if (!Array.isArray(state)) throw new TypeError('its start block has no state');
  const fields = START_KEYS.map((key) => map[key]);
  return {
    start: is.decodeFields(START, new is.FieldReader(fields)),
    image: is.decodeFields(STATE, new is.FieldReader(state, format)),
  };
}

const TEXT = is.string(1 << 16);
const START = is.record<SegmentStart>({
  cluster: TEXT,
  node: is.number,
  incarnation: is.number,
  version: TEXT,
  startedAt: is.number,
  wall: is.number,
  now: is.number,
  turnsBefore: is.number,
  skippedTurns: is.number,
});
/** The keys under which the start block stores the fields of `START`, in the same order. Never rename them. */
const START_KEYS = [
  'cluster',
  'node',
  'incarnation',
  'version',
  'began',
  'wall',
  'now',
  'turnsBefore',
  'lost',
];

/** Turns are written when there are so many bytes of them, and usually before. */
export const BLOCK_BYTES = 1 << 16;

/**
 * A block of turns in the making. Its memory is used again for every block, and bytes are copied
 * into it at once: whatever waited for the disk instead would outlive the collections of young
 * garbage, together with the chunk of memory that it is a view of, and cost more than to write it.
 */
export class TurnsBlock {
  #bytes = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  #size = BLOCK_HEADER_BYTES;

  get size(): number {
    return this.#size - BLOCK_HEADER_BYTES;
  }

  add(bytes: Uint8Array): void {
    if (this.#size + bytes.length > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow((this.#size + bytes.length) * 2);
      this.#bytes.copy(larger, 0, 0, this.#size);
      this.#bytes = larger;
    }
    this.#bytes.set(bytes, this.#size);
    this.#size += bytes.length;
  }

  /** The whole block, which is then empty again. True until something is added. */
  drain(): Buffer {
    const block = this.#bytes.subarray(0, this.#size);
    writeBlockHeader(block, 'T');
    this.clear();
    return block;
  }

  clear(): void {
    this.#size = BLOCK_HEADER_BYTES;
    // one large turn must not keep its memory
    if (this.#bytes.length > 4 * BLOCK_BYTES) this.#bytes = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  }
}
