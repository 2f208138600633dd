import { fileURLToPath } from 'node:url';
import test from 'ava';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readBlocks } from '../package/manual-checks.ts';
import { Terminal } from '../package/terminal.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

test('the examples of docs/commands.md run against a cluster', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  await client.put('ready', true);
  await using terminal = new Terminal(temporaryDirectory(t));
  await terminal.type(`set -o pipefail
    export RAFTMQ_ENDPOINTS=${cluster.config.nodes[0]?.client}
    raftmq() { '${process.execPath}' '${MAIN}' "$@"; }`);
  for (const { code } of readBlocks('docs/commands.md')) await terminal.type(code);

  t.is((await client.get('greeting')).value, 'hello');
  t.is((await client.queue('emails').info()).ready, 1);
  await terminal.type('raftmq get b --typed');
  await terminal.expect(['"$timestamp":…"2030-01-31T12:00:00.123456789Z"']);
});
