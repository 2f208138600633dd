import { lookup } from 'node:dns/promises';
import { setTimeout } from 'node:timers/promises';
import { isAddress } from './endpoint.ts';
import { retryOnEintr } from './retry-eintr.ts';

/** No name is looked up again sooner, in ms. */
const LOOKUP_INTERVAL_MS = 1000;

type Connectable = { readonly closed: boolean; connect(endpoint: string): void };
/** The addresses that a name stands for, at least one. */
type Lookup = (name: string) => Promise<readonly string[]>;

type Host = {
  /** As known at last: the first one is dialled. */
  addresses: readonly string[];
  /** Where nobody could be reached since they were looked up. */
  failed: string | null;
  lookup: Promise<void> | null;
  readonly waiting: Map<Connectable, string>;
};

/**
 * Connects sockets to hosts that have names. ZeroMQ would look these up in the thread that moves
 * all its messages: while a name server does not answer, no node would be heard.
 */
export class HostResolver {
  readonly #hosts = new Map<string, Host>();
  readonly #dialed = new WeakMap<Connectable, string>();
  readonly #lookup: Lookup;
  readonly #intervalMs: number;
  #freeSlots: number;
  readonly #queue: (() => void)[] = [];

  /** @param atOnce how many names: each takes one of the four threads that also read and write files. */
  constructor(
    concurrency: number,
    resolve: Lookup = lookUpAddresses,
    intervalMs = LOOKUP_INTERVAL_MS,
  ) {
    this.#freeSlots = concurrency;
    this.#lookup = resolve;
    this.#intervalMs = intervalMs;
  }

  /** At once if an address is known, else as soon as there is one, for as long as `socket` is open. */
  connect(socket: Connectable, endpoint: string): void {
    const name = parseHostName(endpoint);
    if (name === null) {
      retryOnEintr(() => socket.connect(endpoint));
      return;
    }
    const host = this.#hosts.get(name) ?? createHost();
    this.#hosts.set(name, host);
    const [address] = host.addresses;
    if (address === undefined) host.waiting.set(socket, endpoint);
    else this.#dial(socket, endpoint, address);
    void this.#refresh(name, host);
  }

  /** Nobody was reached with `socket`: whether its host has another address, which is for a new socket. */
  async hasMoved(socket: Connectable, endpoint: string): Promise<boolean> {
    const name = parseHostName(endpoint);
    const host = name === null ? undefined : this.#hosts.get(name);
    const dialed = this.#dialed.get(socket);
    if (name === null || host === undefined || dialed === undefined) return false;
    if (host.addresses[0] === dialed) {
      host.failed = dialed;
      await this.#refresh(name, host);
    }
    return host.addresses[0] !== dialed;
  }

  #dial(socket: Connectable, endpoint: string, address: string): void {
    retryOnEintr(() => socket.connect(endpoint.replace(HOST, `//${address}:`)));
    this.#dialed.set(socket, address);
  }

  #refresh(name: string, host: Host): Promise<void> {
    host.lookup ??= this.#resolve(name, host).finally(() => {
      host.lookup = null;
    });
    return host.lookup;
  }

  async #resolve(name: string, host: Host): Promise<void> {
    do {
      await this.#acquireSlot();
      const found = await this.#lookup(name).catch(() => []);
      this.#freeSlots++;
      this.#queue.shift()?.();
      if (found.length > 0) host.addresses = rankAddresses(found, host);
      this.#dialWaiting(host);
      await setTimeout(this.#intervalMs, undefined, { ref: false });
    } while (host.waiting.size > 0);
  }

  /** Resolves when a name may be looked up; those that take long line up again behind the others. */
  async #acquireSlot(): Promise<void> {
    while (this.#freeSlots === 0) await new Promise<void>((resume) => this.#queue.push(resume));
    this.#freeSlots--;
  }

  #dialWaiting(host: Host): void {
    const [address] = host.addresses;
    for (const [socket, endpoint] of host.waiting) {
      try {
        if (!socket.closed && address === undefined) continue;
        if (!socket.closed && address !== undefined) this.#dial(socket, endpoint, address);
        host.waiting.delete(socket);
      } catch {
        // this process may open no more files: once more after the next lookup
      }
    }
  }
}

const HOST = /\/\/[^/]*:/;

function parseHostName(endpoint: string): string | null {
  const host = HOST.exec(endpoint)?.[0].slice(2, -1) ?? '';
  return isAddress(host) ? null : host;
}

function createHost(): Host {
  return { addresses: [], failed: null, lookup: null, waiting: new Map() };
}

/** Servers give several addresses in any order: the one in use stays the first until it fails. */
function rankAddresses(found: readonly string[], host: Host): readonly string[] {
  const { failed, addresses } = host;
  host.failed = null;
  const rank = (address: string): number => {
    if (address === failed) return 1;
    return address === addresses[0] ? -1 : 0;
  };
  return [...found].sort((a, b) => rank(a) - rank(b));
}

/** IPv4 only, as endpoints with names have always been. */
async function lookUpAddresses(name: string): Promise<readonly string[]> {
  const found = await lookup(name, { family: 4, all: true });
  return found.map(({ address }) => address);
}
