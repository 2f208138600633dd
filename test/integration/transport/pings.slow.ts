import test from 'ava';
import type { LinkEvent, NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { eventually } from '../../support/wait.ts';
import { addresses, down, LIMITS, up } from './network-fixture.ts';
import { PeerProcess } from './peer-processes.ts';

const TIMEOUT_MS = 1000;

test('a peer answers pings while its event loop is blocked, but not while it is frozen or dead', async (t) => {
  const nodes = await addresses(2);
  const peer = await PeerProcess.start(t, nodes, 2);
  const limits = { ...LIMITS, pingTimeoutMs: TIMEOUT_MS };
  const network = await openNetwork({ self: nodes[0] as NodeEndpoints, limits, logger: SILENT });
  t.teardown(() => network.close());
  network.setPeers(nodes.slice(1));
  const events: LinkEvent[] = [];
  void (async () => {
    for await (const event of network.pings ?? []) events.push(event);
  })();
  const nextEvent = (count: number) => eventually(() => events.length >= count, `event ${count}`);
  await nextEvent(1);
  await peer.block(3 * TIMEOUT_MS);
  t.deepEqual(events, [up(2)]);
  peer.pause();
  await nextEvent(2);
  peer.resume();
  await nextEvent(3);
  await peer.kill();
  await nextEvent(4);
  t.deepEqual(events, [up(2), down(2), up(2), down(2)]);
});
