import { createRequire } from 'node:module';
import type * as Msgpackr from 'msgpackr';
import standalone from './standalone.cts';

/**
 * A private instance of the msgpackr module. Its extension table and its output buffer are module
 * state. With a shared instance, an application's `addExtension` or `useBuffer` would change what
 * raftmq writes, and the extensions of raftmq would change what the application writes.
 */
export const msgpackr: typeof Msgpackr = isBundled() ? loadStandalone() : loadPrivateInstance();

/**
 * A bundle has no `node_modules` from which to load a private instance, so it uses the standalone
 * build. That build has its own module state too, but lacks the native string decoder.
 * `import.meta.url` is undefined in a CommonJS bundle.
 */
function isBundled(): boolean {
  return !/\/msgpack\/msgpackr\.[jt]s(?:\?|$)/.test(import.meta.url ?? '');
}

function loadStandalone(): typeof Msgpackr {
  try {
    return (standalone as { load(): typeof Msgpackr }).load();
  } catch {
    // An ES module bundle that leaves msgpackr external has no `require`, but has `node_modules`.
    return loadPrivateInstance();
  }
}

function loadPrivateInstance(): typeof Msgpackr {
  const require = createRequire(import.meta.url);
  const path = require.resolve('msgpackr');
  const shared = require.cache[path];
  delete require.cache[path];
  try {
    return require('msgpackr');
  } finally {
    if (shared === undefined) delete require.cache[path];
    else require.cache[path] = shared;
  }
}
