import { BlockList, isIP, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { describeValue } from '../../util/describe-value.ts';
import { isLoopback, withoutBrackets } from '../../util/endpoint.ts';
import { lookUpAddresses } from '../../util/hosts.ts';
import type { Logger } from '../../util/logger.ts';
import type { Endpoints } from '../context.ts';

const ADDRESS = /^(\[[^\]]+\]|[^\s:/]+):(\d{1,5})$/;
const WARN_AFTER_MS = 2000;

export function checkAddress(address: string, name: string): string | false {
  const port = Number(ADDRESS.exec(address)?.[2]);
  return (
    !(port >= 1 && port <= 65_533) &&
    `${name}: ${describeValue(address)} is not an address; use HOST:PORT, such as 10.0.0.1:7100`
  );
}

export function toEndpoints(address: string): Endpoints {
  const [, host, port] = ADDRESS.exec(address) ?? [];
  const endpoint = (offset: number): string => `tcp://${host}:${Number(port) + offset}`;
  return { peer: endpoint(0), client: endpoint(1), events: endpoint(2) };
}

/** A member, and whether its address belongs to this host. `label` describes it in messages. */
export type LocatedMember = {
  readonly id: number;
  readonly host: string;
  readonly label: string;
  readonly isResolved: boolean;
  readonly isLocal: boolean;
};

/** Resolves the address of each member once. */
export async function locateMembers(
  members: Readonly<Record<string, string>>,
  logger: Logger,
  lookUp: typeof lookUpAddresses = lookUpAddresses,
): Promise<readonly LocatedMember[]> {
  const isLocal = createLocalTest();
  const pending = new Set<string>();
  const warn = (): void => logger.warn('start.waiting', { why: 'dns', hosts: [...pending] });
  const timer = setTimeout(warn, WARN_AFTER_MS);
  const locate = async ([id, address]: [string, string]): Promise<LocatedMember> => {
    const host = withoutBrackets(ADDRESS.exec(address)?.[1] ?? '');
    pending.add(host);
    // The name of a replica that has not started may not resolve yet.
    const ips = isIP(host) ? [host] : await lookUp(host).catch(() => []);
    pending.delete(host);
    const isResolved = ips.length > 0;
    const label = `${id} at ${address}${isResolved ? '' : ', which does not resolve'}`;
    return { id: Number(id), host, label, isResolved, isLocal: ips.some(isLocal) };
  };
  return await Promise.all(Object.entries(members).map(locate)).finally(() => clearTimeout(timer));
}

/** A `BlockList` compares addresses by value, so the spelling of an IPv6 address does not matter. */
function createLocalTest(): (ip: string) => boolean {
  const familyOf = (ip: string): 'ipv4' | 'ipv6' => (isIPv6(ip) ? 'ipv6' : 'ipv4');
  const own = new BlockList();
  for (const { address } of Object.values(networkInterfaces()).flatMap((list) => list ?? [])) {
    own.addAddress(address, familyOf(address));
  }
  return (ip) => isLoopback(ip) || own.check(ip, familyOf(ip));
}
