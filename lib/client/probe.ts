import { connect, isIP } from 'node:net';
import { parseEndpoint } from '../util/endpoint.ts';

const PATIENCE_MS = 1000;
const MECHANISM = { from: 12, to: 32 };
/** Signature, version 3.1, the mechanism NULL and zeros up to 64 bytes (ZMTP 3.1, RFC 37). */
const HELLO = Buffer.alloc(64);
HELLO.set([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 1]);
HELLO.write('NULL', MECHANISM.from);

/** How one may come in where a ZeroMQ socket listens, and how long it took to say so. */
export type Greeting = { readonly mechanism: string; readonly tookMs: number };

/** @returns null if nobody answers, as behind some proxies. */
export async function greetingAt(endpoint: string): Promise<Greeting | null> {
  const { from, to } = MECHANISM;
  const beganMs = performance.now();
  // no more than it takes to be told the mechanism
  const { said } = await talk(endpoint, HELLO.subarray(0, from), ({ length }) => length >= to);
  const mechanism = said.slice(from, to).replace(/\0.*/s, '');
  return said.length < to ? null : { mechanism, tookMs: performance.now() - beganMs };
}

/** Why no node answers, with `{at}` for its endpoint, and whether that stays so until somebody sees to it. */
export type Absence = { readonly reason: string; readonly isCertain: boolean };

/** Looks who is at an endpoint for clients where no node answers. */
export async function absenceAt(endpoint: string): Promise<Absence> {
  const { said, code } = await talk(endpoint, HELLO, (heard) => SOCKET_TYPE.test(heard));
  const refused = REFUSED[code];
  if (refused !== undefined) return { reason: refused, isCertain: true };
  if (code !== '')
    return { reason: `no connection can be made to {at} (${code})`, isCertain: false };
  if (said.length > 0 && said[0] !== '\xff') {
    return { reason: 'something else than a node listens at {at}', isCertain: true };
  }
  if (/PUB$/.test(SOCKET_TYPE.exec(said)?.[1] ?? '')) {
    return { reason: '{at} is for events, and clients have another port', isCertain: true };
  }
  return { reason: 'whoever listens at {at} does not answer', isCertain: false };
}

const REFUSED: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing listens at {at}',
  ENOTFOUND: 'nobody knows the host of {at}',
};

/** In the metadata of a READY: the name, four bytes of length, the value. */
const SOCKET_TYPE = /Socket-Type\0\0\0.([A-Z]+)/s;

/**
 * Says `hello` and listens, until it `isEnough`, the other one hangs up or time is up.
 * @returns what was said, a character for each byte, and the code of why no connection could be made.
 */
async function talk(endpoint: string, hello: Uint8Array, isEnough: (said: string) => boolean) {
  const parsed = parseEndpoint(endpoint);
  if (typeof parsed === 'string') return { said: '', code: '' };
  const { host, port } = parsed;
  // ZeroMQ looks up names as IPv4
  const socket = connect({ host, port, family: isIP(host) || 4 });
  socket.setEncoding('latin1').setTimeout(PATIENCE_MS, () => socket.destroy());
  socket.write(hello);
  let said = '';
  try {
    for await (const heard of socket) {
      said += heard;
      if (isEnough(said)) break;
    }
    return { said, code: '' };
  } catch (reason) {
    const { syscall = 'read', code = '' } = reason as NodeJS.ErrnoException;
    return { said, code: syscall === 'read' ? '' : code };
  }
}
