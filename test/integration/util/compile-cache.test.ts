import { execFileSync } from 'node:child_process';
import { chownSync, cpSync, existsSync, readdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const isCode = (path: string): boolean => !/\.(map|d\.ts)$/.test(path);

/** Copies the part of the package that `raftmq --version` needs. */
function copyPackage(t: ExecutionContext): string {
  const root = temporaryDirectory(t);
  for (const path of ['package.json', 'dist/chunks', 'dist/config', 'dist/lib'])
    cpSync(path, join(root, path), { recursive: true, filter: isCode });
  symlinkSync(resolve('node_modules'), join(root, 'node_modules'));
  return root;
}

/** Runs a command, and returns whether the package has a cache afterward. */
function runCommand(t: ExecutionContext, root: string): boolean {
  const TMPDIR = temporaryDirectory(t);
  execFileSync(process.execPath, [join(root, 'dist/lib/cli/main.js'), '--version'], {
    env: { TMPDIR },
  });
  t.deepEqual(readdirSync(TMPDIR), []);
  return existsSync(join(root, 'dist/.compile-cache'));
}

test('a command keeps its compiled code in the package, and not in a shared directory', (t) => {
  t.true(runCommand(t, copyPackage(t)));
});

testIf(process.getuid?.() === 0, 'root')(
  "root writes no cache into another user's package",
  (t) => {
    const root = copyPackage(t);
    chownSync(join(root, 'package.json'), 65_534, 65_534);
    t.false(runCommand(t, root));
  },
);
