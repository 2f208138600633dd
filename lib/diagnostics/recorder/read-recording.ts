import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { unpackAt } from '../../protocol/msgpack/decode.ts';
import type { Turn } from '../../raft/input.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { countEntries, takeTurn } from './codecs.ts';
import {
  type Block,
  FORMAT,
  formatOf,
  MAGIC_BYTES,
  readBlock,
  segmentId,
  unpackStart,
} from './segment.ts';

export class RecordingFault extends Error {
  override readonly name = 'RecordingFault';
}

export type Segment = ReturnType<typeof readSegment>;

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
export function* readRecording(path: string): Generator<Segment> {
  for (const file of filesOf(path)) {
    const bytes = readIfThere(file);
    // made ahead, and not used yet
    if (bytes.length > 0) yield readSegment(bytes, file);
  }
}

/** Nothing if the node, which still records, has removed the file meanwhile. */
function readIfThere(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (reason) {
    const { code, message } = reason as NodeJS.ErrnoException;
    if (code === 'ENOENT') return Buffer.alloc(0);
    throw new RecordingFault(`${file} cannot be read: ${message}`);
  }
}

function filesOf(path: string): readonly string[] {
  if (!isDirectory(path)) return [path];
  for (const directory of [path, join(path, 'flight')]) {
    if (!isDirectory(directory)) continue;
    const names = readdirSync(directory).filter((name) => segmentId(name) !== null);
    if (names.length > 0) return names.sort().map((name) => join(directory, name));
  }
  throw new RecordingFault(`${path} holds no flight recording`);
}

/** What a crash leaves at the end is no fault. */
export function readSegment(bytes: Buffer, name: string) {
  try {
    const format = formatOf(bytes);
    const first = readBlock(bytes, MAGIC_BYTES);
    if (first?.kind !== 'S') throw new TypeError('its first state is not whole');
    const begun = unpackStart(first.body, format);
    const { turns, end } = turnsIn(bytes, first, format);
    // an older program may have decided otherwise than this one
    const isOlder = format < FORMAT;
    return { name, bytes: bytes.length, format, isOlder, ...begun, turns, end };
  } catch (reason) {
    const { message } = reason as Error;
    throw new RecordingFault(`${name} cannot be replayed: ${message}`, { cause: reason });
  }
}

function turnsIn(bytes: Buffer, start: Block, format: number) {
  const turns: RecordedTurn[] = [];
  let end: SegmentEnd = { kind: 'open' };
  let at = start.end;
  for (let block = readBlock(bytes, at); block; block = readBlock(bytes, at)) {
    if (block.kind === 'E') end = { kind: block.body[0] === FULL ? 'full' : 'closed' };
    else if (block.kind === 'T') takeTurns(block.body, format, turns);
    else throw new TypeError(`the block at offset ${at} has an unexpected kind`);
    at = block.end;
  }
  if (at < bytes.length) end = { kind: 'torn', bytes: bytes.length - at };
  return { turns, end };
}

const FULL = 'f'.charCodeAt(0);

/** Adds the turns of a block to `into`. A digest belongs to the turn before it. */
function takeTurns(body: Buffer, format: number, into: OpenTurn[]): void {
  for (let at = 0; at < body.length; ) {
    const unpacked = unpackAt(body, at);
    if (typeof unpacked === 'string')
      throw new TypeError(`turn ${into.length + 1} in it: ${unpacked}`);
    const { value, end } = unpacked;
    const last = into.at(-1);
    if (typeof value !== 'number') into.push(recordedTurn(value, format, end - at));
    else if (last?.digest === null) last.digest = value;
    else throw new TypeError(`the digest after turn ${into.length} belongs to no turn`);
    at = end;
  }
}

/** A turn whose digest may still follow. */
type OpenTurn = { readonly turn: Turn; digest: number | null };

/**
 * Validates a turn that takes `bytes` in the file. A few bytes can stand for millions of entries, so
 * such a turn is decoded again on each use. That keeps the memory of a segment proportional to its size.
 */
function recordedTurn(value: unknown, format: number, bytes: number): OpenTurn {
  const turn = takeTurn(value, format);
  const entries = turn.inputs.reduce((sum, input) => sum + countEntries(input), 0);
  if (entries <= bytes) return { turn, digest: null };
  return {
    get turn(): Turn {
      return takeTurn(value, format);
    },
    digest: null,
  };
}
