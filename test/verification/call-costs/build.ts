import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Client } from '../../../lib/client/client.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { removeDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

/** The client of a build, and a running node of the same build. */
export type Build = {
  readonly Client: typeof Client;
  readonly endpoint: string;
  /** A client with a direct connection, which prepares and inspects the database. */
  readonly admin: Client;
  readonly clusterVersion: number;
  close(): Promise<void>;
};

/** `changes` must reach back to the start of any program, even after the database was emptied. */
const HISTORY_BYTES = 128 << 20;

/** Starts a node in its own process, and waits until it has enabled its highest cluster version. */
export async function startBuild(directory: string, versionMax = Infinity): Promise<Build> {
  const load = (path: string) => import(pathToFileURL(resolve(directory, 'dist/lib', path)).href);
  const { Client } = (await load('client/client.js')) as Pick<Build, 'Client'>;
  const { NEWEST_VERSION } = await load('raft/membership/cluster-version.js');
  const clusterVersion = Math.min(versionMax, NEWEST_VERSION);
  const { http: _, ...address } = await freeAddress(1);
  const data = mkdtempSync(join(tmpdir(), 'raftmq-'));
  const settings = { data, nodes: [address], clusterVersion, db: { historyBytes: HISTORY_BYTES } };
  const args = [directory, JSON.stringify(settings)];
  const child = fork(new URL('./node-main.js', import.meta.url), args, { execArgv: [] });
  const exited = once(child, 'exit');
  const admin = new Client({ endpoints: [address.client], timeoutMs: 60_000 });
  const close = async (): Promise<void> => {
    await admin.close();
    child.kill('SIGKILL');
    await exited;
    removeDirectory(data);
  };
  try {
    await eventually(async () => (await admin.status()).clusterVersion === clusterVersion);
  } catch (reason) {
    await close();
    throw reason;
  }
  return { Client, endpoint: address.client, admin, clusterVersion, close };
}
