import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { spawnNode } from '../lib/cli/processes.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { createControl, THIS_BUILD } from './this-build.ts';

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

export type Build = { readonly system: string; readonly checkout: string };

/**
 * Returns the builds that this one is compared with: each checkout in a comma-separated list, named
 * after its directory, and then the control. Without a list, there are none.
 */
export function listOtherBuilds(harness: Harness, list?: string): readonly Build[] {
  if (list === undefined) return [];
  const checkouts = [...list.split(',').map((path) => resolve(path)), createControl(harness)];
  return checkouts.map((checkout) => ({ system: basename(checkout), checkout }));
}

/** Returns this build, followed by those of `listOtherBuilds`. */
export function listBuilds(harness: Harness, list?: string): readonly Build[] {
  return [{ system: 'raftmq', checkout: THIS_BUILD }, ...listOtherBuilds(harness, list)];
}

/** Returns this checkout and, if there is another, that one and the control. */
export function listCheckouts(harness: Harness, other?: string): readonly string[] {
  return other === undefined ? [THIS_BUILD] : [THIS_BUILD, other, createControl(harness)];
}

/** Starts a cluster of each build of `listOtherBuilds`. */
export async function startOtherBuilds(
  harness: Harness,
  list?: string,
): Promise<(RaftmqCluster & { readonly checkout: string })[]> {
  const clusters = [];
  for (const [i, build] of listOtherBuilds(harness, list).entries()) {
    const cluster = await harness.startCluster(`other-${i}`, { spawn: spawnFrom(build.checkout) });
    clusters.push(Object.assign(cluster, build));
  }
  return clusters;
}
