import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { nextTick } from '../../util/real-timers.ts';

/** One end of a socket pair, as a stream or as an inherited descriptor. */
export type PipeEnd = Duplex | number;

/** The two socket pairs of a private link. Events have their own, so that they delay no reply. */
export type LinkEnds<End extends PipeEnd = PipeEnd> = {
  readonly requests: End;
  readonly events: End;
};

/** A frame starts with its length, and then twice its socket's number, plus 1 if it ends a message. */
const HEADER_BYTES = 8;
const BUFFER_BYTES = 64 << 10;
const EMPTY = Buffer.alloc(0);

/**
 * Carries the multipart messages of numbered sockets over one socket pair. It delivers nothing until
 * `read` is called.
 */
export class Pipe {
  /** Resolves once either end has closed. */
  readonly closed: Promise<void>;
  readonly #stream: Duplex;
  #onMessage: (socket: number, frames: Buffer[]) => void = () => {};
  readonly #header = Buffer.alloc(HEADER_BYTES);
  #headerBytes = 0;
  /** The frame of which only a part has arrived. */
  #frame: Buffer | null = null;
  #frameBytes = 0;
  #frames: Buffer[] = [];
  /** The messages that wait for the stream. One buffer holds them all, so its size is their cost. */
  #outbox = EMPTY;
  #outboxBytes = 0;

  constructor(end: PipeEnd) {
    // With `onread`, a read needs neither a stream's machinery nor a new buffer.
    const buffer = typeof end === 'number' ? Buffer.allocUnsafeSlow(BUFFER_BYTES) : EMPTY;
    const callback = (bytes: number): boolean => this.#parse(buffer, bytes);
    const stream =
      typeof end === 'number' ? new Socket({ fd: end, onread: { buffer, callback } }) : end;
    this.#stream = stream.pause().on('data', (chunk: Buffer) => this.#parse(chunk, chunk.length));
    // An error means that the other process has ended, which `closed` reports.
    this.closed = new Promise((resolve) => stream.on('error', () => {}).on('close', resolve));
  }

  get isOpen(): boolean {
    return this.#stream.writable;
  }

  /** The size of the messages that the kernel has not taken, because the other end reads late. */
  get unsentBytes(): number {
    return this.#outboxBytes + this.#stream.writableLength;
  }

  read(onMessage: (socket: number, frames: Buffer[]) => void): void {
    this.#onMessage = onMessage;
    this.#stream.resume();
  }

  /** Stops reading for a while. The messages that have been read are still delivered. */
  pauseUntil(resumed: Promise<void>): void {
    this.#stream.pause();
    void resumed.then(() => this.#stream.resume());
  }

  /** Sends a message at once. It is discarded if the pipe has closed. */
  send(socket: number, frames: readonly Uint8Array[]): void {
    this.#append(socket, frames);
    this.#flush();
  }

  /** Like `send`, but the messages of one tick share a system call. */
  sendSoon(socket: number, frames: readonly Uint8Array[]): void {
    if (this.#outboxBytes === 0) nextTick(this.#flush);
    this.#append(socket, frames);
  }

  /** Closes the pipe once its messages have left, or after `lingerMs`. */
  async close(lingerMs: number): Promise<void> {
    const destroy = (): void => void this.#stream.destroy();
    using _deadline = setTimeout(destroy, lingerMs);
    this.#stream.end(this.#outbox.subarray(0, this.#outboxBytes), destroy);
    await this.closed;
  }

  #append(socket: number, frames: readonly Uint8Array[]): void {
    let remaining = frames.length;
    for (const frame of frames) {
      const start = this.#outboxBytes;
      this.#outboxBytes += HEADER_BYTES + frame.length;
      if (this.#outboxBytes > this.#outbox.length) {
        const larger = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES, start + this.#outboxBytes));
        this.#outbox.copy(larger, 0, 0, start);
        this.#outbox = larger;
      }
      remaining -= 1;
      this.#outbox.writeUInt32LE(frame.length, start);
      this.#outbox.writeUInt32LE(2 * socket + (remaining === 0 ? 1 : 0), start + 4);
      this.#outbox.set(frame, start + HEADER_BYTES);
    }
  }

  readonly #flush = (): void => {
    const stream = this.#stream;
    if (!stream.writable) this.#outboxBytes = 0;
    if (this.#outboxBytes === 0 || stream.writableLength > 0) return;
    stream.write(this.#outbox.subarray(0, this.#outboxBytes));
    this.#outboxBytes = 0;
    // The buffer is used again only if the kernel has taken all of it.
    const isPending = stream.writableLength > 0;
    if (isPending || this.#outbox.length > BUFFER_BYTES) this.#outbox = EMPTY;
    if (isPending) stream.write(EMPTY, this.#flush);
  };

  /** Copies each frame into a buffer of its own, so that a pending request retains no others. */
  #parse(chunk: Buffer, chunkBytes: number): true {
    const header = this.#header;
    for (let at = 0; ;) {
      while (this.#headerBytes < HEADER_BYTES) {
        if (at === chunkBytes) return true;
        header[this.#headerBytes++] = chunk[at++] as number;
      }
      const frame = this.#frame ?? Buffer.allocUnsafe(header.readUInt32LE(0));
      const bytes = Math.min(frame.length - this.#frameBytes, chunkBytes - at);
      frame.set(new Uint8Array(chunk.buffer, chunk.byteOffset + at, bytes), this.#frameBytes);
      at += bytes;
      this.#frameBytes += bytes;
      this.#frame = this.#frameBytes < frame.length ? frame : null;
      if (this.#frame !== null) return true;
      this.#headerBytes = this.#frameBytes = 0;
      this.#onFrame(frame, header.readUInt32LE(4));
    }
  }

  #onFrame(frame: Buffer, tag: number): void {
    const frames = this.#frames;
    frames.push(frame);
    if (tag % 2 === 0) return;
    this.#frames = [];
    this.#onMessage(tag >>> 1, frames);
  }
}
