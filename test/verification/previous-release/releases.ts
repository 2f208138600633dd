import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeDirectory } from '../../support/temporary.ts';

/** The commit of every release, oldest first. test/fixtures has data that each has written. */
export const RELEASES = {
  '0.1.0': 'b13c689',
  '0.2.0': 'b21ec64e',
  '0.3.0': 'a7c1807b',
  '0.4.0': 'c42af946',
  '0.5.0': '0581440b',
  '0.6.0': '10cb49af',
  '0.7.0': '939d0b7b',
  '0.8.0': 'a141d72d',
  '0.9.0': '3ad812dc',
} as const;

export type Release = keyof typeof RELEASES;

export const RELEASE_NAMES = Object.keys(RELEASES) as readonly Release[];

/** The release whose programs keep working, and from which a cluster upgrades node by node. */
export const LAST_RELEASE = RELEASE_NAMES.at(-1) as Release;

export function listReleasesSince(first: Release): readonly Release[] {
  return RELEASE_NAMES.slice(RELEASE_NAMES.indexOf(first));
}

/** The releases whose results for the random logs are recorded in test/fixtures. */
export const RECORDED_RELEASES = listReleasesSince('0.5.0');

/** Writes the files of a commit to a directory, whose own parent is removed when this process exits. */
export function extractCommit(commit: string, paths: readonly string[] = []): string {
  const parent = mkdtempSync(join(tmpdir(), 'raftmq-release-'));
  process.on('exit', () => removeDirectory(parent));
  const [archive, directory] = [join(parent, 'source.tar'), join(parent, 'release')];
  mkdirSync(directory);
  execFileSync('git', ['archive', '--output', archive, commit, ...paths], { stdio: 'pipe' });
  execFileSync('tar', ['-xf', archive, '-C', directory]);
  return directory;
}
