import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import type { TestCluster } from '../cluster.ts';

/** Nodes advertise their peer and event ports at this loopback address, where the proxy listens. */
export const PROXY_HOST = '127.0.0.2';

export type LinkFault = {
  readonly node: number;
  readonly peers: readonly number[];
  /** Spares the connections that the peers opened, as a firewall with an outbound rule does. */
  readonly isOutboundOnly?: boolean;
  /** `cut` delivers nothing until the fault ends, `reset` closes connections, and a number is a delay in ms. */
  readonly effect: 'cut' | 'reset' | number;
};

export type ProxyRoute = { readonly id: number; readonly host: string; readonly port: number };
export type ProxyUpdate = {
  readonly fault: LinkFault | null;
  /** The ID of the node that each process runs. */
  readonly nodesByPid: ReadonlyMap<number, number>;
};

const UPDATE_INTERVAL_MS = 100;

/**
 * Controls the connections between nodes. The proxy has its own thread, because a pause of the load
 * generator must not delay heartbeats.
 */
export class Links {
  readonly #nodes: TestCluster;
  readonly #proxy: Worker;

  private constructor(nodes: TestCluster, proxy: Worker) {
    this.#nodes = nodes;
    this.#proxy = proxy;
  }

  static async open(nodes: TestCluster): Promise<Links> {
    const workerData: ProxyRoute[] = nodes.addresses.flatMap(({ id, peer, events }) =>
      [peer, events].map((url) => ({ id, host: PROXY_HOST, port: Number(new URL(url).port) })),
    );
    const proxy = new Worker(new URL('./programs/link-proxy.js', import.meta.url), { workerData });
    await once(proxy, 'message');
    return new Links(nodes, proxy);
  }

  async disturb(fault: LinkFault, ms: number): Promise<void> {
    // Nodes restart meanwhile, so the proxy needs their new process IDs.
    for (const end = performance.now() + ms; performance.now() < end; ) {
      this.#update(fault);
      await sleep(UPDATE_INTERVAL_MS);
    }
    this.#update(null);
  }

  async close(): Promise<void> {
    await this.#proxy.terminate();
  }

  #update(fault: LinkFault | null): void {
    const nodesByPid = new Map<number, number>();
    for (const id of this.#nodes.ids) {
      const pid = this.#nodes.pid(id);
      if (pid !== null) nodesByPid.set(pid, id);
    }
    this.#proxy.postMessage({ fault, nodesByPid } satisfies ProxyUpdate);
  }
}
