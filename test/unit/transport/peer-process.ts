/**
 * A node of its own process, to be killed or stopped: its number, whether it reads its mail, and the
 * addresses of all nodes as JSON are its arguments. Tells its parent what arrives.
 */

import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { LIMITS } from './network-fixture.ts';

const [id, reads, given = '[]'] = process.argv.slice(2);
const all: readonly NodeEndpoints[] = JSON.parse(given);
const self = all.find((node) => node.id === Number(id)) as NodeEndpoints;
const network = await openNetwork({ self, limits: LIMITS, logger: SILENT });
network.setPeers(all.filter((node) => node !== self));
process.on('disconnect', () => process.exit());
process.send?.('open');
if (reads === 'reads') {
  for await (const frames of network.fromPeers) process.send?.(String(frames[0]));
}
