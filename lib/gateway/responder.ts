import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Http2ServerRequest } from 'node:http2';
import type { Socket } from 'node:net';
import { clearTimeout, setTimeout } from '../util/real-timers.ts';
import type { HttpError } from './errors.ts';
import { TRANSFER_MS_MAX } from './limits.ts';

/** How long a connection stays open after an early refusal, or after the last event of a stream. */
const LINGER_MS = 2000;
const FORWARDED_LENGTH_MAX = 256;
const RETRY_AFTER_SECONDS = 1;

/** Node.js does not report a closed connection to the responses of pipelined requests. */
const closeListeners = new WeakMap<Socket, Set<() => void>>();

function createCloseListeners(socket: Socket): Set<() => void> {
  const listeners = new Set<() => void>();
  socket.once('close', () => {
    for (const listener of listeners) listener();
  });
  return listeners;
}

/** Writes one HTTP response, and closes the connection of a caller that does not read it. */
export class Responder {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Resolves once the operating system has the whole response, or after a hang-up. */
  readonly ended: Promise<void>;
  readonly #socket: Socket;
  #hasEnded = false;
  #isAnswered = false;
  #deadline: NodeJS.Timeout | undefined;

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.request = request;
    this.response = response;
    this.#socket = request.socket;
    this.ended = new Promise((resolve) => {
      const listeners = closeListeners.getOrInsertComputed(this.#socket, createCloseListeners);
      const onEnd = (): void => {
        this.#hasEnded = true;
        clearTimeout(this.#deadline);
        listeners.delete(onEnd);
        resolve();
      };
      listeners.add(onEnd);
      response.on('finish', onEnd);
      if (this.#socket.destroyed) onEnd();
    });
  }

  get isOpen(): boolean {
    return !this.#hasEnded && !this.#isAnswered && !this.response.writableEnded;
  }

  /** Returns log fields. Each proxy appends to its header, and the caller can forge what comes before. */
  describeOrigin(): Readonly<Record<'address' | 'forwardedFor', string | undefined>> {
    const { headers } = this.request;
    const forwarded = headers['x-forwarded-for'] ?? headers['x-real-ip'] ?? headers.forwarded;
    return {
      address: this.#socket.remoteAddress,
      forwardedFor: forwarded?.toString().slice(-FORWARDED_LENGTH_MAX),
    };
  }

  /** Closes the connection unless the response ends within `ms`. Null cancels the deadline. */
  setDeadline(ms: number | null): void {
    clearTimeout(this.#deadline);
    if (ms !== null && !this.#hasEnded)
      this.#deadline = setTimeout(() => this.#socket.destroy(), ms);
  }

  send(status: number, json: string, headers?: OutgoingHttpHeaders): void {
    if (!this.isOpen) return;
    this.#isAnswered = true;
    const { request, response } = this;
    const body = `${json}\n`;
    const bytes = Buffer.byteLength(body);
    const isEarly = !request.complete && hasBody(request);
    if (isEarly) response.shouldKeepAlive = false;
    response.writeHead(status, {
      'Content-Type': 'application/json',
      'Content-Length': bytes,
      'X-Content-Type-Options': 'nosniff',
      ...headers,
    });
    if (!isEarly) {
      const mayNeedDrain = 2 * bytes > response.writableHighWaterMark;
      if (mayNeedDrain && 'encrypted' in this.#socket) this.#endAfterDrain(json);
      else response.end(body);
      // The operating system usually takes a reply at once, and then it needs no timer.
      if (!response.writableFinished) this.setDeadline(TRANSFER_MS_MAX);
      return;
    }
    this.setDeadline(LINGER_MS);
    // Closing a socket with unread input resets it, and the caller would not see the refusal.
    response.write(body);
    request.once('end', () => response.end()).resume();
  }

  /**
   * Holds back the last byte of a reply until the rest has drained. Over TLS, Node.js resets the
   * connection if the caller's next large request arrives before it has noticed that.
   */
  #endAfterDrain(json: string): void {
    const { response } = this;
    if (response.write(json)) response.end('\n');
    else response.once('drain', () => response.end('\n'));
  }

  /**
   * Sends the error as the response, or as the last event if a stream has begun. An EventSource also
   * gets a temporary error as an event, so that it reconnects.
   */
  sendError({ status, reply }: HttpError): void {
    const json = JSON.stringify(reply);
    if (this.response.headersSent) this.#endStream(json);
    else if ((status === 503 || status === 504) && isEventSource(this.request)) {
      // An event has no Retry-After, so the delay paces a caller that reconnects at once.
      setTimeout(() => this.#endStream(json), RETRY_AFTER_SECONDS * 1000);
    } else {
      this.send(status, json, {
        ...(status === 401 && { 'WWW-Authenticate': 'Bearer' }),
        ...((status === 429 || status === 503) && { 'Retry-After': RETRY_AFTER_SECONDS }),
      });
    }
  }

  #endStream(errorJson: string): void {
    const { response } = this;
    if (!this.isOpen) return;
    response.shouldKeepAlive = false;
    if (!response.headersSent) response.writeHead(200, STREAM_HEADERS);
    this.setDeadline(LINGER_MS);
    response.end(`event: error\ndata: ${errorJson}\n\n`);
  }
}

export function hasBody(request: IncomingMessage | Http2ServerRequest): boolean {
  // HTTP/2 needs no header to announce a body.
  if (request.httpVersionMajor === 2)
    return !(request as Http2ServerRequest).stream.endAfterHeaders;
  const { headers } = request;
  return Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
}

/** The headers on which a standard `EventSource` depends. */
export const STREAM_HEADERS = {
  'Content-Type': 'text/event-stream; charset=utf-8',
  'X-Content-Type-Options': 'nosniff',
  // These keep compression middleware and nginx from holding events back.
  'Cache-Control': 'no-store, no-transform',
  'X-Accel-Buffering': 'no',
};

const STREAM_PATH = /\/v1\/(?:watch(?:\?|$)|channels\/)/;

/**
 * Returns whether a request may come from an `EventSource`, which never reconnects after a status
 * other than 200. The standard makes `Accept` optional, but requires `Last-Event-ID` on a reconnection.
 */
export function isEventSource({ method, url = '', headers }: IncomingMessage): boolean {
  if (method !== 'GET' || !STREAM_PATH.test(url)) return false;
  return Boolean(headers['last-event-id']) || /text\/event-stream/i.test(headers.accept ?? '');
}
