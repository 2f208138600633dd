import { exchangeGreetings, readMechanism } from '../../transport/greeting.ts';
import { describeDnsServer } from '../../util/hosts.ts';

/**
 * The reason that no node replies at an endpoint. `reason` contains `{at}` as a placeholder for the
 * endpoint. `isCertain` means that the problem will last until an operator fixes it.
 */
export type UnreachableReason = { readonly reason: string; readonly isCertain: boolean };

/** Probes a client endpoint over plain TCP to find out why no node replies there. */
export async function diagnoseEndpoint(endpoint: string): Promise<UnreachableReason> {
  const { received, errorCode } = await exchangeGreetings(
    endpoint,
    (bytes) => SOCKET_TYPE.test(bytes) || (readMechanism(bytes) ?? 'NULL') !== 'NULL',
  );
  const knownReason = CONNECT_ERRORS[errorCode];
  if (knownReason !== undefined) return { reason: knownReason, isCertain: true };
  if (errorCode === 'EAI_AGAIN')
    return { reason: `${describeDnsServer()} does not answer for {at}`, isCertain: false };
  if (errorCode !== '')
    return { reason: `cannot connect to {at} (${errorCode})`, isCertain: false };
  if (received.length > 0 && received[0] !== '\xff') {
    return { reason: 'the service at {at} is not a raftmq node', isCertain: true };
  }
  if (/PUB$/.test(SOCKET_TYPE.exec(received)?.[1] ?? '')) {
    return { reason: '{at} is an events port; use the client port instead', isCertain: true };
  }
  return { reason: '{at} accepts connections but does not reply', isCertain: false };
}

const CONNECT_ERRORS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing is listening at {at}',
  ENOTFOUND: 'cannot resolve the host of {at}',
};

/** Matches the socket type in a ZMTP READY command: the name, a four-byte length, and the value. */
const SOCKET_TYPE = /Socket-Type\0\0\0.([A-Z]+)/s;
