import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpackAt } from '../../protocol/msgpack/decode.ts';
import type { Turn } from '../../raft/input.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { countEntries, decodeTurn } from './codecs.ts';
import {
  decodeStart,
  hasMagic,
  MAGIC_BYTES,
  OtherReleaseError,
  type RecordingBlock,
  readBlock,
  segmentId,
} from './segment.ts';

export class RecordingError extends Error {
  override readonly name = 'RecordingFault';
}

export type RecordingSegment = ReturnType<typeof readSegment>;

/** A turn and its digest. `digest` is null if the turn did not finish. */
export type RecordedTurn = { readonly turn: Turn; digest: number | null };

/**
 * How a segment ends:
 * - `full`: the recording continues in the next file.
 * - `closed`: the node closed the recording.
 * - `open`: the process was killed, or is still writing.
 * - `torn`: the file ends with an incomplete block.
 */
export type SegmentEnd =
  { readonly kind: 'full' | 'closed' | 'open' } | { readonly kind: 'torn'; readonly bytes: number };

/**
 * Reads the segments of a recording, oldest first. It skips those of other releases, which a
 * directory still has after an upgrade.
 *
 * @param path a segment file, a directory of segment files, or a node's data directory.
 * @param onSkipped receives the reason for each skipped segment.
 */
export function* readRecording(
  path: string,
  onSkipped?: (reason: string) => void,
): Generator<RecordingSegment> {
  for (const file of listSegmentFiles(path)) {
    const bytes = readIfExists(file);
    // An empty file was created in advance and has not been used yet.
    if (bytes.length === 0) continue;
    try {
      yield readSegment(bytes, file);
    } catch (error) {
      const { cause, message } = error as Error;
      if (!(cause instanceof OtherReleaseError)) throw error;
      onSkipped?.(message);
    }
  }
}

/** Returns an empty buffer if a running node has removed the file in the meantime. */
function readIfExists(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return Buffer.alloc(0);
    throw new RecordingError(`cannot read ${file}: ${message}`);
  }
}

function listSegmentFiles(path: string): readonly string[] {
  if (!isDirectory(path)) return [path];
  for (const directory of [path, join(path, 'flight')]) {
    if (!isDirectory(directory)) continue;
    const names = readdirSync(directory).filter((name) => segmentId(name) !== null);
    if (names.length > 0) return names.sort().map((name) => join(directory, name));
  }
  throw new RecordingError(
    `${path} contains no flight recording; start the node with --record to create one`,
  );
}

/**
 * Decodes one segment file. A torn block at the end is not an error, because a crash can leave one.
 */
export function readSegment(bytes: Buffer, name: string) {
  try {
    if (!hasMagic(bytes)) throw new TypeError('it is not a flight recording');
    const first = readBlock(bytes, MAGIC_BYTES);
    if (first?.kind !== 'S') throw new TypeError('its start block is incomplete or corrupt');
    return { name, bytes: bytes.length, ...decodeStart(first.body), ...readTurns(bytes, first) };
  } catch (error) {
    const { message } = error as Error;
    throw new RecordingError(`cannot replay ${name}: ${message}`, { cause: error });
  }
}

function readTurns(bytes: Buffer, start: RecordingBlock) {
  const turns: RecordedTurn[] = [];
  let end: SegmentEnd = { kind: 'open' };
  let offset = start.end;
  for (let block = readBlock(bytes, offset); block; block = readBlock(bytes, offset)) {
    if (block.kind === 'E') end = { kind: block.body[0] === END_REASON_FULL ? 'full' : 'closed' };
    else if (block.kind === 'T') decodeTurns(block.body, turns);
    else throw new TypeError(`the block at offset ${offset} has an unexpected kind`);
    offset = block.end;
  }
  if (offset < bytes.length) end = { kind: 'torn', bytes: bytes.length - offset };
  return { turns, end };
}

const END_REASON_FULL = 'f'.charCodeAt(0);

/**
 * Appends the turns of a block to `turns`. A number in the block is the digest of the preceding
 * turn.
 */
function decodeTurns(body: Buffer, turns: RecordedTurn[]): void {
  for (let offset = 0; offset < body.length;) {
    const unpacked = unpackAt(body, offset);
    if (typeof unpacked === 'string')
      throw new TypeError(`turn ${turns.length + 1} is malformed: ${unpacked}`);
    const { value, end } = unpacked;
    const last = turns.at(-1);
    if (typeof value !== 'number') turns.push(toRecordedTurn(value, end - offset));
    else if (last?.digest === null) last.digest = value;
    else throw new TypeError(`the digest after turn ${turns.length} belongs to no turn`);
    offset = end;
  }
}

/**
 * Decodes and validates a turn that occupies `bytes` in the file. A few bytes can stand for
 * millions of entries, so a turn with more entries than bytes is not cached, but decoded again on
 * each use. That keeps a segment's memory use proportional to its file size.
 */
function toRecordedTurn(value: unknown, bytes: number): RecordedTurn {
  const turn = decodeTurn(value);
  const entryCount = turn.inputs.reduce((sum, input) => sum + countEntries(input), 0);
  if (entryCount <= bytes) return { turn, digest: null };
  return {
    get turn(): Turn {
      return decodeTurn(value);
    },
    digest: null,
  };
}
