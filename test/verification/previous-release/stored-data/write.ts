/**
 * Compiles releases from the git history, and lets each write test/fixtures/release-NAME.tar.gz:
 *
 *     node dist/test/verification/previous-release/stored-data/write.js NAME...
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { removeDirectory } from '../../../support/temporary.ts';
import { eventually } from '../../../support/wait.ts';
import { compileRelease } from '../build.ts';
import { listReleasesSince, RELEASES, type Release } from '../releases.ts';
import { SETTINGS } from './application.ts';
import { type Contents, readAll, type Send, writeKeys, writeRest } from './scenario.ts';

/** A compiled release, and the directory that becomes its archive. */
type Writer = { readonly build: string; readonly cwd: string };

type Cluster = {
  readonly data: string;
  readonly size: number;
  readonly clusterVersion: number;
  /** The number of nodes that start. All do by default. */
  readonly started?: number;
  readonly settings?: object;
};

/** The files that only describe the running process, or are large and hold no data. */
const OMITTED = ['lock', 'reserve', 'data.mdb-lock', 'endpoints', '.gitignore', 'config.json'];

const command = ({ build }: Writer): string => join(build, 'dist/lib/cli/main.js');

function run(writer: Writer, ...args: readonly string[]): string {
  const options = { cwd: writer.cwd, encoding: 'utf8' } as const;
  return execFileSync(process.execPath, [command(writer), ...args], options);
}

/** Runs the nodes of a cluster while `use` does, and then kills them. */
async function withNodes<T>(
  writer: Writer,
  { data, size, clusterVersion, started = size, settings }: Cluster,
  use: (send: Send) => Promise<T>,
): Promise<T> {
  // The logs keep these ports, so they are outside the range in which tests listen.
  const nodes = Array.from({ length: size }, (_, i) => {
    const [peer, client, events] = [9610, 9620, 9630].map((it) => `tcp://127.0.0.1:${it + i + 1}`);
    return { id: i + 1, peer, client, events };
  });
  const wal = { segmentBytes: SETTINGS['wal.segmentBytes'] };
  const limits = { valueBytes: SETTINGS['client.valueBytes'] };
  const config = { cluster: 'kept', data, nodes, wal, client: limits, ...settings };
  writeFileSync(join(writer.cwd, 'config.json'), JSON.stringify(config));
  const children = nodes.slice(0, started).map(({ id }) => {
    const args = [command(writer), 'node', '--id', `${id}`, '--config', 'config.json'];
    return spawn(process.execPath, args, { cwd: writer.cwd, stdio: ['ignore', 'ignore', 2] });
  });
  const exits = children.map((child) => once(child, 'exit'));
  const { Client } = await import(join(writer.build, 'dist/lib/client/client.js'));
  const endpoints = nodes.slice(0, started).map(({ client }) => client);
  const client = new Client({ endpoints, timeoutMs: 30_000 });
  const send: Send = (op, args = {}) => client.request(op, args);
  try {
    await send('get', { key: 'ready' });
    await eventually(async () => (await send('status'))['clusterVersion'] === clusterVersion);
    return await use(send);
  } finally {
    await client.close();
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(exits);
  }
}

/** A single node has a snapshot between its writes, whereas several have everything in their logs. */
async function writeCluster(writer: Writer, cluster: Cluster): Promise<Contents> {
  const { data, size, clusterVersion } = cluster;
  const duplicate = await withNodes(writer, cluster, async (send) => {
    const write = await writeKeys(send, clusterVersion);
    if (size === 1) await send('snapshot');
    await writeRest(send, clusterVersion);
    return write;
  });
  // The release reads a copy, so that the archive has the directories as the crash left them.
  const copy = join(writer.cwd, 'copy');
  cpSync(join(writer.cwd, data), copy, { recursive: true });
  const reads = await withNodes(writer, { ...cluster, data: 'copy' }, async (send) => {
    if (size === 1)
      run(writer, 'backup', 'copy/1', '--out', `${data}.backup`, '--config', 'config.json');
    return await readAll(send, clusterVersion);
  });
  removeDirectory(copy);
  return { clusterVersion, reads, duplicate };
}

function writeEmbedded({ build, cwd }: Writer, ...args: readonly string[]): unknown {
  const program = fileURLToPath(new URL('./embedded.js', import.meta.url));
  const { stdout, stderr } = spawnSync(process.execPath, [program, build, ...args], { cwd });
  if (stdout.length === 0) throw new Error(`the embedded node has failed: ${stderr}`);
  return JSON.parse(`${stdout}`);
}

function writeToken(writer: Writer): string {
  const grants = ['--allow', 'read:plain', '--allow', 'publish:jobs'];
  return run(writer, 'tokens', 'add', 'shop', '--tokens', 'tokens.json', ...grants).trim();
}

async function writeArchive(release: Release, build: string): Promise<void> {
  const writer = { build, cwd: mkdtempSync(join(tmpdir(), 'raftmq-fixture-')) };
  const isSince = (first: Release): boolean => listReleasesSince(first).includes(release);
  const clusterVersion = listReleasesSince('0.1.0').indexOf(release) + 2;
  const clusters: Cluster[] = [
    { data: 'one', size: 1, clusterVersion },
    { data: 'three', size: 3, clusterVersion },
  ];
  const contents: Record<string, unknown> = {};
  if (release === '0.9.0') {
    clusters.push(
      { data: 'pinned', size: 3, clusterVersion: 6, settings: { clusterVersion: 6 } },
      { data: 'incomplete', size: 3, clusterVersion: 1, started: 2 },
    );
    contents['shared-pinned'] = writeEmbedded(writer, 'shared', 'shared-pinned', '8');
  }
  for (const cluster of clusters) contents[cluster.data] = await writeCluster(writer, cluster);
  if (isSince('0.3.0')) contents['machine'] = writeEmbedded(writer, 'machine', 'machine');
  if (isSince('0.6.0')) contents['shared'] = writeEmbedded(writer, 'shared', 'shared');
  if (isSince('0.6.0')) contents['token'] = writeToken(writer);
  writeFileSync(join(writer.cwd, 'contents.json'), JSON.stringify(contents, null, 2));
  const archive = resolve(`test/fixtures/release-${release}.tar.gz`);
  const flags = ['--owner=0', '--group=0', '--numeric-owner', '--sort=name'];
  const omitted = OMITTED.map((name) => `--exclude=${name}`);
  execFileSync('tar', [...flags, ...omitted, '-C', writer.cwd, '-czf', archive, '.']);
  removeDirectory(writer.cwd);
  console.log(`wrote ${archive}`);
}

for (const release of process.argv.slice(2) as Release[])
  await writeArchive(release, compileRelease(RELEASES[release]));
