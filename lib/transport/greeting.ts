import { connect, isIP } from 'node:net';
import { parseEndpoint } from '../util/endpoint.ts';
import { monotonicNow } from '../util/real-timers.ts';

const PROBE_TIMEOUT_MS = 1000;
/** The byte offsets of the security mechanism name in a ZMTP greeting. */
const MECHANISM_FIELD = { from: 12, to: 32 };
/**
 * A ZMTP 3.1 greeting (RFC 37): signature, version, the NULL mechanism, and padding to 64 bytes.
 */
const ZMTP_GREETING = Buffer.alloc(64);
ZMTP_GREETING.set([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 1]);
ZMTP_GREETING.write('NULL', MECHANISM_FIELD.from);

/** The security mechanism of a ZeroMQ socket, and the time that it took to find out. */
export type MechanismProbe = { readonly mechanism: string; readonly tookMs: number };

/**
 * Reads the security mechanism at an endpoint. Returns null if no greeting arrives, as happens
 * behind some proxies.
 */
export async function probeMechanism(endpoint: string): Promise<MechanismProbe | null> {
  const startMs = monotonicNow();
  const { received } = await exchangeGreetings(endpoint, (bytes) => readMechanism(bytes) !== null);
  const mechanism = readMechanism(received);
  return mechanism === null ? null : { mechanism, tookMs: monotonicNow() - startMs };
}

/**
 * Returns whether the node at an endpoint requires a key, and lets it log that this client has none.
 * ZeroMQ often closes such a connection before the node has learned that.
 */
export async function requiresKey(endpoint: string): Promise<boolean> {
  const isOpen = (bytes: string): boolean => readMechanism(bytes) === 'NULL';
  const { received } = await exchangeGreetings(endpoint, isOpen, 'CURVE');
  return readMechanism(received) === 'CURVE';
}

/** Returns null if the greeting has not arrived that far. */
export function readMechanism(received: string): string | null {
  const { from, to } = MECHANISM_FIELD;
  return received.length < to ? null : received.slice(from, to).replace(/\0.*/s, '');
}

/**
 * Greets the peer and reads until `isComplete` returns true, the peer disconnects or the probe times
 * out. The greeting names its mechanism only after the peer has named `answered`, because a node
 * with keys would otherwise log the probe as a client without a key.
 * @returns The received bytes as a Latin-1 string, and the error code if the connection failed.
 */
export async function exchangeGreetings(
  endpoint: string,
  isComplete: (received: string) => boolean,
  answered = 'NULL',
) {
  const parsed = parseEndpoint(endpoint);
  if (typeof parsed === 'string') return { received: '', errorCode: '' };
  const { host, port } = parsed;
  const socket = connect({ host, port, autoSelectFamily: true });
  let timeoutCode = isIP(host) ? 'ETIMEDOUT' : 'EAI_AGAIN';
  socket.on('lookup', () => (timeoutCode = 'ETIMEDOUT'));
  socket.setEncoding('latin1').setTimeout(PROBE_TIMEOUT_MS, () => {
    const syscall = socket.connecting ? 'connect' : 'read';
    socket.destroy(Object.assign(new Error('timed out'), { syscall, code: timeoutCode }));
  });
  socket.write(ZMTP_GREETING.subarray(0, MECHANISM_FIELD.from));
  let received = '';
  try {
    for await (const chunk of socket) {
      const hadMechanism = readMechanism(received) !== null;
      received += chunk;
      if (isComplete(received)) break;
      if (!hadMechanism && readMechanism(received) === answered) {
        socket.write(ZMTP_GREETING.subarray(MECHANISM_FIELD.from));
      }
    }
    return { received, errorCode: '' };
  } catch (reason) {
    // A name with several addresses fails with one error for each of them.
    const errors: NodeJS.ErrnoException[] =
      reason instanceof AggregateError ? reason.errors : [reason];
    const { syscall = 'read', code = '' } =
      errors.find((it) => it.code === 'ECONNREFUSED') ?? errors[0] ?? {};
    return { received, errorCode: syscall === 'read' ? '' : code };
  }
}
