import { getServers, lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { isAddress, replaceHost } from './endpoint.ts';
import { setTimeout } from './real-timers.ts';
import { retryOnEintr } from './retry-eintr.ts';

/** The minimum time between two lookups of the same name. */
const LOOKUP_INTERVAL_MS = 1000;

type Connectable = { readonly closed: boolean; ipv6: boolean; connect(endpoint: string): void };
/** Resolves a host name to at least one address. */
type Lookup = (name: string) => Promise<readonly string[]>;

type Host = {
  readonly name: string;
  /** The most recently resolved addresses. New sockets connect to the first. */
  addresses: readonly string[];
  /** The address that has been unreachable since the last lookup, if any. */
  failed: string | undefined;
  /** The lookup in progress, including the pause that follows it. */
  lookup: Promise<void> | null;
  /** The sockets that are waiting for a first address, with their endpoints. */
  readonly waiting: Map<Connectable, string>;
};

/**
 * Resolves host names and connects sockets to the resulting addresses. ZeroMQ would resolve them on
 * its I/O thread, where an unresponsive DNS server would block all traffic. libuv lets lookups
 * occupy only half of its threads, so file I/O continues.
 */
export class HostResolver {
  readonly #hosts = new Map<string, Host>();
  readonly #dialed = new WeakMap<Connectable, { readonly host: Host; readonly address: string }>();
  readonly #lookup: Lookup;
  readonly #intervalMs: number;

  constructor(resolve: Lookup = lookUpAddresses, intervalMs = LOOKUP_INTERVAL_MS) {
    this.#lookup = resolve;
    this.#intervalMs = intervalMs;
  }

  /**
   * Connects immediately if an address is known. Otherwise it retries the lookup until it succeeds
   * or `socket` closes.
   */
  connect(socket: Connectable, endpoint: string): void {
    const name = parseHostName(endpoint);
    if (name === null) {
      retryOnEintr(() => socket.connect(endpoint));
      return;
    }
    const host = this.#hosts.getOrInsertComputed(name, createHost);
    const [address] = host.addresses;
    if (address === undefined) host.waiting.set(socket, endpoint);
    else this.#dial(socket, endpoint, host, address);
    void this.#refresh(host);
  }

  /**
   * Reports that `socket` could not connect, and returns whether its host now has a different
   * address. If so, the caller should create a new socket.
   */
  async hasMoved(socket: Connectable): Promise<boolean> {
    const { host, address } = this.#dialed.get(socket) ?? {};
    if (host === undefined) return false;
    if (host.addresses[0] === address) {
      host.failed = address;
      await this.#refresh(host);
    }
    return host.addresses[0] !== address;
  }

  /**
   * Looks up the host of a connected socket again. Returns the address that a new socket would
   * dial, or null if the name still has the socket's address or cannot be resolved.
   */
  async findNewAddress(socket: Connectable): Promise<string | null> {
    const { host, address = '' } = this.#dialed.get(socket) ?? {};
    if (host === undefined) return null;
    await this.#refresh(host);
    return host.addresses.includes(address) ? null : (host.addresses[0] ?? null);
  }

  /** Returns the reason why `socket` has not been dialed yet, or null if it has. */
  explainWait(socket: Connectable): string | null {
    const host = this.#hosts.values().find(({ waiting }) => waiting.has(socket));
    return host ? `${describeDnsServer()} has given no address for ${host.name}` : null;
  }

  #dial(socket: Connectable, endpoint: string, host: Host, address: string): void {
    socket.ipv6 = isIPv6(address);
    retryOnEintr(() => socket.connect(replaceHost(endpoint, address)));
    this.#dialed.set(socket, { host, address });
  }

  #refresh(host: Host): Promise<void> {
    host.lookup ??= this.#resolve(host);
    return host.lookup;
  }

  async #resolve(host: Host): Promise<void> {
    do {
      const found = await this.#lookup(host.name).catch(() => []);
      if (found.length > 0) host.addresses = rankAddresses(found, host);
      this.#dialWaiting(host);
      await new Promise((resolve) => setTimeout(resolve, this.#intervalMs).unref());
    } while (host.waiting.size > 0);
    host.lookup = null;
  }

  #dialWaiting(host: Host): void {
    const [address] = host.addresses;
    for (const [socket, endpoint] of host.waiting) {
      try {
        if (!socket.closed && address === undefined) continue;
        if (!socket.closed && address !== undefined) this.#dial(socket, endpoint, host, address);
        host.waiting.delete(socket);
      } catch {
        // The process is out of file descriptors. Retry after the next lookup.
      }
    }
  }
}

/** Returns the host name of an endpoint, or null if its host is an IP address. */
export function parseHostName(endpoint: string): string | null {
  const host = /\/\/([^/]*):/.exec(endpoint)?.[1] ?? '';
  return isAddress(host) ? null : host;
}

export function describeDnsServer(): string {
  return `the DNS server (${getServers().join(', ')})`;
}

function createHost(name: string): Host {
  return { name, addresses: [], failed: undefined, lookup: null, waiting: new Map() };
}

/**
 * Keeps the current address first until it fails, because DNS servers return addresses in any
 * order.
 */
function rankAddresses(found: readonly string[], host: Host): readonly string[] {
  const { failed, addresses } = host;
  host.failed = undefined;
  const rank = (address: string): number => {
    if (address === failed) return 1;
    return address === addresses[0] ? -1 : 0;
  };
  return [...found].sort((a, b) => rank(a) - rank(b));
}

/**
 * Returns the IPv4 addresses of a name, or its IPv6 addresses if it has none. A node binds to the
 * first, so it does not listen on the IPv6 address of a name that has both.
 */
export async function lookUpAddresses(name: string): Promise<readonly string[]> {
  const found = await lookup(name, { family: 4, all: true }).catch((error: unknown) => {
    // Without a name server, a name that /etc/hosts lists only for IPv6 fails with EAI_AGAIN.
    return lookup(name, { family: 6, all: true }).catch(() => Promise.reject(error));
  });
  return found.map(({ address }) => address);
}
