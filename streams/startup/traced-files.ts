import { createRequire } from 'node:module';

/**
 * Names the files that a node loads without an `import`. Nothing calls this function. File tracers,
 * such as `@vercel/nft` and that of Turbopack, copy the files that it requires along with their
 * dependencies, and skip those that are not installed.
 */
export function requireFilesForTracers(anyPath: string): void {
  const require = createRequire(import.meta.url);
  try {
    require('../embed/node-main.js');
    require('../worker/service-main.js');
    // lock.ts finds its addon through this file. Turbopack follows that code, but `@vercel/nft` needs
    // the paths below, which it accepts although the package does not export them.
    require('fs-native-extensions/package');
    require('fs-native-extensions/prebuilds/darwin-arm64/fs-native-extensions.node');
    require('fs-native-extensions/prebuilds/darwin-x64/fs-native-extensions.node');
    require('fs-native-extensions/prebuilds/linux-arm64/fs-native-extensions.node');
    require('fs-native-extensions/prebuilds/linux-x64/fs-native-extensions.node');
    require('zeromq/build/manifest.json');
    require(`zeromq/build/${anyPath}/addon.node`);
    require('lmdb');
    // lmdb resolves the main file of its platform's package, and then looks for an addon beside it.
    require('@lmdb/lmdb-darwin-arm64');
    require('@lmdb/lmdb-darwin-arm64/node.napi.node');
    require('@lmdb/lmdb-darwin-x64');
    require('@lmdb/lmdb-darwin-x64/node.napi.node');
    require('@lmdb/lmdb-linux-arm64');
    require('@lmdb/lmdb-linux-arm64/node.napi.glibc.node');
    require('@lmdb/lmdb-linux-arm64/node.napi.musl.node');
    require('@lmdb/lmdb-linux-x64');
    require('@lmdb/lmdb-linux-x64/node.napi.glibc.node');
    require('@lmdb/lmdb-linux-x64/node.napi.musl.node');
  } catch {
    // Bundlers treat a `require` in a `try` block as optional.
  }
}
