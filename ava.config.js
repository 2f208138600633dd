import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/** Test files are listed from their sources, so that stale output of a deleted test does not run. */
function listFiles() {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.(test|slow)\.ts$/.test(path))
    .map((path) => `dist/test/${path.replaceAll('\\', '/').replace(/\.ts$/, '.js')}`);
}

/**
 * Writes one module per folder that imports its test files, and returns those modules. ava starts a
 * process for each file, which takes longer than most unit tests do.
 */
function groupByFolder(files) {
  const folders = new Set(files.map((file) => file.split('/')[3]));
  mkdirSync('dist/test/unit', { recursive: true });
  return [...folders].map((folder) => {
    const group = `dist/test/unit/${folder}`;
    const members = files.filter((file) => file.startsWith(`${group}/`));
    const imports = members.map((file) => `import './${folder}${file.slice(group.length)}';\n`);
    writeFileSync(`${group}.test.js`, imports.join(''));
    return `${group}.test.js`;
  });
}

/** Returns every test file. The scripts in package.json select among them by pattern. */
function selectFiles() {
  const files = listFiles();
  const isUnit = (path) => /dist\/test\/unit\/[^/]+\//.test(path);
  // ava runs a file that is named on the command line only if it is listed.
  if (process.argv.some(isUnit)) return files;
  return [...groupByFolder(files.filter(isUnit)), ...files.filter((file) => !isUnit(file))];
}

/** The slowest files start first, so that none of them runs alone at the end. */
const LONGEST = ['e2e/', 'simulation/', 'fuzz/', 'model-check/', 'diagnostics/', 'cli/start'];
const place = (file) => {
  const found = LONGEST.findIndex((part) => file.includes(part));
  return found === -1 ? LONGEST.length : found;
};

export default {
  files: selectFiles(),
  sortTestFiles: (a, b) => place(a) - place(b) || (a < b ? -1 : 1),
  // Files that start processes spend half of their time waiting.
  concurrency: availableParallelism() + 1,
  // A worker thread that exits with an open ZeroMQ socket aborts the whole process.
  workerThreads: false,
  timeout: '120s',
};
