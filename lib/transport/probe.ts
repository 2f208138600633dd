import { once } from 'node:events';
import { connect } from 'node:net';

const PROBE_TIMEOUT_MS = 2000;

/** Returns whether a TCP connection to `host` succeeds. It never keeps the process alive. */
export async function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).unref();
  return await once(socket, 'connect')
    .then(Boolean, () => false)
    .finally(() => socket.destroy());
}
