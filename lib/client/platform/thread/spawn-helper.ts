import type { ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { withoutPreloads } from '../../../util/own-process.ts';

/**
 * Starts a process of Node.js for a worker thread. It must end itself when its IPC channel closes. A shell
 * leaves it to init, because a thread that has ended cannot reap a child, which would stay a zombie.
 */
export function spawnHelper(args: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  const shell = existsSync('/bin/sh') ? ['/bin/sh', '-c', '"$0" "$@" &'] : [];
  const [command = '', ...rest] = [...shell, process.execPath, ...args];
  // An import would delay the start of every client on a main thread.
  return process.getBuiltinModule('node:child_process').spawn(command, rest, {
    env: withoutPreloads(env),
    // Ctrl-C must reach only the application, which may need its client to shut down.
    detached: true,
    windowsHide: true,
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
}
