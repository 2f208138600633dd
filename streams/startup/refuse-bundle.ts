/**
 * Throws if a bundler has inlined this module. A node needs native addons, starts processes and threads
 * from its own files, and reads other files of the package. Entry points import this module first,
 * because their dependencies fail in a bundle with errors that do not name the cause.
 */
import { existsSync } from 'node:fs';

declare const __webpack_require__: unknown;

function isBundled(): boolean {
  // webpack replaces `import.meta.url` with the URL of the original file.
  if (typeof __webpack_require__ !== 'undefined') return true;
  // The URL is undefined in a CommonJS bundle, and that of the bundle in an ES module.
  const url = import.meta.url ?? '';
  return !/\/refuse-bundle\.[jt]s(?:\?|$)/.test(url) || !existsSync(new URL(url));
}

if (isBundled()) {
  throw new Error(
    'raftmq/node and raftmq/testing cannot run from a bundle, because a node loads native addons ' +
      'and other files of the package. Leave raftmq external and install it next to the bundle: ' +
      "use --external:raftmq with esbuild, or serverExternalPackages: ['raftmq'] in Next.js",
  );
}
