import { Observable } from 'rxjs';
import type { Clock } from '../../lib/server/common/clock.ts';

/** A burst from one socket ends once it reaches this many messages or this many bytes. */
const BURST_MESSAGES_MAX = 256;
const BURST_BYTES_MAX = 2 << 20;

/**
 * Emits a socket's messages, and completes when the socket closes. If `decode` is given, its
 * results are emitted instead, and nulls are skipped.
 *
 * After each burst, reading pauses for one event loop iteration so that a turn can run. This bounds
 * the size of a turn, and lets ZeroMQ and TCP apply backpressure to a fast sender.
 */
export function fromSocket<T, R = T>(
  socket: AsyncIterable<T>,
  clock: Clock,
  decode: (message: T) => R | null = (message) => message as unknown as R,
  bytesOf: (message: T) => number = () => 0,
  burstBytesMax = BURST_BYTES_MAX,
): Observable<R> {
  return new Observable((subscriber) => {
    const loop = async (): Promise<void> => {
      let burstMessages = 0;
      let bytes = 0;
      for await (const message of socket) {
        if (subscriber.closed) return;
        const value = decode(message);
        if (value !== null) subscriber.next(value);
        burstMessages += 1;
        bytes += bytesOf(message);
        if (burstMessages < BURST_MESSAGES_MAX && bytes < burstBytesMax) continue;
        burstMessages = 0;
        bytes = 0;
        await new Promise<void>((resume) => clock.defer(resume));
      }
      subscriber.complete();
    };
    loop().catch((reason: unknown) => subscriber.error(reason));
  });
}
