import './dist/lib/util/require-node.js';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, relative } from 'node:path/posix';

// The tests choose their own secrets, and must not use that of a real cluster.
delete process.env.RAFTMQ_SECRET;

/** Test files are listed from their sources, so that stale output of a deleted test does not run. */
function listFiles() {
  return readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.(test|slow|alone|long)\.ts$/.test(path))
    .map((path) => `dist/test/${path.replaceAll('\\', '/').replace(/\.ts$/, '.js')}`);
}

/**
 * Matches the test files that share a process with the rest of their folder. Starting a process,
 * loading the product and compiling its hot functions take longer than most of these tests do.
 */
const GROUPED =
  /^(dist\/test\/(?:(?:unit|integration)\/[^/]+|verification\/(?:previous-release|simulation)|e2e\/soak))\/.*\.test\.js$/;
/** These files need something of which a process has only one: its ZAP handler or its heap. */
const ALONE =
  /unit\/server\/heap-growth\.test|integration\/(?:client\/auth|streams\/slow-clients|transport\/(?:authenticator|reply-budget|retained-bytes|slow-consumers))\.test/;

/** Writes one module per folder that imports its test files, and returns those modules. */
function groupByFolder(files) {
  const folders = new Set(files.map((file) => GROUPED.exec(file)[1]));
  return [...folders].map((folder) => {
    const members = files.filter((file) => file.startsWith(`${folder}/`));
    const imports = ['dist/test/support/take-turns.js', ...members].map(
      (file) => `import './${relative(dirname(folder), file)}';\n`,
    );
    mkdirSync(dirname(folder), { recursive: true });
    writeFileSync(`${folder}.test.js`, imports.join(''));
    return `${folder}.test.js`;
  });
}

/** Returns the test files among which the command line selects. */
function selectFiles() {
  const files = listFiles();
  const isGrouped = (path) => GROUPED.test(path) && !ALONE.test(path);
  const all = [...groupByFolder(files.filter(isGrouped)), ...files.filter((it) => !isGrouped(it))];
  // ava compares each listed file with all others, which takes longer than a unit test does.
  const patterns = process.argv.slice(2).filter((arg) => arg.includes('dist/test/'));
  if (patterns.length > 0 && patterns.every((it) => files.includes(it))) return patterns;
  return patterns.some((it) => isGrouped(it.slice(it.indexOf('dist/test/')))) ? files : all;
}

/** The slowest files start first, so that none of them runs alone at the end. */
const LONGEST = [
  ...['client', 'queues', 'cli', 'streams', 'kv', 'gateway', 'embed', 'transport'].map(
    (it) => `integration/${it}.`,
  ),
  'e2e/systemd/',
  'simulation',
  'e2e/',
  'verification/',
  'integration/',
  'unit/kv',
];
const place = (file) => {
  const found = LONGEST.findIndex((part) => file.includes(part));
  return found === -1 ? LONGEST.length : found;
};

const IS_SLOW = process.argv.some((arg) => /\.(slow|alone|long)\./.test(arg));

export default {
  files: selectFiles(),
  sortTestFiles: (a, b) => place(a) - place(b) || (a < b ? -1 : 1),
  // Tests with sockets spend half of their time waiting, but a slow file runs several at once.
  concurrency: availableParallelism() + (IS_SLOW ? 2 : 3),
  require: ['./dist/test/support/tune-process.js'],
  // Many tests run nodes on their own thread, which a worker thread cannot do.
  workerThreads: false,
  // This ends a hang. One seed of the simulator can take more than a minute of CPU time.
  timeout: IS_SLOW ? '300s' : '120s',
};
