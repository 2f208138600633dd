import { connect, isIP } from 'node:net';
import { parseEndpoint } from '../util/endpoint.ts';

const PROBE_TIMEOUT_MS = 1000;
const MECHANISM = { from: 12, to: 32 };
/** Signature, version 3.1, the mechanism NULL and zeros up to 64 bytes (ZMTP 3.1, RFC 37). */
const ZMTP_GREETING = Buffer.alloc(64);
ZMTP_GREETING.set([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 1]);
ZMTP_GREETING.write('NULL', MECHANISM.from);

/** How one may come in where a ZeroMQ socket listens, and how long it took to say so. */
export type MechanismProbe = { readonly mechanism: string; readonly tookMs: number };

/** @returns null if nobody answers, as behind some proxies. */
export async function probeMechanism(endpoint: string): Promise<MechanismProbe | null> {
  const { from, to } = MECHANISM;
  const startMs = performance.now();
  // no more than it takes to be told the mechanism
  const { said: received } = await exchange(
    endpoint,
    ZMTP_GREETING.subarray(0, from),
    ({ length }) => length >= to,
  );
  const mechanism = received.slice(from, to).replace(/\0.*/s, '');
  return received.length < to ? null : { mechanism, tookMs: performance.now() - startMs };
}

/** Why no node answers, with `{at}` for its endpoint, and whether that stays so until somebody sees to it. */
export type UnreachableReason = { readonly reason: string; readonly isCertain: boolean };

/** Looks who is at an endpoint for clients where no node answers. */
export async function diagnoseEndpoint(endpoint: string): Promise<UnreachableReason> {
  const { said: received, code } = await exchange(endpoint, ZMTP_GREETING, (chunk) =>
    SOCKET_TYPE.test(chunk),
  );
  const knownReason = CONNECT_ERRORS[code];
  if (knownReason !== undefined) return { reason: knownReason, isCertain: true };
  if (code !== '')
    return { reason: `no connection can be made to {at} (${code})`, isCertain: false };
  if (received.length > 0 && received[0] !== '\xff') {
    return { reason: 'something else than a node listens at {at}', isCertain: true };
  }
  if (/PUB$/.test(SOCKET_TYPE.exec(received)?.[1] ?? '')) {
    return { reason: '{at} is for events, and clients have another port', isCertain: true };
  }
  return { reason: 'whoever listens at {at} does not answer', isCertain: false };
}

const CONNECT_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing listens at {at}',
  ENOTFOUND: 'nobody knows the host of {at}',
};

/** In the metadata of a READY: the name, four bytes of length, the value. */
const SOCKET_TYPE = /Socket-Type\0\0\0.([A-Z]+)/s;

/**
 * Says `hello` and listens, until it `isEnough`, the other one hangs up or time is up.
 * @returns what was said, a character for each byte, and the code of why no connection could be made.
 */
async function exchange(
  endpoint: string,
  greeting: Uint8Array,
  isComplete: (received: string) => boolean,
) {
  const parsed = parseEndpoint(endpoint);
  if (typeof parsed === 'string') return { said: '', code: '' };
  const { host, port } = parsed;
  // ZeroMQ looks up names as IPv4
  const socket = connect({ host, port, family: isIP(host) || 4 });
  socket.setEncoding('latin1').setTimeout(PROBE_TIMEOUT_MS, () => socket.destroy());
  socket.write(greeting);
  let received = '';
  try {
    for await (const chunk of socket) {
      received += chunk;
      if (isComplete(received)) break;
    }
    return { said: received, code: '' };
  } catch (reason) {
    const { syscall = 'read', code = '' } = reason as NodeJS.ErrnoException;
    return { said: received, code: syscall === 'read' ? '' : code };
  }
}
