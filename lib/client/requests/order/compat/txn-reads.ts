import { pack } from '../../../../protocol/msgpack/encode.ts';
import type { Result } from '../../../common/request.ts';
import type { CallPosition } from '../../pending-request.ts';
import type { CallLine } from '../line.ts';

/** The values in flight may take half of the session's cache. The replies to writes need the rest. */
const BYTES_MAX = 128 * 1024;

/**
 * The logged reads of cluster version 9, each of which is a `txn` with one `get`. The session caches its
 * value, and would evict the replies to writes for it, so a key is read this way only while its value is
 * known to fit. Otherwise the next write waits for an ordinary get.
 */
export class TxnReads {
  /** The size of the value that the last get of a line has returned, or a later write has stored. */
  readonly #valueBytes = new WeakMap<CallLine, number>();
  readonly #reservedBytes = new Map<CallPosition, number>();
  #totalBytes = 0;

  /** Reserves space for the logged read of a position between two writes, or returns false. */
  reserve(position: CallPosition): boolean {
    const bytes = this.#estimate(position);
    // A step of a `txn` cannot report a TTL.
    const needsTtl = position.gets?.list().some(([, { withTtl }]) => withTtl);
    if (needsTtl || this.#totalBytes + bytes > BYTES_MAX) return false;
    this.#valueBytes.set(position.line as CallLine, bytes);
    this.#reservedBytes.set(position, bytes);
    this.#totalBytes += bytes;
    return true;
  }

  /** Releases the space of a logged read that has settled. */
  release(position: CallPosition): void {
    this.#totalBytes -= this.#reservedBytes.get(position) ?? 0;
    this.#reservedBytes.delete(position);
  }

  /** Learns the size of a value from the result of a get. */
  onResult({ line }: CallPosition, result: Result): void {
    if (line !== null) this.#valueBytes.set(line, pack(result).length);
  }

  #estimate({ line, earlier }: CallPosition): number {
    const write = earlier[0]?.write;
    const known = this.#valueBytes.get(line as CallLine);
    const setsValue = write?.spec.op === 'put' || write?.spec.op === 'increment';
    return Math.max(write?.bytes ?? 0, known ?? (setsValue ? 0 : Number.POSITIVE_INFINITY));
  }
}
