/**
 * A child process with a fake node. 60 ms after the parent's message, a node with another cluster
 * ID takes over the endpoint, while the parent's event loop is blocked.
 */
import { setTimeout } from 'node:timers/promises';
import { FakeNode, FakeStore } from './fake-node.ts';

async function open(clusterId: number, endpoint: string): Promise<FakeNode> {
  const store = new FakeStore();
  store.history = clusterId;
  const node = new FakeNode(1, store);
  node.endpoint = endpoint;
  return node.open();
}

async function replaceNode(node: FakeNode): Promise<void> {
  process.send?.('soon');
  await setTimeout(60);
  node.close();
  const replacement = await open(6, node.endpoint);
  await replacement.nextRequest('status'); // The client has connected.
  process.once('message', () => process.send?.(replacement.requests.map(({ op }) => op)));
  process.send?.('passed');
}

const node = await open(5, '');
process.once('message', () => void replaceNode(node));
process.send?.(node.endpoint);
