import { fork } from 'node:child_process';
import { type EventEmitter, once } from 'node:events';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { exitNow } from '../util/exit.ts';
import { clearStatusLine } from './terminal.ts';

/**
 * The shutdown requests of a process. Each promise resolves with a reason for the log, and never
 * rejects.
 */
export type StopSignals = {
  readonly stopRequested: Promise<string>;
  /**
   * Resolves after a second signal or the shutdown timeout. The process must then exit immediately.
   */
  readonly exitForced: Promise<string>;
  /** Requests a shutdown as a first stop signal does. Further calls have no effect. */
  requestStop(reason: string): void;
  close(): void;
};

/**
 * The IPC message with which `raftmq start` stops its nodes. A signal would look like a second
 * Ctrl-C, because the terminal signals the whole process group.
 */
export const STOP_MESSAGE = 'stop';

/**
 * Signals within this interval count as one. A single Ctrl-C arrives twice under npm: from the
 * terminal, and forwarded by npm.
 */
export const DUPLICATE_SIGNAL_MS = 500;

type SignalSource = EventEmitter & { readonly connected?: boolean };

/**
 * Listens for stop signals and for the parent's stop message or exit. Only a repeated signal or the
 * timeout forces an exit; the parent may repeat its request.
 */
export function listenForStop(
  source: SignalSource,
  timeoutMs: number,
  now: () => number = performance.now.bind(performance),
): StopSignals {
  const [stop, exit] = [Promise.withResolvers<string>(), Promise.withResolvers<string>()];
  let stoppingSince: number | null = null;
  let timer: NodeJS.Timeout | undefined;

  const requestStop = (reason: string): void => {
    if (stoppingSince !== null) return;
    stoppingSince = now();
    if (timeoutMs < Infinity)
      timer = setTimeout(exit.resolve, timeoutMs, `shutdown timed out after ${timeoutMs / 1000} s`);
    stop.resolve(reason);
  };
  const onSignal = (signal: string): void => {
    const isRepeated = stoppingSince !== null && now() - stoppingSince > DUPLICATE_SIGNAL_MS;
    if (isRepeated) exit.resolve(`second ${signal}`);
    else requestStop(signal);
  };
  const listeners: readonly (readonly [string, (value: string) => void])[] = [
    ['SIGINT', onSignal],
    ['SIGTERM', onSignal],
    [
      'message',
      (message) => message === STOP_MESSAGE && requestStop('the parent process is stopping'),
    ],
    ['disconnect', () => requestStop('the parent process exited')],
  ];
  for (const [name, listener] of listeners) source.on(name, listener);
  // If the parent died while this process was loading, the disconnect event has already fired.
  if (source.connected === false) requestStop('the parent process exited');
  return {
    stopRequested: stop.promise,
    exitForced: exit.promise,
    requestStop,
    close: () => {
      clearTimeout(timer);
      for (const [name, listener] of listeners) source.off(name, listener);
    },
  };
}

/** Calls `stop` on the first stop signal, and exits the process on the second. */
export function onStopSignal(stop: () => void): void {
  const signals = listenForStop(process, Infinity);
  void signals.stopRequested.then(stop);
  void signals.exitForced.then(() => exitNow(1));
}

export type NodeProcess = {
  readonly id: number;
  /** Undefined if the process could not be spawned. */
  readonly pid: number | undefined;
  /** Resolves once the process has exited and all its output has been delivered. Never rejects. */
  readonly exited: Promise<ExitStatus>;
  stop(): void;
  kill(): void;
};

export type ExitStatus = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));

/**
 * Runs a node as a child process. If this process dies for any reason, the child sees its IPC
 * channel close and stops.
 */
export function spawnNode(
  id: number,
  argv: readonly string[],
  onLine: (line: string) => void,
  main: string = MAIN,
  env: NodeJS.ProcessEnv = process.env,
): NodeProcess {
  const child = fork(main, ['node', '--id', String(id), ...argv], {
    env,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  const read = (output: Readable | null): Promise<void> => forEachLine(output as Readable, onLine);
  const outputs = Promise.all([read(child.stdout), read(child.stderr)]);
  return {
    id,
    pid: child.pid,
    exited: once(child, 'exit').then(async ([code, signal]) => {
      await outputs;
      return { code, signal };
    }),
    stop: () => {
      // The callback ignores the error from a closed channel, which means that the child has
      // exited.
      if (child.connected) child.send(STOP_MESSAGE, () => {});
    },
    kill: () => {
      child.kill('SIGKILL');
    },
  };
}

/** readline would also split at U+2028 and U+2029, which JSON leaves inside a string. */
async function forEachLine(output: Readable, onLine: (line: string) => void): Promise<void> {
  let rest = '';
  for await (const text of output.setEncoding('utf8')) {
    const lines = `${rest}${text}`.split(/\r?\n/);
    rest = lines.pop() as string;
    for (const line of lines) onLine(line);
  }
  if (rest !== '') onLine(rest);
}

/** Runs `cleanUp` when the command is interrupted, and then ends the process by that signal. */
export function beforeSignalExit(
  signals: readonly NodeJS.Signals[],
  cleanUp: () => void,
): Disposable {
  const removeListeners = (): void => {
    for (const signal of signals) process.off(signal, onSignal);
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    removeListeners();
    clearStatusLine();
    try {
      cleanUp();
    } finally {
      process.kill(process.pid, signal);
    }
  };
  for (const signal of signals) process.on(signal, onSignal);
  return { [Symbol.dispose]: removeListeners };
}
