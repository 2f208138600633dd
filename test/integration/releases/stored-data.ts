/** Opens the archives `release-*.tar.gz`, which test/fixtures/README.md describes. */
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { readPageCacheId } from '../../../lib/kv/lmdb/page-cache.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { readInode } from '../../../lib/storage/data-dir/nodes.ts';
import { freeAddress, type LocalAddress } from '../../../lib/util/free-ports.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import type { Release } from '../../verification/previous-release/releases.ts';
import type { Fields } from '../../verification/previous-release/replica.ts';
import type { Contents } from '../../verification/previous-release/stored-data/scenario.ts';
import { command } from '../cli/command.ts';

/** A spurious election does no harm to these tests, and each of them waits for a first one. */
const FAST_ELECTIONS = { heartbeat: 30, election: [150, 300] };
const SMALL_SEGMENTS = { segmentBytes: 4 << 20 };

/**
 * Extracts an archive as if its processes had just been killed here. A node would otherwise discard a
 * database from another boot, and ignore the records of another directory.
 */
export function extract(t: ExecutionContext, release: Release): { root: string; contents: Fields } {
  const root = temporaryDirectory(t);
  execFileSync('tar', ['-xzf', `test/fixtures/release-${release}.tar.gz`, '-C', root]);
  const { boot, mount } = readPageCacheId(root);
  for (const file of globSync(`${root}/*/*/db/{stamp.json,shutdown-marker}`))
    replaceFields(file, { boot, mount });
  for (const file of globSync(`${root}/*/*/{options,neighbors}`))
    replaceFields(file, { inode: readInode(dirname(file)) });
  return { root, contents: JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8')) };
}

function replaceFields(file: string, fields: Fields): void {
  const replace = (name: string, value: unknown): unknown => fields[name] ?? value;
  writeFileSync(file, JSON.stringify(JSON.parse(readFileSync(file, 'utf8')), replace));
}

/** Runs a `raftmq` command that must succeed, and returns its output. */
export async function run(t: ExecutionContext, ...argv: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await command(...argv).finish();
  t.is(code, 0, `raftmq ${argv.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Returns a cluster on free ports whose nodes have not started, with the path of its configuration file. */
export async function createCluster(
  t: ExecutionContext,
  data: string,
  size: number,
  name = 'kept',
) {
  const nodes: Omit<LocalAddress, 'http'>[] = [];
  for (let id = 1; id <= size; id += 1) {
    const { http: _, ...address } = await freeAddress(id);
    nodes.push(address);
  }
  const settings = { cluster: name, data, nodes, raft: FAST_ELECTIONS, wal: SMALL_SEGMENTS };
  const file = `${data}.json`;
  writeFileSync(file, JSON.stringify(settings));
  const cluster = new InProcessCluster(createConfig(settings));
  t.teardown(() => cluster.close());
  /** The errors that the nodes log, and their reasons to discard a database. */
  const problems: string[] = [];
  const logger = createLogger((level, event, fields) => {
    if (level === 'error' || event === 'database.note')
      problems.push(`${event} ${JSON.stringify(fields)}`);
  });
  const connect = ({ client }: { readonly client: string }): Client =>
    cluster.client({ endpoints: [client], follow: false });
  return {
    file,
    problems,
    /** Starts the given nodes, or else all, and returns a client of each. */
    async start(...ids: readonly number[]): Promise<readonly [Client, ...Client[]]> {
      const started = nodes.filter(({ id }) => ids.length === 0 || ids.includes(id));
      await Promise.all(started.map(({ id }) => cluster.boot(id, {}, logger)));
      return started.map(connect) as [Client, ...Client[]];
    },
  };
}

/** Checks that each node reads what the release has read. Newer replies may have further fields. */
export async function checkContents(
  t: ExecutionContext,
  clients: readonly Client[],
  { reads }: Contents,
): Promise<void> {
  for (const client of clients) {
    for (const { op, args, reply } of reads) {
      const found = await client.request(op, args);
      t.deepEqual(selectFields(found, reply), reply, `${op} ${JSON.stringify(args)}`);
    }
  }
}

/** Returns the fields that `model` has. Unlike `t.like`, it keeps every item of a list. */
function selectFields(value: unknown, model: unknown): unknown {
  if (typeof value !== 'object' || typeof model !== 'object' || !value || !model) return value;
  const select = (name: string | number): unknown =>
    selectFields((value as Fields)[name], (model as Fields)[name]);
  if (Array.isArray(value)) return value.map((_, i) => select(i));
  return Object.fromEntries(Object.keys(model).map((name) => [name, select(name)]));
}

export async function untilNewestVersion(client: Client): Promise<void> {
  await eventually(async () => (await client.status()).clusterVersion === NEWEST_VERSION);
}

/** Checks that the cluster accepts a key, and runs a job that only cluster version 10 can store. */
export async function checkNewWrites(t: ExecutionContext, client: Client): Promise<void> {
  await client.put('new', 'value');
  t.is((await client.get('new'))?.value, 'value');
  const queue = client.queue('new');
  const { id } = await queue.publish('job', { group: 'group' });
  const { lease } = await client.grantLease(600_000);
  const { claim, jobs } = await client.request('queue.take', { queue: 'new', lease });
  t.like(jobs, [{ id, value: 'job' }]);
  await client.request('queue.ack', { queue: 'new', claim, ids: [id] });
  t.like(await queue.info(), { ready: 0, running: 0, acknowledged: 1 });
}

/** Checks that a cluster has the contents, reaches the newest version and accepts new writes. */
export async function checkCluster(
  t: ExecutionContext,
  clients: readonly [Client, ...Client[]],
  contents: Contents,
): Promise<void> {
  await untilNewestVersion(clients[0]);
  await checkContents(t, clients, contents);
  await checkNewWrites(t, clients[0]);
}
