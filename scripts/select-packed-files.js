/**
 * Writes .npmignore files, so that the package has only the files in dist/ that a user can load. The
 * others stay in the checkout, where tests import them.
 */
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path/posix';

const PACKED_PATHS = JSON.parse(readFileSync('package.json', 'utf8')).files;
/** The CommonJS copy is built from the entry points, so it needs no selection. */
const FOLDERS = PACKED_PATHS.filter((path) => path.startsWith('dist/') && path !== 'dist/commonjs');

/** Matches any quoted relative path, whether an import, a worker or a child process uses it. */
const RELATIVE_PATH = /['"`](\.\.?\/[\w./-]+)['"`]/g;
const NAMED_PATH = /\bdist\/[\w./-]+\.[jt]s\b/g;

const isFile = (path) => statSync(path, { throwIfNoEntry: false })?.isFile();

function listFiles(path) {
  if (isFile(path)) return [path];
  return existsSync(path) ? readdirSync(path).flatMap((name) => listFiles(join(path, name))) : [];
}

/** Returns the examples, and the files that package.json or another file of the package names. */
function listRoots() {
  const texts = ['package.json', 'README.md', ...PACKED_PATHS]
    .filter((path) => !path.startsWith('dist/'))
    .flatMap(listFiles);
  return [
    ...texts.flatMap((path) => readFileSync(path, 'latin1').match(NAMED_PATH) ?? []),
    ...listFiles('examples').map((path) => join('dist', path.replace(/\.ts$/, '.js'))),
  ];
}

function listReferences(file) {
  const paths = [...readFileSync(file, 'utf8').matchAll(RELATIVE_PATH)].map(([, path]) =>
    join(dirname(file), path),
  );
  const isDeclaration = /\.d\.c?ts$/.test(file);
  return isDeclaration ? paths.map((path) => path.replace(/\.(c?)[jt]s$/, '.d.$1ts')) : paths;
}

/** Deletes the selection, so that npm packs every module. */
export function clearSelection(paths = FOLDERS) {
  for (const folder of paths.filter((path) => existsSync(join(path, '.npmignore')))) {
    rmSync(join(folder, '.npmignore'));
    clearSelection(readdirSync(folder).map((name) => join(folder, name)));
  }
}

export function selectPackedFiles() {
  // npm tries every rule of a folder on every file below it, so one long list would be slow.
  const rulesByFolder = new Map();
  const reached = new Set(listRoots());
  for (const file of reached) {
    if (!FOLDERS.some((folder) => file.startsWith(`${folder}/`)) || !isFile(file)) continue;
    for (const reference of listReferences(file)) reached.add(reference);
    for (let path = file; !FOLDERS.includes(path); path = dirname(path)) {
      const rules = rulesByFolder.get(dirname(path)) ?? new Set(['/*']);
      rulesByFolder.set(dirname(path), rules.add(`!/${basename(path)}`));
    }
  }
  clearSelection();
  for (const [folder, rules] of rulesByFolder) {
    writeFileSync(join(folder, '.npmignore'), `${[...rules].join('\n')}\n`);
  }
}
