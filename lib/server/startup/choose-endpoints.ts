import { isWildcard, withoutBrackets } from '../../util/endpoint.ts';
import { type PortReservation, reservePorts, tryReservePorts } from '../../util/free-ports.ts';
import type { Endpoints } from '../context.ts';
import { toEndpoints } from './addresses.ts';

/** The endpoints stay reserved until `release`, which must wait until the node has bound them. */
export type ChosenEndpoints = Pick<PortReservation, 'release'> & { readonly endpoints: Endpoints };

/** Chooses free loopback ports for the only node of a cluster. */
export async function chooseEndpoints(): Promise<ChosenEndpoints> {
  const { ports, release } = await reservePorts(3);
  return { endpoints: toEndpoints(`127.0.0.1:${ports[0]}`), release };
}

/** Keeps the previous endpoints if the node can listen there, so that other programs still find it. */
export async function keepOrChooseEndpoints(
  endpoints: Endpoints,
  listenHost: string,
): Promise<ChosenEndpoints> {
  const ports = Object.values(endpoints).map((endpoint) => Number(new URL(endpoint).port));
  const host = listenHost || new URL(endpoints.peer).hostname;
  const kept = await tryReservePorts(ports, isWildcard(host) ? '0.0.0.0' : withoutBrackets(host));
  return kept ? { endpoints, release: kept.release } : await chooseEndpoints();
}
