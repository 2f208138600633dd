import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Dealer, Subscriber } from 'zeromq';
import type { NodeAddress } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { findSocketCredentials } from '../lib/cli/bench/credentials.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { splitMaps } from '../lib/protocol/client/multi-request.ts';
import { encodeRequest, peekReply } from '../lib/protocol/client/request.ts';
import { unpackMap } from '../lib/protocol/msgpack/decode.ts';
import { defineLoads, type HeavyLoad, type HeavyRequest, listInitialPuts } from './heavy-loads.ts';
import { waitForNode } from './wait-for-node.ts';

/**
 * `cpu_ms` is the CPU time of the leader. `wait_ms` is the longest wait of another client, and
 * `busy_ms` the most CPU time that the leader's main thread used between two of its replies.
 */
export type HeavySample = { cpu_ms: number; wait_ms?: number; busy_ms?: number };

export type HeavyContender = {
  readonly system: string;
  measure(load: string): Promise<HeavySample>;
  close(): void;
};

const TIMEOUT_MS = 120_000;
const PROBE_INTERVAL_MS = 2;
/** The time for a subscription to arrive, and for the work that follows a reply. */
const SETTLE_MS = 200;
const PREPARED_REQUESTS_MAX = 1000;

/** Sends the heavy loads to the leader of a raftmq cluster, without decoding the results. */
export class RaftmqContender implements HeavyContender {
  readonly system: string;
  readonly #cluster: RaftmqCluster;
  #leader!: NodeAddress;
  #sockets!: readonly [load: Dealer, probe: Dealer];
  #loads: ReturnType<typeof defineLoads> = {};

  constructor(cluster: RaftmqCluster) {
    this.system = cluster.system;
    this.#cluster = cluster;
  }

  /** @param isStored Whether to move the keys from the memtable to the database file. */
  async preload(isStored: boolean): Promise<void> {
    await this.#connect();
    const reply = await call(this.#sockets[0], [{ op: 'get', key: 'ready' }]);
    this.#loads = defineLoads((unpackMap(reply) as { at: number }).at + 1);
    await this.#prepare(listInitialPuts());
    if (!isStored) return;
    for (const { id, client } of this.#cluster.addresses) {
      const socket = dial(client);
      await call(socket, [{ op: 'snapshot' }]).finally(() => socket.close());
      await this.#cluster.stopNode(id, 'stop');
      this.#cluster.startNode(id);
      await waitForNode(this.#cluster, id);
      await this.#cluster.waitUntilWritable();
    }
    this.close();
    await this.#connect();
  }

  /** Runs the load twice, because the probes would add to the CPU time. */
  async measure(name: string): Promise<HeavySample> {
    const { prepare, requests: createRequests, topic } = this.#loads[name] as HeavyLoad;
    const [requests, pid] = [createRequests(), this.#cluster.pid(this.#leader.id)];
    const subscriber = topic === undefined ? null : subscribe(this.#leader.events, topic);
    try {
      if (prepare) await this.#prepare(prepare());
      const before = readCpuMicros(pid);
      await call(this.#sockets[0], requests);
      const cpu_ms = (readCpuMicros(pid) - before) / 1000;
      await this.#prepare(prepare?.() ?? []);
      const settled = call(this.#sockets[0], requests).then(() => sleep(SETTLE_MS));
      return { cpu_ms, ...(await this.#probeUntil(settled, pid)) };
    } finally {
      subscriber?.close();
    }
  }

  close(): void {
    for (const socket of this.#sockets ?? []) socket.close();
  }

  async #connect(): Promise<void> {
    const leader = await this.#cluster.leaderId();
    this.#leader = this.#cluster.addresses.find(({ id }) => id === leader) as NodeAddress;
    this.#sockets = [dial(this.#leader.client), dial(this.#leader.client)];
  }

  async #prepare(requests: readonly HeavyRequest[]): Promise<void> {
    for (let i = 0; i < requests.length; i += PREPARED_REQUESTS_MAX)
      await call(this.#sockets[0], requests.slice(i, i + PREPARED_REQUESTS_MAX));
    await sleep(SETTLE_MS);
  }

  async #probeUntil(end: Promise<void>, pid?: number): Promise<Omit<HeavySample, 'cpu_ms'>> {
    const readBusyMs = (): number =>
      Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e6;
    const longest = { wait_ms: 0, busy_ms: 0 };
    let previousMs = readBusyMs();
    while (await Promise.race([end, sleep(PROBE_INTERVAL_MS, true)])) {
      const startedAt = performance.now();
      await call(this.#sockets[1], [{ op: 'status' }]);
      const busyMs = readBusyMs();
      longest.wait_ms = Math.max(longest.wait_ms, performance.now() - startedAt);
      longest.busy_ms = Math.max(longest.busy_ms, busyMs - previousMs);
      previousMs = busyMs;
    }
    return longest;
  }
}

function dial(endpoint: string): Dealer {
  const socket = new Dealer({ linger: 0, receiveTimeout: TIMEOUT_MS, ...findSocketCredentials() });
  socket.connect(endpoint);
  return socket;
}

/** The events stay in the queue of the socket, because reading them would delay the probes. */
function subscribe(endpoint: string, topic: string): Subscriber {
  const socket = new Subscriber({ linger: 0, receiveHighWaterMark: 0, ...findSocketCredentials() });
  socket.connect(endpoint);
  socket.subscribe(topic);
  return socket;
}

/** Sends requests in one frame, waits for all replies, and returns the last. */
async function call(socket: Dealer, requests: readonly HeavyRequest[]): Promise<Uint8Array> {
  const encoded = requests.map(({ op, ...args }, id) => encodeRequest(id, op, args, TIMEOUT_MS));
  await socket.send(Buffer.concat(encoded));
  for (let remaining = requests.length; ;) {
    for (const bytes of (await socket.receive()).flatMap(splitMaps)) {
      const reply = peekReply(bytes);
      if (!reply.ok) throw new BenchError(`${requests[0]?.op} failed: ${reply.message}`);
      remaining -= 1;
      if (remaining === 0) return bytes;
    }
  }
}
