import { lookup } from 'node:dns/promises';
import { setTimeout } from 'node:timers/promises';
import { isAddress } from './endpoint.ts';
import { uninterrupted } from './retry-eintr.ts';

/** No name is looked up again sooner, in ms. */
const AGAIN_MS = 1000;

type Connecting = { readonly closed: boolean; connect(endpoint: string): void };
/** The addresses that a name stands for, at least one. */
type Lookup = (name: string) => Promise<readonly string[]>;

type Host = {
  /** As known at last: the first one is dialled. */
  addresses: readonly string[];
  /** Where nobody could be reached since they were looked up. */
  failed: string | null;
  looking: Promise<void> | null;
  readonly waiting: Map<Connecting, string>;
};

/**
 * Connects sockets to hosts that have names. ZeroMQ would look these up in the thread that moves
 * all its messages: while a name server does not answer, no node would be heard.
 */
export class Hosts {
  readonly #hosts = new Map<string, Host>();
  readonly #dialled = new WeakMap<Connecting, string>();
  readonly #lookup: Lookup;
  readonly #againMs: number;
  #free: number;
  readonly #queue: (() => void)[] = [];

  /** @param atOnce how many names: each takes one of the four threads that also read and write files. */
  constructor(atOnce: number, look: Lookup = addressesOf, againMs = AGAIN_MS) {
    this.#free = atOnce;
    this.#lookup = look;
    this.#againMs = againMs;
  }

  /** At once if an address is known, else as soon as there is one, for as long as `socket` is open. */
  connect(socket: Connecting, endpoint: string): void {
    const name = nameIn(endpoint);
    if (name === null) {
      uninterrupted(() => socket.connect(endpoint));
      return;
    }
    const host = this.#hosts.get(name) ?? unknown();
    this.#hosts.set(name, host);
    const [address] = host.addresses;
    if (address === undefined) host.waiting.set(socket, endpoint);
    else this.#dial(socket, endpoint, address);
    void this.#look(name, host);
  }

  /** Nobody was reached with `socket`: whether its host has another address, which is for a new socket. */
  async hasMoved(socket: Connecting, endpoint: string): Promise<boolean> {
    const name = nameIn(endpoint);
    const host = name === null ? undefined : this.#hosts.get(name);
    const dialled = this.#dialled.get(socket);
    if (name === null || host === undefined || dialled === undefined) return false;
    if (host.addresses[0] === dialled) {
      host.failed = dialled;
      await this.#look(name, host);
    }
    return host.addresses[0] !== dialled;
  }

  #dial(socket: Connecting, endpoint: string, address: string): void {
    uninterrupted(() => socket.connect(endpoint.replace(HOST, `//${address}:`)));
    this.#dialled.set(socket, address);
  }

  #look(name: string, host: Host): Promise<void> {
    host.looking ??= this.#ask(name, host).finally(() => {
      host.looking = null;
    });
    return host.looking;
  }

  async #ask(name: string, host: Host): Promise<void> {
    do {
      await this.#turn();
      const found = await this.#lookup(name).catch(() => []);
      this.#free++;
      this.#queue.shift()?.();
      if (found.length > 0) host.addresses = inOrder(found, host);
      this.#dialWaiting(host);
      await setTimeout(this.#againMs, undefined, { ref: false });
    } while (host.waiting.size > 0);
  }

  /** Resolves when a name may be looked up; those that take long line up again behind the others. */
  async #turn(): Promise<void> {
    while (this.#free === 0) await new Promise<void>((go) => this.#queue.push(go));
    this.#free--;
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

function nameIn(endpoint: string): string | null {
  const host = HOST.exec(endpoint)?.[0].slice(2, -1) ?? '';
  return isAddress(host) ? null : host;
}

function unknown(): Host {
  return { addresses: [], failed: null, looking: null, waiting: new Map() };
}

/** Servers give several addresses in any order: the one in use stays the first until it fails. */
function inOrder(found: readonly string[], host: Host): readonly string[] {
  const { failed, addresses } = host;
  host.failed = null;
  const rank = (address: string): number => {
    if (address === failed) return 1;
    return address === addresses[0] ? -1 : 0;
  };
  return [...found].sort((a, b) => rank(a) - rank(b));
}

/** IPv4 only, as endpoints with names have always been. */
async function addressesOf(name: string): Promise<readonly string[]> {
  const found = await lookup(name, { family: 4, all: true });
  return found.map(({ address }) => address);
}
