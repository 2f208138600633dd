/**
 * The dashboard login of one run of `raftmq start`. The command locks an empty file in the data
 * directory, whose name is a hash of the token. A node that is restarted from another terminal therefore
 * knows the token, no file reveals it, and the kernel ends it however the command exits.
 */
import { createHash, randomBytes } from 'node:crypto';
import { closeSync, lstatSync, openSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { FILE_MODE } from '../fs/node-disk.ts';
import { tryLock } from './lock.ts';

const TOKEN_PREFIX = 'run.';
const FILE_PATTERN = /^login-[\da-f]{32}$/;

export type RunLogin = Disposable & { readonly token: string };

/**
 * Creates a login for the nodes in `data`, and deletes the files of runs that were killed.
 * @param key the public key with which the nodes listen, or null if they are open.
 */
export function openRunLogin(data: string, key: string | null): RunLogin {
  for (const name of readdirSync(data).filter((entry) => FILE_PATTERN.test(entry))) {
    if (readState(join(data, name)) === 'free') rmSync(join(data, name), { force: true });
  }
  const token = TOKEN_PREFIX + randomBytes(16).toString('hex');
  const path = toPath(data, token, key);
  const fd = openSync(path, 'wx', FILE_MODE);
  tryLock(fd, true);
  return {
    token,
    [Symbol.dispose]: () => {
      closeSync(fd);
      attempt(() => rmSync(path));
    },
  };
}

/** Returns whether `token` belongs to a run that has not ended, and that started with one of `keys`. */
export function isRunLogin(data: string, token: string, keys: readonly (string | null)[]): boolean {
  if (!token.startsWith(TOKEN_PREFIX)) return false;
  return keys.some((key) => readState(toPath(data, token, key)) === 'locked');
}

function toPath(data: string, token: string, key: string | null): string {
  const hash = createHash('sha256').update(JSON.stringify([token, key]));
  return join(data, `login-${hash.digest('hex').slice(0, 32)}`);
}

/** Only the files of this user count, because others may be able to write to the directory. */
function readState(path: string): 'locked' | 'free' | null {
  return attempt(() => {
    if (lstatSync(path).uid !== process.geteuid?.()) return null;
    const fd = openSync(path, 'r');
    try {
      return tryLock(fd, false) ? 'free' : 'locked';
    } finally {
      closeSync(fd);
    }
  });
}
