import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { spawnNode } from '../lib/cli/processes.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';

/** Returns a function that starts the nodes of the checkout that `--other` names. */
export function spawnFrom(checkout: string): typeof spawnNode {
  const main = findCommand(checkout);
  return (id, argv, onLine) => spawnNode(id, argv, onLine, main);
}

/** Returns the path of a checkout's `raftmq` command. */
export function findCommand(checkout: string): string {
  return findBuiltFile(checkout, 'dist/lib/cli/main.js');
}

/** Returns the module URL of a checkout's `raftmq/node`. */
export function findNodeLibrary(checkout: string): string {
  return pathToFileURL(findBuiltFile(checkout, 'dist/streams/index.js')).href;
}

function findBuiltFile(checkout: string, file: string): string {
  const path = resolve(checkout, file);
  if (!existsSync(path)) {
    throwConfigError(`--other ${checkout}: ${path} not found; build that checkout first`);
  }
  return path;
}

/** Returns the module URL of a checkout's client library. */
export function findLibrary(checkout: string): string {
  return pathToFileURL(resolve(checkout, 'dist/lib/client/client.js')).href;
}

type OtherBuild = RaftmqCluster & { readonly checkout: string };

/** Starts a cluster of each checkout in a comma-separated list, named after its directory. */
export async function startOtherBuilds(harness: Harness, list?: string): Promise<OtherBuild[]> {
  const clusters: OtherBuild[] = [];
  for (const [i, path] of list?.split(',').entries() ?? []) {
    const cluster = await harness.startCluster(`other-${i}`, { spawn: spawnFrom(path) });
    const checkout = resolve(path);
    clusters.push(Object.assign(cluster, { system: basename(checkout), checkout }));
  }
  return clusters;
}
