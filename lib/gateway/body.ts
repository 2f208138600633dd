import type { IncomingMessage } from 'node:http';
import { quote } from '../protocol/quote.ts';
import { clearTimeout, setImmediate, setTimeout } from '../util/real-timers.ts';
import { type Call, createBufferError } from './call.ts';
import { type HttpError, HUNG_UP, rejection } from './errors.ts';
import { BODY_BYTES_MAX, TRANSFER_MS_MAX } from './limits.ts';
import { hasBody } from './responder.ts';

const EMPTY: Buffer = Buffer.alloc(0);

let nextTurn: Promise<void> | null = null;

/** Resolves once the event loop has read from every connection that has input. */
function awaitNextTurn(): Promise<void> {
  nextTurn ??= new Promise((resolve) =>
    setImmediate(() => {
      nextTurn = null;
      resolve();
    }),
  );
  return nextTurn;
}

/** @throws {HttpError} if the body is too large or too slow, or if the call is interrupted. */
export async function readBody(call: Call): Promise<Buffer> {
  const { request } = call.responder;
  if (!hasBody(request)) return EMPTY;
  checkUnread(request);
  checkHeaders(request);
  // A listener of the application would consume the body during the wait below.
  request.pause();
  // A small body arrives with its headers, and then needs neither listeners nor a timer. Handling the
  // requests of one turn together is also faster than alternating with the reads of the sockets.
  await awaitNextTurn();
  call.throwIfInterrupted();
  checkUnread(request);
  const length = request.readableLength;
  if (!request.complete || length !== Number(request.headers['content-length']))
    return await streamBody(call);
  if (!call.tryHold(length)) throw createBufferError('rejected');
  // Without a size, `read` returns only the first of the buffered chunks.
  return request.read(length) ?? (await streamBody(call));
}

function streamBody(call: Call): Promise<Buffer> {
  const { request } = call.responder;
  return new Promise((resolve, reject) => {
    let [buffer, length] = [EMPTY, 0];
    const finish = (error?: Error): void => {
      clearTimeout(timer);
      call.onInterrupt = null;
      request.off('data', onData).off('end', finish);
      if (error) reject(error);
      // HTTP/2 also emits `end` for a cancelled upload, whose first part may be valid JSON.
      else if (request.aborted) reject(HUNG_UP);
      else resolve(buffer.subarray(0, length));
    };
    // One growing buffer, because a list of one-byte chunks would take a hundred times their size.
    const onData = (chunk: Buffer): void => {
      const end = length + chunk.length;
      if (end > BODY_BYTES_MAX) return finish(createSizeError(`at least ${end}`));
      if (end > buffer.length) {
        const size = Math.min(Math.max(end, 2 * buffer.length), BODY_BYTES_MAX);
        if (!call.tryHold(size - buffer.length)) return finish(createBufferError('rejected'));
        buffer = length === 0 ? chunk : Buffer.concat([buffer], size);
      }
      if (length > 0) chunk.copy(buffer, length);
      length = end;
    };
    const timer = setTimeout(() => {
      const message = `only ${length} bytes of the body arrived within ${TRANSFER_MS_MAX} ms; check Content-Length, and retry`;
      finish(rejection('TIMEOUT', message, 408));
    }, TRANSFER_MS_MAX);
    call.onInterrupt = finish;
    request.on('data', onData).on('end', finish).resume();
  });
}

function checkUnread({ readableEnded, readableDidRead }: IncomingMessage): void {
  if (!readableEnded && !readableDidRead) return;
  // The parser's result is not used, because it has rounded large integers.
  const message =
    'the server has already read the body; mount the gateway before body parsers such as ' +
    'express.json(), or in an onRequest hook of Fastify';
  throw rejection('INTERNAL_ERROR', message);
}

function checkHeaders({ headers }: IncomingMessage): void {
  const { 'content-length': length, 'content-encoding': encoding = 'identity' } = headers;
  if (Number(length) > BODY_BYTES_MAX) throw createSizeError(`${length}`);
  if (encoding === 'identity') return;
  const message = `the body has the encoding ${quote(encoding)}; send it uncompressed`;
  throw rejection('BAD_REQUEST', message, 415);
}

function createSizeError(size: string): HttpError {
  const message = `the body has ${size} bytes, but the limit is ${BODY_BYTES_MAX}; split the request`;
  return rejection('TOO_LARGE', message);
}
