/** Loads the state machine of a build, which is this one or a release. */
import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { extractCommit } from './releases.ts';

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

/**
 * Compiles a commit with the tools of this checkout, and returns its directory. It gets the libraries
 * that it was released with, because it need not work with newer ones, and they affect its results.
 */
export function compileRelease(commit: string): string {
  const paths = [
    'config',
    'lib',
    'streams',
    'docs',
    'package.json',
    'package-lock.json',
    'tsconfig.json',
  ];
  const directory = extractCommit(commit, paths);
  const install = 'ci --omit=dev --omit=peer --ignore-scripts --prefer-offline --no-audit --silent';
  execFileSync('npm', install.split(' '), { cwd: directory, stdio: 'inherit' });
  symlinkSync(resolve('node_modules'), join(directory, '../node_modules'));
  const args = ['--project', directory, '--noCheck', '--declaration', 'false'];
  execFileSync(resolve('node_modules/.bin/tsc'), args, { stdio: 'inherit' });
  return directory;
}

/** Bundles the result of `compileRelease` as its package was, so that its processes start sooner. */
export function bundleRelease(commit: string, directory: string): void {
  const dashboard = ['--project', join(directory, 'lib/dashboard'), '--noCheck'];
  execFileSync(resolve('node_modules/.bin/tsc'), dashboard, { stdio: 'inherit' });
  const script = execFileSync('git', ['show', `${commit}:scripts/bundle.js`]);
  writeFileSync(join(directory, 'bundle.js'), script);
  const args = ['--input-type=module', '--eval', "await (await import('./bundle.js')).bundle()"];
  execFileSync(process.execPath, args, { cwd: directory, stdio: 'inherit' });
}
