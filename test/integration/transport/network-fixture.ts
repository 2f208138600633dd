import type { ExecutionContext } from 'ava';
import type { LinkEvent, Network, NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import type { Logger } from '../../../lib/util/logger.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { withTimeout } from '../../support/wait.ts';

export const LIMITS = { peerFrameBytes: 1 << 20, clientFrameBytes: 1 << 20, peerMessages: 64 };

/** Returns endpoints on free loopback ports for `count` nodes, numbered from 1. */
export async function addresses(count: number): Promise<readonly NodeEndpoints[]> {
  const ports = await freePorts(count * 3);
  const endpoint = (index: number): string => `tcp://127.0.0.1:${ports[index]}`;
  return Array.from({ length: count }, (_, i) => ({
    id: i + 1,
    peer: endpoint(i * 3),
    client: endpoint(i * 3 + 1),
    events: endpoint(i * 3 + 2),
  }));
}

/**
 * Opens the network of node `id` with the other nodes as its peers, and closes it after the test.
 */
export async function open(
  t: ExecutionContext,
  nodes: readonly NodeEndpoints[],
  id = 1,
  logger: Logger = SILENT,
): Promise<Network> {
  const self = nodes.find((node) => node.id === id) as NodeEndpoints;
  const network = await openNetwork({ self, limits: LIMITS, logger });
  t.teardown(() => network.close());
  network.setPeers(nodes.filter((node) => node.id !== id));
  return network;
}

/** Opens the networks of all nodes, and waits until the first node's links are up. */
export async function openAll(
  t: ExecutionContext,
  nodes: readonly NodeEndpoints[],
): Promise<readonly Network[]> {
  const networks = await Promise.all(nodes.map(({ id }) => open(t, nodes, id)));
  const [first] = networks;
  if (first && nodes.length > 1) await waitForLinks(first, nodes.length - 1);
  return networks;
}

/** Consumes link events until `count` links have come up. */
export async function waitForLinks(network: Network, count = 1): Promise<void> {
  const links = reader(network.links);
  for (let up = 0; up < count;) if ((await links.next()).up) up++;
}

export type Reader<T> = {
  /** Returns the next item. Throws on a timeout or at the end of the iteration. */
  next(): Promise<T>;
  take(count: number): Promise<T[]>;
};

/** Wraps an async iterable so that a test can read items on demand. */
export function reader<T>(source: AsyncIterable<T>): Reader<T> {
  const iterator = source[Symbol.asyncIterator]();
  const next = async (): Promise<T> => {
    const result = await withTimeout(iterator.next(), 'no item arrived');
    if (result.done) throw new Error('the iterator has ended');
    return result.value;
  };
  const take = async (count: number): Promise<T[]> => {
    const items: T[] = [];
    while (items.length < count) items.push(await next());
    return items;
  };
  return { next, take };
}

/** Decodes each frame as UTF-8. */
export function text(frames: readonly Uint8Array[]): string[] {
  return frames.map((frame) => Buffer.from(frame).toString());
}

export function down(peer: number): LinkEvent {
  return { peer, up: false };
}

export function up(peer: number): LinkEvent {
  return { peer, up: true };
}
