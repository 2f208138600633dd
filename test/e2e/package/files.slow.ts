import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';

function listFiles(root: string): readonly string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}

/** Creates a temporary directory that holds the given files, all empty. */
function createTree(t: ExecutionContext, files: readonly string[]): string {
  const root = mkdtempSync(join(tmpdir(), 'raftmq-package-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  for (const file of files) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), '');
  }
  return root;
}

test('the package contains every module and static file of the product, and no tests or maps', (t) => {
  const sources = ['config', 'lib', 'streams', 'examples', 'monitoring'].flatMap(listFiles);
  const required = sources
    .filter((path) => !/tsconfig\.json$|__pycache__/.test(path))
    .flatMap((path) => {
      const [, name, c] = /^(.*)\.(c?)ts$/.exec(path) ?? [];
      return name ? [`dist/${name}.${c}js`, `dist/${name}.d.${c}ts`] : [path];
    })
    .concat('dist/chunks/node.js');
  const unwanted = ['dist/test/a.js', 'dist/lib/a.js.map', 'dist/lib/a/.tsbuildinfo', 'lib/a.ts'];
  unwanted.push('dist/chunks/node.js.map', 'dist/unbundled/lib/a.js');
  // The skeleton has no scripts, so packing it cannot start a build while other tests run.
  const root = createTree(t, [...required, ...unwanted]);
  const { name, version, files } = JSON.parse(readFileSync('package.json', 'utf8'));
  writeFileSync(join(root, 'package.json'), JSON.stringify({ name, version, files }));
  const report = execFileSync('npm', ['pack', '--dry-run', '--json'], { cwd: root, stdio: 'pipe' });
  const packed: string[] = JSON.parse(`${report}`)[0].files.map(
    ({ path }: { path: string }) => path,
  );
  t.true(required.includes('dist/lib/cli/main.js'));
  t.deepEqual(packed.sort(), [...required, 'package.json'].sort());
});

test('pruning deletes build output that has no source and keeps the rest', (t) => {
  const kept = [
    'lib/a.ts',
    'dist/.tsbuildinfo',
    'dist/lib/a.js',
    'dist/lib/a.js.map',
    'dist/lib/a.d.ts',
    'lib/c.cts',
    'dist/lib/c.cjs',
    'dist/lib/c.d.cts',
    'dist/chunks/node.js',
    'dist/unbundled/lib/a.js',
  ];
  const root = createTree(t, [...kept, 'dist/lib/b.js', 'dist/old/a.d.ts', 'dist/.npmignore']);
  execFileSync(process.execPath, [resolve('scripts/prune-dist.js')], { cwd: root });
  t.deepEqual(listFiles(root).toSorted(), kept.map((path) => join(root, path)).sort());
});
