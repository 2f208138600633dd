import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const files = Object.values<{ readonly default?: string }>(exports).flatMap(
  (target) => target.default ?? [],
);

/** The path of each entry point in dist/, and of its copy in dist/commonjs. */
export const ENTRY_POINTS: readonly string[] = [...new Set(files)].map((file) =>
  relative('dist', file),
);
