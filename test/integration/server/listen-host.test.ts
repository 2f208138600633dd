import { once } from 'node:events';
import { createServer } from 'node:net';
import test from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { checkPorts } from '../../../lib/cli/start/plan.ts';
import { connect } from '../../../lib/client/client.ts';
import { findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { applyListenHost } from '../../../lib/util/endpoint.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const linuxTest = testIf(process.platform === 'linux', 'the loopback address 127.0.0.2');

async function createNode() {
  const [peer, client, events, port] = await freePorts(4);
  const at = (number?: number): string => `tcp://127.0.0.1:${number}`;
  const http = `http://127.0.0.1:${port}`;
  return { id: 1, peer: at(peer), client: at(client), events: at(events), http };
}

test('listen.host replaces every host, but keeps an HTTP address on loopback', (t) => {
  for (const host of ['127.0.0.1', '127.1', '[::1]', 'localhost', 'LOCALHOST']) {
    t.is(applyListenHost(`http://${host}:7401`, '0.0.0.0'), `http://${host}:7401`);
  }
  t.is(applyListenHost('http://127.0.0.1:7401', '127.0.0.2'), 'http://127.0.0.2:7401');
  t.is(applyListenHost('http://node1:7401', '::'), 'http://[::]:7401');
  t.is(applyListenHost('tcp://127.0.0.1:7201', '0.0.0.0'), 'tcp://0.0.0.0:7201');
});

linuxTest(
  'a node with listen.host binds, records and links its loopback HTTP address',
  async (t) => {
    const [node, data] = [await createNode(), temporaryDirectory(t)];
    const config = createConfig({ data, nodes: [node], 'listen.host': '0.0.0.0' });
    const secret = generateSecret();
    const running = await runNode(config, 1, SILENT, null, {}, { secret });
    t.teardown(() => running.stop());
    t.is((await fetch(`${node.http}/livez`)).status, 200);
    await t.throwsAsync(fetch(`${node.http.replace('127.0.0.1', '127.0.0.2')}/livez`));
    t.like(findRunningNodes(data), [{ http: node.http }]);
    await using client = connect({ data, secret, timeoutMs: 30_000 });
    t.true(`${(await client.request('page'))['link']}`.startsWith(`${node.http}/#`));
  },
);

linuxTest(
  'start checks a loopback HTTP port at its own address, despite listen.host',
  async (t) => {
    const node = await createNode();
    const occupant = createServer().listen(Number(new URL(node.http).port), '127.0.0.1');
    t.teardown(() => occupant.close());
    await once(occupant, 'listening');
    await t.throwsAsync(checkPorts([node], '0.0.0.0'), {
      message: /127.0.0.1.*\(http of node 1\)/,
    });
  },
);
