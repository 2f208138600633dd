import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test from 'ava';

const FILES_MAX = 250;
/** Matches the syntax that loads a file. */
const REFERENCE =
  /\b(?:from |import |(?:import|require|resolve|URL)\()['"`](\.[^'"`]*\w)['"`](?:, importMetaOf\(['"]([^'"]+))?/g;

const { name, version, files, bin, exports } = JSON.parse(readFileSync('package.json', 'utf8'));

/** Packs a copy without scripts, so that no version of npm starts a build while other tests run. */
function listPackedFiles(): ReadonlySet<string> {
  const cwd = mkdtempSync(join(tmpdir(), 'raftmq-package-'));
  try {
    const tops = files.map((path: string) => /[\w.]+/.exec(path)?.[0]);
    for (const top of new Set<string>([...tops, 'README.md', 'LICENSE', '.gitignore'])) {
      cpSync(top, join(cwd, top), { recursive: true });
    }
    writeFileSync(join(cwd, 'dist/lib/stale.js'), '');
    writeFileSync(join(cwd, 'package.json'), JSON.stringify({ name, version, files }));
    const report = execFileSync('npm', ['pack', '--dry-run', '--json'], { cwd, stdio: 'pipe' });
    return new Set(JSON.parse(`${report}`)[0].files.map(({ path }: { path: string }) => path));
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

const packed = listPackedFiles();

test(`the package has at most ${FILES_MAX} files, and no tests, maps, sources or stale output`, (t) => {
  t.true(packed.size <= FILES_MAX, `it has ${packed.size}; this test needs "npm run build"`);
  const unwanted =
    /^dist\/(test|bench|declarations|unbundled|lib\/stale)|\.map$|tsbuildinfo$|^lib\/.*\.ts$/;
  t.deepEqual(
    [...packed].filter((path) => unwanted.test(path)),
    [],
  );
});

test('the package has its entry points, examples and static files', (t) => {
  const sources = ['config', 'lib', 'streams', 'examples', 'monitoring']
    .flatMap((root) => readdirSync(root, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
  const required = [
    // Service files and scripts of users name these paths.
    'dist/lib/cli/main.js',
    'dist/lib/client/client.js',
    'dist/streams/index.js',
    ...(JSON.stringify([bin, exports]).match(/dist\/[^"]+/g) ?? []),
    ...sources
      .map((path) => path.replace(/^(examples\/[^/]*)\.ts$/, 'dist/$1.js'))
      .filter((path) => !/\.c?ts$|tsconfig\.json$|__pycache__/.test(path)),
  ];
  t.deepEqual(
    required.filter((path) => !packed.has(path)),
    [],
  );
});

test('no packed module or declaration refers to a file that is missing', (t) => {
  const modules = [...packed].filter((path) => /^dist\/.*\.c?[jt]s$/.test(path));
  const references = modules.flatMap((from) =>
    [...readFileSync(from, 'utf8').matchAll(REFERENCE)].map(([, path = '', original]) => {
      const target = from.endsWith('ts') ? path.replace(/\.(c?)[jt]s$/, '.d.$1ts') : path;
      // A URL in the CommonJS copy is relative to the original module.
      return { from, to: join(dirname(original ? `dist/${original}` : from), target) };
    }),
  );
  t.true(references.length > modules.length);
  t.deepEqual(
    references.filter(({ to }) => !packed.has(to)),
    [],
  );
});

test('no packed page links to a file that is missing', (t) => {
  const links = [...packed]
    .filter((path) => path.endsWith('.md'))
    .flatMap((from) =>
      [...readFileSync(from, 'utf8').matchAll(/\]\((?!\w+:)([^)#\s]+)/g)].map(([, link = '']) => {
        return { from, to: join(dirname(from), link) };
      }),
    );
  const isPacked = (to: string): boolean =>
    packed.has(to) || packed.values().some((path) => path.startsWith(join(to, '/')));
  // The README is mostly read in the repository, where it must lead to the internals.
  const leadsToInternals = ({ from, to }: { from: string; to: string }): boolean =>
    from === 'README.md' && /^docs\/internals\/|^CONTRIBUTING\.md$/.test(to);
  t.true(links.length > 100);
  t.deepEqual(
    links.filter((link) => !isPacked(link.to) && !leadsToInternals(link)),
    [],
    'name a page of the repository by its path, as in `docs/internals/testing.md`',
  );
});
