import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import type { LocalAddress } from '../../../lib/util/free-ports.ts';
import { type CommandLine, Network } from './network.ts';
import type { Rule } from './rules.ts';

type Port = Exclude<keyof LocalAddress, 'id'>;

const NODE_HOST = '127.0.0.1';
/** Nodes advertise their ports at this loopback address, where the proxy listens. */
const PROXY_HOST = '127.0.0.2';

/** A TCP proxy, which needs no privileges. `addNode` and `spawn` need Linux, and `forward` does not. */
export class ProxyNetwork extends Network {
  override readonly settings = { listen: { host: NODE_HOST } };
  readonly #ports: readonly Port[];

  /** @param ports The ports of each node that are behind the proxy. No rule affects the others. */
  constructor(ports: readonly Port[] = ['peer', 'client', 'events', 'http']) {
    super(new URL('./proxy-thread.js', import.meta.url));
    this.#ports = ports;
  }

  /**
   * Listens at the URL `from`, and forwards to the URL `to`, which the rules know as `host`. Another
   * call with the same `from` closes its connections and changes their target.
   */
  forward(from: string, to: string, host = 1): Promise<void> {
    return this.call('forward', from, to, host);
  }

  async addNode(address: LocalAddress): Promise<LocalAddress> {
    const advertised = { ...address };
    for (const port of this.#ports) {
      advertised[port] = address[port].replace(NODE_HOST, PROXY_HOST);
      await this.forward(advertised[port], address[port], address.id);
    }
    return advertised;
  }

  /** The connections of all other processes, including this one's children, belong to `CLIENTS`. */
  spawn(host: number, [program, ...args]: CommandLine, options: SpawnOptions = {}): ChildProcess {
    const child = spawn(program, args, options);
    void this.call('setHost', child.pid, host);
    return child.once('exit', () => void this.call('setHost', child.pid, null));
  }

  protected supports({ loss, bufferMs, outage = 'cut', only = 'dialed' }: Rule): boolean {
    // A connection cannot be closed in one direction only.
    return loss === undefined && bufferMs === undefined && (outage === 'cut' || only === 'dialed');
  }
}
