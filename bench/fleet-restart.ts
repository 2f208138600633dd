/** The load `restart` of `npm run benchmark -- fleet`, which measures the write pause of a rolling restart. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Dealer, Subscriber } from 'zeromq';
import type { NodeAddress } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { findSocketCredentials } from '../lib/cli/bench/credentials.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { encodeRequest } from '../lib/protocol/client/request.ts';
import { waitForNode } from './wait-for-node.ts';

const WRITE_INTERVAL_MS = 10;
/** Lets a node finish the large requests, or catch up after its restart. */
const SETTLE_MS = 500;
const LARGE_KEY = 'stalled';
const LARGE_VALUE = Buffer.alloc(900_000);
/** This many large values exceed the buffers of a connection, so the node is left holding some. */
const UNREAD_VALUES = 12;
const STALLED_SOCKET = {
  linger: 0,
  receiveHighWaterMark: 1,
  receiveBufferSize: 64 << 10,
  receiveTimeout: 20_000,
} as const;

/**
 * Restarts each node in turn, and returns the longest time that a put took meanwhile. One writer is
 * given all endpoints, and each of the others starts at a different node. Every node stops while a
 * client and a subscriber are not reading from it, which keeps its sockets open for as long as possible.
 */
export async function measureRollingRestart(cluster: RaftmqCluster): Promise<number> {
  const all = cluster.addresses.map(({ client }) => client);
  const writers = [all, ...all.map((it) => [it])].map((endpoints) => connect({ endpoints }));
  let longestMs = 0;
  try {
    await Promise.all(writers.map((writer) => writer.put('restart', true)));
    for (const node of cluster.addresses) {
      const stalled = await openStalledSockets(node, writers[0] as Client);
      const restarted = restart(cluster, node.id, stalled);
      const pauses = await Promise.all(writers.map((writer) => writeUntil(restarted, writer)));
      longestMs = Math.max(longestMs, ...pauses);
    }
    return longestMs;
  } finally {
    await Promise.all(writers.map((writer) => writer.close()));
  }
}

type StalledSockets = readonly [Dealer, Subscriber];

async function openStalledSockets(node: NodeAddress, writer: Client): Promise<StalledSockets> {
  const options = { ...STALLED_SOCKET, ...findSocketCredentials() };
  const [client, subscriber] = [new Dealer(options), new Subscriber(options)];
  client.connect(node.client);
  subscriber.connect(node.events);
  subscriber.subscribe();
  // The first event shows that the node has the subscription.
  await subscriber.receive();
  for (let id = 0; id < UNREAD_VALUES; id += 1) {
    await writer.put(LARGE_KEY, LARGE_VALUE);
    await client.send(encodeRequest(id, 'get', { key: LARGE_KEY }));
  }
  await sleep(SETTLE_MS);
  return [client, subscriber];
}

async function restart(cluster: RaftmqCluster, id: number, stalled: StalledSockets): Promise<void> {
  await cluster.stopNode(id, 'stop');
  for (const socket of stalled) socket.close();
  cluster.startNode(id);
  await waitForNode(cluster, id);
  await sleep(SETTLE_MS);
}

/** Writes one key at a time until `end`, and returns the longest latency. */
async function writeUntil(end: Promise<void>, writer: Client): Promise<number> {
  let longestMs = 0;
  do {
    const startedAt = performance.now();
    await writer.put('restart', true);
    longestMs = Math.max(longestMs, performance.now() - startedAt);
  } while (await Promise.race([end, sleep(WRITE_INTERVAL_MS, true)]));
  return longestMs;
}
