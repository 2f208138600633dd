import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually } from '../../support/wait.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

const MAIN_URL = new URL('../../../lib/cli/main.js', import.meta.url);
const VALUE = 'x'.repeat(100_000);

/**
 * Starts a node that cannot create files for its log while the file `flag` exists. Few kernels can
 * mount a file system with quotas, so the error is injected.
 */
async function startFailing(t: ExecutionContext, code: string) {
  const cluster = await processCluster(t, { nodes: 1, deferStart: true });
  const [flag, main] = [join(cluster.directory, 'flag'), join(cluster.directory, 'main.mjs')];
  const program = `
    import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    const { open } = fs;
    fs.open = (path, ...rest) => {
      if (String(path).endsWith('.wal.tmp') && fs.existsSync(${JSON.stringify(flag)}))
        rest.at(-1)(Object.assign(new Error('${code}'), { code: '${code}' }));
      else open(path, ...rest);
    };
    syncBuiltinESMExports();
    await import('${MAIN_URL}');`;
  writeFileSync(main, program);
  cluster.setBinary(1, main);
  const client = cluster.ensureRunning().client();
  await retryUntilDone(() => client.put('first', 1));
  writeFileSync(flag, '');
  return { cluster, client, flag };
}

/** Returns the error of the first write that fails. */
async function writeUntilFailure(client: Client): Promise<string> {
  try {
    for (let i = 0; i < 400; i += 1) await client.put(`${i}`, VALUE, { timeoutMs: 30_000 });
    return 'no write failed';
  } catch (error) {
    return `${error}`;
  }
}

test.serial('a node names an exceeded disk quota, and resumes once it is raised', async (t) => {
  const { cluster, client, flag } = await startFailing(t, 'EDQUOT');
  const cause = /cannot write: the disk quota .*\(EDQUOT\); raise/;
  t.regex(await writeUntilFailure(client), cause);
  await cluster.waitForLog(1, /"space\.full".*EDQUOT/);
  await eventually(async () => cause.test(JSON.stringify((await client.status()).health)));
  rmSync(flag);
  await retryUntilDone(() => client.put('last', VALUE));
  await cluster.waitForLog(1, /space\.available/);
});

test.serial('a node on a read-only file system exits, and names the cause', async (t) => {
  const { cluster, client } = await startFailing(t, 'EROFS');
  void writeUntilFailure(client);
  t.truthy(await cluster.waitForExit(1));
  await eventually(() => /mounted read-only/.test(cluster.log(1)));
});

const limitTest = testIf(spawnSync('prlimit', ['-V']).status === 0, 'prlimit', { isSerial: true });

for (const [file, bytes] of [
  ['log', 500_000],
  ['database', 6_000_000],
] as const) {
  limitTest(`a node whose ${file} reaches the file size limit exits, and names it`, async (t) => {
    const cluster = await processCluster(t, { nodes: 1 });
    const client = cluster.client();
    await retryUntilDone(() => client.put('first', 1));
    execFileSync('prlimit', ['--pid', `${cluster.pid(1)}`, `--fsize=${bytes}`]);
    void writeUntilFailure(client);
    t.truthy(await cluster.waitForExit(1));
    await eventually(() => /fatal/.test(cluster.log(1)));
    t.regex(cluster.log(1), /file size limit/);
  });
}
