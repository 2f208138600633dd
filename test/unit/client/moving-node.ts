/**
 * A child process with a fake node. 60 ms after the parent's message, a node with another cluster
 * ID takes over the endpoint, while the parent's event loop is blocked.
 */
import { setTimeout } from 'node:timers/promises';
import { FakeNode, FakeStore } from './fake-node.ts';

async function open(history: number, endpoint: string): Promise<FakeNode> {
  const store = new FakeStore();
  store.history = history;
  const node = new FakeNode(1, store);
  node.endpoint = endpoint;
  return node.open();
}

async function pass(node: FakeNode): Promise<void> {
  process.send?.('soon');
  await setTimeout(60);
  node.close();
  const other = await open(6, node.endpoint);
  await other.nextRequest('status'); // The client has connected.
  process.once('message', () => process.send?.(other.requests.map(({ op }) => op)));
  process.send?.('passed');
}

const node = await open(5, '');
process.once('message', () => void pass(node));
process.send?.(node.endpoint);
