/** Accounts for the events that callers have yet to read. All streams share one copy of an event. */
import { unicodeEscape } from '../../util/characters.ts';

const BLOCK_BYTES_MAX = 64 << 10;
/** Roughly the memory that a block needs in addition to its bytes. */
const BLOCK_OVERHEAD_BYTES = 256;
/** Roughly the memory that a stream needs to refer to a block. */
const REFERENCE_BYTES = 16;
const WRITE_BYTES_MAX = 512 << 10;
/** This gives a stream 32 MiB, like a subscription of the client library. */
const READER_SHARE = 1 / 4;
/** Python's line readers also split at these. In an event, they occur only inside JSON strings. */
const UNICODE_LINE_BREAKS = /[\u0085\u2028\u2029]/g;

/** A part of the text of one or more events. `cost` is its size in memory. */
export type Block = { readonly bytes: Buffer; readonly cost: number; references: number };

/** `disconnect` must release the reader's blocks and remove the reader. */
type Reader = { disconnect(): void };

export function encodeBlocks(text: string): readonly Block[] {
  const whole = Buffer.from(text.replace(UNICODE_LINE_BREAKS, unicodeEscape));
  const blocks: Block[] = [];
  for (let start = 0; start < whole.length; start += BLOCK_BYTES_MAX) {
    // A view would retain the whole text, or the buffer pool of Node.js.
    const bytes = Buffer.allocUnsafeSlow(Math.min(BLOCK_BYTES_MAX, whole.length - start));
    whole.copy(bytes, 0, start);
    blocks.push({ bytes, cost: bytes.length + BLOCK_OVERHEAD_BYTES, references: 0 });
  }
  return blocks;
}

/**
 * Limits the unread events of all streams. At the limit, it disconnects the readers that have been
 * stalled for the longest time. Refusing new events instead would harm the readers that are prompt.
 */
export class Backlog {
  readonly #bytesMax: number;
  readonly #readers = new Set<Reader>();
  /** The readers whose connections are full, in the order in which they last made progress. */
  readonly #blocked = new Set<Reader>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** How far one reader may fall behind. */
  get readerBytesMax(): number {
    return this.#bytesMax * READER_SHARE;
  }

  /** How much a reader passes to its connection at once. TLS makes a copy of it for each reader. */
  get writeBytes(): number {
    return Math.min(WRITE_BYTES_MAX, this.#bytesMax / this.#readers.size);
  }

  add(reader: Reader): void {
    this.#readers.add(reader);
  }

  remove(reader: Reader): void {
    this.#readers.delete(reader);
    this.#blocked.delete(reader);
  }

  setBlocked(reader: Reader, isBlocked: boolean): void {
    if (isBlocked) this.#blocked.add(reader);
    else this.#blocked.delete(reader);
  }

  retain(block: Block): void {
    this.#bytes += REFERENCE_BYTES + (block.references === 0 ? block.cost : 0);
    block.references += 1;
  }

  release(block: Block): void {
    block.references -= 1;
    this.#bytes -= REFERENCE_BYTES + (block.references === 0 ? block.cost : 0);
  }

  enforceLimit(): void {
    for (const reader of this.#blocked) {
      if (this.#bytes <= this.#bytesMax) return;
      reader.disconnect();
    }
  }
}
