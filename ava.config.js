import { readdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';

/** `npm run test:slow` runs the `.slow.ts` files, which would take `npm test` over five minutes. */
const suffix = process.env.npm_lifecycle_event === 'test:slow' ? '.slow.ts' : '.test.ts';

/**
 * Test files are listed from their sources, so that stale output of a deleted test does not run.
 */
const files = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith(suffix))
  .map((path) => `dist/test/${path.replaceAll('\\', '/').replace(/\.ts$/, '.js')}`);

/** The slowest files start first, so that none of them runs alone at the end. */
const LONGEST = ['e2e/', 'simulation/', 'fuzz/', 'model-check/', 'diagnostics/', 'cli/start'];
const place = (file) => {
  const found = LONGEST.findIndex((part) => file.includes(part));
  return found === -1 ? LONGEST.length : found;
};

export default {
  files,
  sortTestFiles: (a, b) => place(a) - place(b) || (a < b ? -1 : 1),
  // Files that start processes spend half of their time waiting.
  concurrency: availableParallelism() + 1,
  // A worker thread that exits with an open ZeroMQ socket aborts the whole process.
  workerThreads: false,
  timeout: '120s',
};
