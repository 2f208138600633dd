/** Loads the state machine of a build, which is this one or a release. */
import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

/** The commit of release 0.5.0. */
export const PREVIOUS_RELEASE = '0581440b';

/** Each build encodes its own replies, because they contain instances of its classes. */
export type Build = typeof import('../../../lib/kv/state-machine.ts') &
  typeof import('../../../lib/protocol/client/request.ts') &
  typeof import('../../../lib/raft/log/entry.ts') &
  typeof import('../../../lib/raft/membership/cluster-version.ts') &
  typeof import('../../../lib/sim/env/tables-memory.ts') &
  typeof import('../../../lib/storage/state-machine.ts') & { readonly release: string };

const MODULES = [
  'kv/state-machine',
  'protocol/client/request',
  'raft/log/entry',
  'raft/membership/cluster-version',
  'sim/env/tables-memory',
  'storage/state-machine',
];

export async function loadBuild(directory: string): Promise<Build> {
  const urls = MODULES.map((name) => pathToFileURL(resolve(directory, `dist/lib/${name}.js`)));
  const modules = await Promise.all(urls.map(({ href }) => import(href)));
  const { version } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  return Object.assign({ release: version }, ...modules);
}

/** Compiles the previous release from the git history into an empty directory. */
export function compilePreviousRelease(directory: string): void {
  const archive = join(directory, 'source.tar');
  const run = (command: string, ...args: readonly string[]): void =>
    void execFileSync(command, args, { stdio: 'inherit' });
  const paths = ['config', 'lib', 'streams', 'package.json', 'tsconfig.json'];
  run('git', 'archive', '--output', archive, PREVIOUS_RELEASE, ...paths);
  run('tar', '-xf', archive, '-C', directory);
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
  run(resolve('node_modules/.bin/tsc'), '--project', directory, '--noCheck');
}
