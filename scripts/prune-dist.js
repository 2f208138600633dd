/**
 * Deletes the files in dist/ that have no source, so that `npm pack` ships no stale modules. tsc never
 * removes the output of a deleted or moved file. Current output stays in place, because nodes may be
 * running from this checkout.
 */
import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';

const OUTPUT_EXTENSION = /\.(?:(c?)js(?:\.map)?|d\.(c?)ts)$/;

for (const path of readdirSync('dist', { recursive: true, encoding: 'utf8' })) {
  const output = join('dist', path);
  if (/^(?:chunks|commonjs|unbundled)\b/.test(path)) continue; // The build scripts manage these.
  if (path.endsWith('.tsbuildinfo') || statSync(output).isDirectory()) continue;
  const hasSource =
    OUTPUT_EXTENSION.test(path) && existsSync(path.replace(OUTPUT_EXTENSION, '.$1$2ts'));
  if (!hasSource) rmSync(output);
}
