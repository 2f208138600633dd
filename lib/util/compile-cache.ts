import { statSync } from 'node:fs';
import module from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Keeps the compiled code of the modules that this process loads from now on, for its next start. It
 * is only for a process of raftmq's own.
 *
 * The cache is in the package, because any user could plant code in the default, a temporary
 * directory. Only the package's owner uses it, so that root leaves no files in another user's project.
 */
export function cacheCompiledCode(): void {
  // The path is relative to the compiled file in dist/lib/util.
  const manifest = fileURLToPath(new URL('../../../package.json', import.meta.url));
  if (statSync(manifest).uid !== process.geteuid?.()) return;
  module.enableCompileCache(join(manifest, '../dist/.compile-cache'));
}
