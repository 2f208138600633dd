/**
 * A peer in its own process, which a test can kill or stop. Its arguments are its node ID, whether
 * it reads messages, and the endpoints of all nodes as JSON. It sends what it receives to its
 * parent.
 */

import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { LIMITS } from './network-fixture.ts';

const [id, mode, json = '[]'] = process.argv.slice(2);
const nodes: readonly NodeEndpoints[] = JSON.parse(json);
const self = nodes.find((node) => node.id === Number(id)) as NodeEndpoints;
const network = await openNetwork({ self, limits: LIMITS, logger: SILENT });
network.setPeers(nodes.filter((node) => node !== self));
process.on('disconnect', () => process.exit());
process.on('message', (blockMs: number) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  process.send?.('open');
});
process.send?.('open');
if (mode === 'reads') {
  for await (const frames of network.fromPeers) process.send?.(String(frames[0]));
}
