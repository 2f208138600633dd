import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { connect } from '../../lib/client/client.ts';
import { freeAddress } from '../../lib/util/free-ports.ts';
import { SILENT } from '../../lib/util/logger.ts';
import { createConfig } from '../../streams/index.ts';
import { runNode } from '../../streams/startup/run-node.ts';
import { temporaryDirectory } from './temporary.ts';

type Options = { readonly diskMebibytes?: number; readonly quotaBytes?: number };

/** Starts a node in this process. With `diskMebibytes`, it gets a tmpfs, which needs `smallDiskTest`. */
export async function startSingleNode(t: ExecutionContext, options: Options) {
  const { diskMebibytes, quotaBytes = 0 } = options;
  const data = temporaryDirectory(t);
  if (diskMebibytes) {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskMebibytes}m`, 'none', data]);
    t.teardown(() => void spawnSync('umount', ['-l', data]));
  }
  const address = await freeAddress(1);
  const config = createConfig({ data, nodes: [address], db: { quotaBytes } });
  const node = await runNode(config, 1, SILENT);
  t.teardown(() => node.stop());
  const client = connect({ endpoints: [address.client], timeoutMs: 60_000 });
  t.teardown(() => client.close());
  await client.get('ready');
  return { node, client, address, data, root: join(data, '1') };
}

/** Takes all free space of a tmpfs, as another program would. Returns the path of the file. */
export function fillDisk(disk: string): string {
  const path = join(disk, 'other');
  try {
    for (let i = 0; i < 1024; i += 1) writeFileSync(path, Buffer.alloc(1 << 20), { flag: 'a' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return path;
    throw error;
  }
  throw new Error(`${disk} is not a small disk`);
}
