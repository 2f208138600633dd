import { createRequire } from 'node:module';
import type * as Lmdb from 'lmdb';
import { throwConfigError } from '../../util/config-errors.ts';

/** Loads lmdb. An `import` could not explain why its addon, an optional dependency, is missing. */
export function loadLmdb(): typeof Lmdb {
  try {
    return createRequire(import.meta.url)('lmdb');
  } catch (error) {
    return throwConfigError(
      `cannot load the addon of lmdb, which a node needs: ${(error as Error).message.split('\n')[0]}. ` +
        'Install raftmq on this system with its optional dependencies, as `npm install --include=optional` ' +
        'does. It requires macOS, or Linux with glibc 2.34+ (Debian 12, Ubuntu 22.04, RHEL 9) or musl',
    );
  }
}
