import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpackAt } from '../../protocol/msgpack/decode.ts';
import type { Turn } from '../../raft/input.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { countEntries, decodeTurn } from './codecs.ts';
import {
  decodeStart,
  FORMAT,
  MAGIC_BYTES,
  type RecordingBlock,
  readBlock,
  readFormat,
  segmentId,
} from './segment.ts';

export class RecordingError extends Error {
  override readonly name = 'RecordingFault';
}

export type RecordingSegment = ReturnType<typeof readSegment>;

/** `digest` is null of a turn that did not come to its end. */
export type RecordedTurn = { readonly turn: Turn; readonly digest: number | null };

/**
 * `full`: goes on in the next file. `closed`: the node closed its recording. `open`: the process
 * that wrote it ended at once, or still writes. `torn`: bytes that are no whole block are at the end.
 */
export type SegmentEnd =
  | { readonly kind: 'full' | 'closed' | 'open' }
  | { readonly kind: 'torn'; readonly bytes: number };

/** @param path a file of a recording, a directory of them, or the directory of a node's data. */
export function* readRecording(path: string): Generator<RecordingSegment> {
  for (const file of listSegmentFiles(path)) {
    const bytes = readIfExists(file);
    // made ahead, and not used yet
    if (bytes.length > 0) yield readSegment(bytes, file);
  }
}

/** Nothing if the node, which still records, has removed the file meanwhile. */
function readIfExists(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return Buffer.alloc(0);
    throw new RecordingError(`${file} cannot be read: ${message}`);
  }
}

function listSegmentFiles(path: string): readonly string[] {
  if (!isDirectory(path)) return [path];
  for (const directory of [path, join(path, 'flight')]) {
    if (!isDirectory(directory)) continue;
    const names = readdirSync(directory).filter((name) => segmentId(name) !== null);
    if (names.length > 0) return names.sort().map((name) => join(directory, name));
  }
  throw new RecordingError(`${path} holds no flight recording`);
}

/** What a crash leaves at the end is no fault. */
export function readSegment(bytes: Buffer, name: string) {
  try {
    const format = readFormat(bytes);
    const first = readBlock(bytes, MAGIC_BYTES);
    if (first?.kind !== 'S') throw new TypeError('its first state is not whole');
    const decoded = decodeStart(first.body, format);
    const { turns, end } = readTurns(bytes, first, format);
    // an older program may have decided otherwise than this one
    const isOlder = format < FORMAT;
    return { name, bytes: bytes.length, format, isOlder, ...decoded, turns, end };
  } catch (error) {
    const { message } = error as Error;
    throw new RecordingError(`${name} cannot be replayed: ${message}`, { cause: error });
  }
}

function readTurns(bytes: Buffer, start: RecordingBlock, format: number) {
  const turns: RecordedTurn[] = [];
  let end: SegmentEnd = { kind: 'open' };
  let offset = start.end;
  for (let block = readBlock(bytes, offset); block; block = readBlock(bytes, offset)) {
    if (block.kind === 'E') end = { kind: block.body[0] === FULL ? 'full' : 'closed' };
    else if (block.kind === 'T') decodeTurns(block.body, format, turns);
    else throw new TypeError(`the block at offset ${offset} has an unexpected kind`);
    offset = block.end;
  }
  if (offset < bytes.length) end = { kind: 'torn', bytes: bytes.length - offset };
  return { turns, end };
}

const FULL = 'f'.charCodeAt(0);

/** Adds the turns of a block to `into`. A digest belongs to the turn before it. */
function decodeTurns(body: Buffer, format: number, into: OpenTurn[]): void {
  for (let offset = 0; offset < body.length; ) {
    const unpacked = unpackAt(body, offset);
    if (typeof unpacked === 'string')
      throw new TypeError(`turn ${into.length + 1} in it: ${unpacked}`);
    const { value, end } = unpacked;
    const last = into.at(-1);
    if (typeof value !== 'number') into.push(toRecordedTurn(value, format, end - offset));
    else if (last?.digest === null) last.digest = value;
    else throw new TypeError(`the digest after turn ${into.length} belongs to no turn`);
    offset = end;
  }
}

/** A turn whose digest may still follow. */
type OpenTurn = { readonly turn: Turn; digest: number | null };

/**
 * Validates a turn that takes `bytes` in the file. A few bytes can stand for millions of entries, so
 * such a turn is decoded again on each use. That keeps the memory of a segment proportional to its size.
 */
function toRecordedTurn(value: unknown, format: number, bytes: number): OpenTurn {
  const turn = decodeTurn(value, format);
  const entries = turn.inputs.reduce((sum, input) => sum + countEntries(input), 0);
  if (entries <= bytes) return { turn, digest: null };
  return {
    get turn(): Turn {
      return decodeTurn(value, format);
    },
    digest: null,
  };
}
