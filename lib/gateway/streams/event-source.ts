/** The parts of HTTP on which a standard `EventSource` depends. */
import type { IncomingMessage } from 'node:http';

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
