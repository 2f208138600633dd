import * as is from '../../protocol/codec.ts';
import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import type { NodeIdentity } from '../../protocol/peer/envelope.ts';
import { quote } from '../../protocol/quote.ts';
import type { SavedState } from '../../raft/state/init.ts';
import type { Millis } from '../../raft/types.ts';
import { checksum } from '../../util/checksum.ts';
import { version } from '../../util/version.ts';
import { numbers, STATE } from './codecs.ts';

/**
 * The file format of a flight recording. Each segment is one file and can be replayed on its own.
 *
 *     16 bytes     "raftmq flight 14"
 *     blocks       each: u32 body length, u32 CRC-32 of kind and body, u8 kind, body
 *
 *     'S'  start   one msgpack map: the node's release and identity, and the state before the first turn
 *     'T'  turns   per turn, a msgpack list (codecs.ts) and the digest of its output; a last
 *                  turn without a digest did not finish
 *     'E'  end     one byte: 'f' if the segment is full, 'c' if the node closed the recording
 *
 * Numbers outside msgpack are little-endian. Blocks are appended and never synced. A killed process
 * leaves complete blocks and no end block. A power failure may leave a partial block.
 *
 * Only the release that wrote a recording replays it, because another may decide differently. Every
 * release keeps the prefix, the blocks and the key `version`, so that it can name the one to use.
 */
const MAGIC_PREFIX = 'raftmq flight ';
export const MAGIC_BYTES = 16;
const BLOCK_HEADER_BYTES = 9;

export type BlockKind = 'S' | 'T' | 'E';
/** Why a segment ended: 'f' if it is full, 'c' if the node closed the recording. */
export type EndReason = 'f' | 'c';

export type SegmentStart = Pick<NodeIdentity, 'cluster' | 'node' | 'incarnation'> & {
  /** The release of raftmq that wrote the segment. */
  readonly version: string;
  /** When the node started, in milliseconds since the epoch. It identifies the process. */
  readonly startedAt: number;
  /**
   * When the segment was started, on two clocks: `wall` is milliseconds since the epoch, and `now`
   * is the monotonic clock that turns use.
   */
  readonly wall: number;
  readonly now: Millis;
  /** The number of turns that the process ran before this segment. */
  readonly turnsBefore: number;
  /**
   * The number of turns just before this segment that were skipped because the disk was too slow.
   */
  readonly skippedTurns: number;
};

const FILE_NAME_PATTERN = /^(\d{10})\.flight$/;

export function segmentName(id: number): string {
  return `${String(id).padStart(10, '0')}.flight`;
}

export function segmentId(name: string): number | null {
  const digits = FILE_NAME_PATTERN.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

export function encodeMagic(): Buffer {
  return Buffer.from(`${MAGIC_PREFIX}14`, 'latin1');
}

export function hasMagic(bytes: Buffer): boolean {
  return bytes.toString('latin1', 0, MAGIC_PREFIX.length) === MAGIC_PREFIX;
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

/**
 * Returns the block at `offset`, or null if it is incomplete or corrupt. The body is not copied.
 */
export function readBlock(bytes: Buffer, offset: number): RecordingBlock | null {
  if (offset + BLOCK_HEADER_BYTES > bytes.length) return null;
  const end = offset + BLOCK_HEADER_BYTES + bytes.readUInt32LE(offset);
  if (end > bytes.length) return null;
  if (bytes.readUInt32LE(offset + 4) !== checksum(bytes.subarray(offset + 8, end))) return null;
  const kind = String.fromCharCode(bytes[offset + 8] as number);
  return { kind, body: bytes.subarray(offset + BLOCK_HEADER_BYTES, end), end };
}

export function encodeStart(start: SegmentStart, startState: SavedState): Buffer {
  return pack({ ...start, state: is.encodeFields(STATE, startState) });
}

/** The cause of a failure to read a segment that is intact, but belongs to another release. */
export class OtherReleaseError extends Error {}

/**
 * @throws {OtherReleaseError} if another release wrote `body`.
 * @throws {TypeError} if `body` is not a valid start block.
 */
export function decodeStart(body: Buffer): {
  readonly start: SegmentStart;
  readonly startState: SavedState;
} {
  const map = unpackMap(body);
  if (typeof map === 'string') throw new TypeError(map);
  const { state, version: writer } = map;
  if (typeof writer === 'string' && writer !== version()) {
    throw new OtherReleaseError(
      `it was recorded by release ${quote(writer)}, and this is ${quote(version())}; replay it with that release`,
    );
  }
  if (!Array.isArray(state)) throw new TypeError('its start block has no state');
  const fields = Object.keys(START_FIELDS).map((key) => map[key]);
  return {
    start: is.decodeFields(is.struct<SegmentStart>(START_FIELDS), new is.FieldReader(fields)),
    startState: is.decodeFields(STATE, new is.FieldReader(state)),
  };
}

const TEXT = is.string(1 << 16);
const START_FIELDS = {
  cluster: TEXT,
  node: is.number,
  incarnation: is.number,
  version: TEXT,
  ...numbers('startedAt', 'wall', 'now', 'turnsBefore', 'skippedTurns'),
};

/**
 * Buffered turns are written once they reach this size, although the flush timer usually fires
 * first.
 */
export const BLOCK_BYTES = 1 << 16;

/**
 * A buffer that collects turns into a block. Bytes are copied in immediately, and the memory is
 * reused for every block. Holding on to the encoded turns instead would keep their pooled buffers
 * alive past young-generation garbage collections, which costs more than the copy.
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

  /** Returns the finished block and empties the buffer. The block is valid until the next `add`. */
  drain(): Buffer {
    const block = this.#bytes.subarray(0, this.#size);
    writeBlockHeader(block, 'T');
    this.clear();
    return block;
  }

  clear(): void {
    this.#size = BLOCK_HEADER_BYTES;
    // Free the memory that an unusually large turn needed.
    if (this.#bytes.length > 4 * BLOCK_BYTES) this.#bytes = Buffer.allocUnsafeSlow(2 * BLOCK_BYTES);
  }
}
