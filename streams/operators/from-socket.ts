import { Observable } from 'rxjs';
import type { Clock } from '../../lib/server/context.ts';

/** Most messages of one socket in one trip round the event loop, and most bytes if there are more than one. */
const BURST_MAX = 256;
const BURST_BYTES_MAX = 2 << 20;

/**
 * A socket as a stream of its messages, or of what `read` makes of them; those it makes nothing of are left
 * out. Ends when the socket is closed.
 *
 * After a burst the next message waits until the loop has made a trip, and with it a turn: what one
 * turn must hold is bounded, and whoever sends faster is slowed down by ZeroMQ and TCP.
 */
export function fromSocket<T, R = T>(
  socket: AsyncIterable<T>,
  clock: Clock,
  decode: (message: T) => R | null = (message) => message as unknown as R,
  bytesOf: (message: T) => number = () => 0,
): Observable<R> {
  return new Observable((subscriber) => {
    const loop = async (): Promise<void> => {
      let burst = 0;
      let bytes = 0;
      for await (const message of socket) {
        if (subscriber.closed) return;
        const value = decode(message);
        if (value !== null) {
          subscriber.next(value);
          // asking for the next one takes several system calls: what this one has set off goes first
          await null;
        }
        burst += 1;
        bytes += bytesOf(message);
        if (burst < BURST_MAX && bytes < BURST_BYTES_MAX) continue;
        burst = 0;
        bytes = 0;
        await new Promise<void>((resume) => clock.defer(resume));
      }
      subscriber.complete();
    };
    loop().catch((reason: unknown) => subscriber.error(reason));
  });
}

/** The length of a message that consists of `frames`. */
export function totalBytes(frames: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { length } of frames) bytes += length;
  return bytes;
}
