import { ConfigError } from './errors.ts';

/**
 * A node syncs directories and relies on POSIX file locks, and Windows has neither. Call this before
 * anything is created, so that the first error names the cause.
 *
 * @throws {ConfigError} on Windows, Bun and Deno.
 */
export function checkPlatform(): void {
  checkNodeRuntime();
  if (process.platform !== 'win32') return;
  throw new ConfigError([
    'a raftmq node cannot run on Windows, because it needs the file operations of Linux or macOS; ' +
      'run it under WSL 2, or run only the client here and connect it to nodes elsewhere',
  ]);
}

/** Deno ends the process when the file locking addon calls a libuv function that it lacks. */
export function checkNodeRuntime(): void {
  checkClientRuntime();
  if (process.versions['deno']) rejectRuntime('a raftmq node', 'Deno', 'its file lock');
}

/** Bun ends the process when zeromq.js creates a socket. */
export function checkClientRuntime(): void {
  if (process.versions['bun']) rejectRuntime('raftmq', 'Bun', 'zeromq.js');
}

function rejectRuntime(subject: string, runtime: string, part: string): never {
  throw new ConfigError([
    `${subject} cannot run on ${runtime}, which lacks a libuv function that ${part} needs; ` +
      'run this program with Node.js, or call the HTTP gateway (raftmq gateway) with fetch',
  ]);
}
