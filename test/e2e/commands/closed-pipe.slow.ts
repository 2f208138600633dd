import test from 'ava';
import { startProcess } from '../../integration/cli/process.ts';
import { processCluster } from '../support/cluster.ts';

const EXAMPLES = ['hello', 'settings', 'lock', 'elect', 'watch', 'queue', 'plain-queue', 'embed'];

test('the examples finish quietly if their output is closed', async (t) => {
  const cluster = await processCluster(t, { nodes: 1 });
  await cluster.leader();
  const endpoint = cluster.address(1).client;
  process.env['RAFTMQ_ENDPOINTS'] = endpoint;
  for (const name of EXAMPLES) {
    const example = startProcess(t, process.execPath, [`dist/examples/${name}.js`, endpoint]);
    example.child.stdout.destroy();
    t.like(await example.finish(), { code: 0, stderr: '' }, name);
  }
});
