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

/** The client of a build, and running nodes of the same build. */
export type Build = {
  readonly Client: typeof Client;
  /** The only node, or a follower among three. */
  readonly endpoint: string;
  /** With a follower, another client of it, which reads during each program. */
  readonly reader: Client | null;
  /** A client with a direct connection, which prepares and inspects the database. */
  readonly admin: Client;
  readonly clusterVersion: number;
  close(): Promise<void>;
};

/** `changes` must reach back to the start of any program, even after the database was emptied. */
const HISTORY_BYTES = 128 << 20;

/** A busy host must not cause an election, which would turn the follower into a leader. */
const ELECTION_MS = [4000, 5000];

/** Starts each node in its own process, and waits until they have enabled their highest cluster version. */
export async function startBuild(
  directory: string,
  versionMax = Infinity,
  size: 1 | 3 = 1,
): Promise<Build> {
  const load = (path: string) => import(pathToFileURL(resolve(directory, 'dist/lib', path)).href);
  const { Client } = (await load('client/client.js')) as Pick<Build, 'Client'>;
  const { NEWEST_VERSION } = await load('raft/membership/cluster-version.js');
  const clusterVersion = Math.min(versionMax, NEWEST_VERSION);
  const ids = [1, 2, 3].slice(0, size);
  const nodes = (await Promise.all(ids.map((id) => freeAddress(id)))).map(
    ({ http: _, ...it }) => it,
  );
  const data = mkdtempSync(join(tmpdir(), 'raftmq-'));
  const db = { historyBytes: HISTORY_BYTES };
  const settings = {
    data,
    nodes,
    clusterVersion,
    db,
    ...(size > 1 && { raft: { election: ELECTION_MS } }),
  };
  const main = new URL('./node-main.js', import.meta.url);
  const children = ids.map((id) =>
    fork(main, [directory, JSON.stringify(settings), `${id}`], { execArgv: [] }),
  );
  const exited = Promise.all(children.map((child) => once(child, 'exit')));
  const endpoints = nodes.map(({ client }) => client);
  const admin = new Client({ endpoints, timeoutMs: 60_000 });
  let reader: Client | null = null;
  const close = async (): Promise<void> => {
    await Promise.all([admin.close(), reader?.close()]);
    for (const child of children) child.kill('SIGKILL');
    await exited;
    removeDirectory(data);
  };
  try {
    await admin.delete('none');
    await eventually(async () => (await admin.status()).clusterVersion === clusterVersion);
    const endpoint = endpoints[Number((await admin.status()).leader) % size] as string;
    if (size > 1) reader = new Client({ endpoints: [endpoint], follow: false, timeoutMs: 60_000 });
    return { Client, endpoint, reader, admin, clusterVersion, close };
  } catch (reason) {
    await close();
    throw reason;
  }
}
