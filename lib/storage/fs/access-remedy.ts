import { type Stats, statSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, resolve } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { readMountOptions } from '../../util/mounts.ts';

/**
 * Returns whether `path` is on a read-only mount of a writable file system. That is how systemd and
 * containers protect a directory, whereas a disk error makes the whole file system read-only.
 */
export function isReadOnlyView(path: string): boolean {
  const mount = readMountOptions(findExisting(path)?.path ?? path);
  return mount?.isReadOnly === true && !mount.isFileSystemReadOnly;
}

/**
 * Returns the remedy for EROFS.
 *
 * @param directory The directory that the user has chosen, which must become writable.
 */
export function explainReadOnly(path: string, directory: string): string {
  const setting = `ReadWritePaths=${quoteIfNeeded(resolve(directory))}`;
  if (!isReadOnlyView(path)) {
    return (
      'the file system is mounted read-only, so use a directory on a writable volume. If it was ' +
      'writable before, check the kernel log for disk errors. A systemd unit with ' +
      `ProtectSystem=strict also needs ${setting}`
    );
  }
  return (
    'the directory is mounted read-only for this process, although its file system is writable. ' +
    `Under systemd, create the directory for the user ${readUserName()}, and add ${setting} to ` +
    'the [Service] section of a drop-in (systemctl edit UNIT). In a container, mount a writable ' +
    'volume there. Otherwise, use another directory'
  );
}

/** Returns the remedy for EACCES and EPERM, with the owner and the mode that stand in the way. */
export function explainDenied(path: string, directory: string): string {
  const remedy = 'give this user read and write permission';
  const existing = findExisting(path);
  const uid = process.getuid?.();
  if (existing === null || uid === undefined) return remedy;
  const { stats } = existing;
  const user = readUserName();
  const mode = (stats.mode & 0o777).toString(8).padStart(3, '0');
  const owner = stats.uid === uid ? 'this user' : `uid ${stats.uid}`;
  const facts = `${remedy}: the process runs as ${user}, and ${existing.path} belongs to ${owner} and has mode ${mode}`;
  if (mode === '000' && /^\/(?:home|root|run\/user)$/.test(existing.path))
    return `${facts}. systemd's ProtectHome=yes hides it in that way, so use a directory elsewhere`;
  if (stats.uid === uid) return facts;
  const target = resolve(directory);
  return target.length > existing.path.length && attempt(() => statSync(target)) === null
    ? `${facts}. If ${target} does not exist, create it with: install -d -o ${user} ${quoteIfNeeded(target)}`
    : `${facts}. Run as its owner, or change the owner with chown`;
}

/** Returns `path` or its nearest ancestor that this process can see. */
function findExisting(path: string): { readonly path: string; readonly stats: Stats } | null {
  for (let current = resolve(path); ; current = dirname(current)) {
    const stats = attempt(() => statSync(current));
    if (stats !== null) return { path: current, stats };
    if (current === dirname(current)) return null;
  }
}

function readUserName(): string {
  // The user of a container often has no name.
  return attempt(() => userInfo().username) ?? `${process.getuid?.()}`;
}

/** Both systemd and the shell accept a path in double quotes. */
function quoteIfNeeded(path: string): string {
  return /^[\w./@+-]+$/.test(path) ? path : JSON.stringify(path);
}
