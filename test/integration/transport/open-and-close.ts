/** Opens two networks, sends a message and closes them. The process must then exit by itself. */

import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { LIMITS } from './network-fixture.ts';

const nodes: readonly NodeEndpoints[] = JSON.parse(process.argv[2] ?? '[]');
const networks = await Promise.all(
  nodes.map((self) => openNetwork({ self, limits: LIMITS, logger: SILENT })),
);
process.disconnect?.();
for (const [i, { setPeers }] of networks.entries()) setPeers(nodes.filter((_, j) => j !== i));
const [sender, receiver] = networks;
if (!sender || !receiver) throw new Error('expected the endpoints of two nodes');
for await (const { up } of sender.links) if (up) break;
sender.toPeer(2, [Buffer.alloc(1000)]);
for await (const frames of receiver.fromPeers) if (frames.length === 1) break;
await Promise.all(networks.map((network) => network.close()));
