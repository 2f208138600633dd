import { ConfigError } from './errors.ts';

/**
 * A node syncs directories and relies on POSIX file locks, and Windows has neither. Call this before
 * anything is created, so that the first error names the cause.
 *
 * @throws {ConfigError} on Windows.
 */
export function checkPlatform(): void {
  if (process.platform !== 'win32') return;
  throw new ConfigError([
    'a raftmq node cannot run on Windows, because it needs the file operations of Linux or macOS; ' +
      'run it under WSL 2, or run only the client here and connect it to nodes elsewhere',
  ]);
}
