import { Dealer, Subscriber } from 'zeromq';
import { HANDSHAKE_TIMEOUT_MS } from '../../transport/dial.ts';
import { clearTimeout, setTimeout } from '../../util/real-timers.ts';
import { type DialTarget, dial } from './dial.ts';

/** The ports of a node to which a client connects. */
export type ClientPort = 'client' | 'events';

/**
 * Returns whether the endpoint completes a handshake as that kind of port. With CURVE, a node closes
 * the connection in the same way for a wrong socket type and for a wrong cluster key.
 */
export async function isPort(
  port: ClientPort,
  { endpoint, credentials }: Pick<DialTarget, 'endpoint' | 'credentials'>,
): Promise<boolean> {
  let finish = (_isAccepted: boolean): void => {};
  const outcome = new Promise<boolean>((resolve) => {
    finish = resolve;
  });
  const target = { endpoint, credentials, onAccepted: () => {}, onRejected: () => RETRY_MS };
  const callbacks = { onStateChange: finish, onConnectFailure: () => finish(false) };
  const dialed = dial<Dealer | Subscriber>(target, SOCKETS[port], {}, callbacks);
  const timer = setTimeout(() => finish(false), HANDSHAKE_TIMEOUT_MS);
  const isAccepted = await outcome;
  clearTimeout(timer);
  await dialed.close();
  return isAccepted;
}

const SOCKETS = { client: Dealer, events: Subscriber } as const;
/** The probe closes its socket long before this delay has passed. */
const RETRY_MS = 60_000;
