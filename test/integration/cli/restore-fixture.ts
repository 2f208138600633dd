import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { createConfig, runNode, SILENT } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';

/** Configures a cluster whose nodes run in this process. */
export async function configureCluster(
  t: ExecutionContext,
  cluster: string,
  { ids = [1], data = temporaryDirectory(t) } = {},
) {
  const nodes = await Promise.all(ids.map((id) => freeAddress(id)));
  const file = join(temporaryDirectory(t), 'config.json');
  writeFileSync(file, JSON.stringify({ cluster, data, nodes }));
  const run = (...argv: readonly string[]) => command(...argv, '--config', file).finish();
  return {
    data,
    run,
    async backUp(): Promise<string> {
      const out = join(temporaryDirectory(t), 'backup');
      t.like(await run('backup', '--out', out), { code: 0, stderr: '' });
      return out;
    },
    async start(directory = data) {
      const config = createConfig({ cluster, data: directory, nodes });
      const running = await Promise.all(ids.map((id) => runNode(config, id, SILENT)));
      const client = connect({ endpoints: nodes.map((it) => it.client), timeoutMs: 60_000 });
      const stop = async (): Promise<void> => {
        await client.close();
        await Promise.all(running.map((node) => node.stop()));
      };
      t.teardown(stop);
      return { client, stop };
    },
  };
}
