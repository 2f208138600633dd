import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname } from 'node:path';

/** Test files are listed from their sources, so that stale output of a deleted test does not run. */
function listFiles() {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.(test|slow)\.ts$/.test(path))
    .map((path) => `dist/test/${path.replaceAll('\\', '/').replace(/\.ts$/, '.js')}`);
}

/**
 * Matches the test files that share a process with the rest of their folder. Starting a process,
 * loading the product and compiling its hot functions take longer than most of these tests do.
 * Tests that depend on the timing of sockets keep a process per file.
 */
const GROUPED =
  /(dist\/test\/(?:unit\/[^/]+|integration\/(?:gateway|kv|storage)|verification\/simulation|e2e\/soak))\/.*\.test\.js$/;

/** Writes one module per folder that imports its test files, and returns those modules. */
function groupByFolder(files) {
  const folders = new Set(files.map((file) => GROUPED.exec(file)[1]));
  return [...folders].map((folder) => {
    const members = files.filter((file) => file.startsWith(`${folder}/`));
    const imports = members.map((file) => `import '.${file.slice(dirname(folder).length)}';\n`);
    mkdirSync(dirname(folder), { recursive: true });
    writeFileSync(`${folder}.test.js`, imports.join(''));
    return `${folder}.test.js`;
  });
}

/** Returns every test file. The scripts in package.json select among them by pattern. */
function selectFiles() {
  const files = listFiles();
  const isGrouped = (path) => GROUPED.test(path);
  // ava runs a file that is named on the command line only if it is listed.
  if (process.argv.some(isGrouped)) return files;
  return [...groupByFolder(files.filter(isGrouped)), ...files.filter((file) => !isGrouped(file))];
}

/** The slowest files start first, so that none of them runs alone at the end. */
const LONGEST = ['simulation', 'e2e/', 'integration/kv', 'fuzz/', 'diagnostics/', 'cli/start'];
const place = (file) => {
  const found = LONGEST.findIndex((part) => file.includes(part));
  return found === -1 ? LONGEST.length : found;
};

export default {
  files: selectFiles(),
  sortTestFiles: (a, b) => place(a) - place(b) || (a < b ? -1 : 1),
  // Files that start processes spend half of their time waiting.
  concurrency: availableParallelism() + 1,
  // No test needs these certificates, and Node.js 20 parses them at the start of every process.
  environmentVariables: { NODE_EXTRA_CA_CERTS: '' },
  // A worker thread that exits with an open ZeroMQ socket aborts the whole process.
  workerThreads: false,
  timeout: '120s',
};
