import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/** Test files by their sources, so that what a deleted test left in dist/ is not run. */
const files = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => `dist/test/${path.replaceAll('\\', '/').replace(/\.ts$/, '.js')}`);

/** What takes longest is begun first, so that nothing long is left alone at the end. */
const LONGEST = ['e2e/', 'simulation/', 'fuzz/', 'model-check/', 'diagnostics/', 'cli/start'];
const place = (file) => {
  const found = LONGEST.findIndex((part) => file.includes(part));
  return found === -1 ? LONGEST.length : found;
};

export default {
  files,
  sortTestFiles: (a, b) => place(a) - place(b) || (a < b ? -1 : 1),
  // files that start processes wait for them half of the time
  concurrency: availableParallelism() + 1,
  // a worker thread that ends with a ZeroMQ socket open aborts the whole process
  workerThreads: false,
  timeout: '120s',
};
