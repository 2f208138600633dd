import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { testIf } from './prerequisite.ts';

const UNSHARE = ['--map-root-user', '--mount', '--pid', '--kill-child', '--mount-proc'];
/** Without capabilities, root is subject to file modes like any other user. */
const DROP_CAPABILITIES = 'setpriv --bounding-set=-all --inh-caps=-all';

/** Defines a test that calls `runConfined`. */
export const testConfined = testIf(
  spawnSync('unshare', [...UNSHARE, 'sh', '-c', `mount -t tmpfs none ${tmpdir()}`]).status === 0,
  'unshare',
);

/**
 * Runs Node.js as a hardened service would run: without capabilities, and in a mount namespace of
 * its own, which the shell commands in `setUp` prepare.
 */
export function runConfined(setUp: string, args: readonly string[]): SpawnSyncReturns<string> {
  const script = `${setUp}\nexec ${DROP_CAPABILITIES} "$@"`;
  const argv = [...UNSHARE, 'sh', '-ec', script, 'sh', process.execPath, ...args];
  return spawnSync('unshare', argv, { encoding: 'utf8', timeout: 60_000 });
}
