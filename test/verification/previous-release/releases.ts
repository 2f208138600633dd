import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeDirectory } from '../../support/temporary.ts';

/** The commits of the releases whose results are recorded in test/fixtures, oldest first. */
export const RECORDED_RELEASES = {
  '0.5.0': '0581440b',
  '0.6.0': '10cb49af',
  '0.7.0': '939d0b7b',
  '0.8.0': 'a141d72d',
  '0.9.0': '3ad812dc',
} as const;

/** Every released commit, oldest first. */
export const RELEASED_COMMITS: readonly string[] = [
  'b13c689',
  'b21ec64e',
  'a7c1807b',
  'c42af946',
  ...Object.values(RECORDED_RELEASES),
];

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
