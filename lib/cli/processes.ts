import { fork } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';

/** How a process is told to stop. Neither promise ever rejects; the reasons are for the log. */
export type StopSignals = {
  readonly stopRequested: Promise<string>;
  /** Somebody asked again, or the clean stop took too long: end now. */
  readonly exitForced: Promise<string>;
  close(): void;
};

/** What `raftmq start` says to its nodes. A signal could not be told from one of the terminal. */
export const STOP_MESSAGE = 'stop';

/** From the terminal, which signals the whole group, and from npm, which passes it on to its script. */
const DUPLICATE_SIGNAL_MS = 500;

type SignalSource = EventEmitter & { readonly connected?: boolean };

/** A parent may repeat itself; only a person's second signal is impatience. */
export function listenForStop(
  source: SignalSource,
  timeoutMs: number,
  now: () => number = performance.now.bind(performance),
): StopSignals {
  const emitter = new EventEmitter();
  const reasonFor = (event: string): Promise<string> =>
    once(emitter, event).then(([reason]) => reason);
  let stoppingSince: number | null = null;
  let timer: NodeJS.Timeout | undefined;

  const requestStop = (reason: string): void => {
    if (stoppingSince !== null) return;
    stoppingSince = now();
    if (timeoutMs < Infinity) {
      timer = setTimeout(
        () => emitter.emit('end', `not done after ${timeoutMs / 1000} s`),
        timeoutMs,
      );
    }
    emitter.emit('stop', reason);
  };
  const onSignal = (signal: string): void => {
    const isRepeated = stoppingSince !== null && now() - stoppingSince > DUPLICATE_SIGNAL_MS;
    if (isRepeated) emitter.emit('end', `${signal} again`);
    else requestStop(signal);
  };
  const listeners: readonly (readonly [string, (value: string) => void])[] = [
    ['SIGINT', onSignal],
    ['SIGTERM', onSignal],
    ['message', (message) => message === STOP_MESSAGE && requestStop('its parent stops')],
    ['disconnect', () => requestStop('its parent is gone')],
  ];
  const [stopRequested, exitForced] = [reasonFor('stop'), reasonFor('end')];
  for (const [name, listener] of listeners) source.on(name, listener);
  // a parent that died while this process was still being loaded is not told any more
  if (source.connected === false) requestStop('its parent is gone');
  return {
    stopRequested,
    exitForced,
    close: () => {
      clearTimeout(timer);
      for (const [name, listener] of listeners) source.off(name, listener);
    },
  };
}

/** Told again, the process ends at once. */
export function onStopSignal(stop: () => void): void {
  const emitter = listenForStop(process, Infinity);
  void emitter.stopRequested.then(stop);
  void emitter.exitForced.then(() => process.exit(1));
}

export type NodeProcess = {
  readonly id: number;
  /** Of its process; undefined if that could not be started. */
  readonly pid: number | undefined;
  /** Settles once the process is gone and its last line has been handed over. Never rejects. */
  readonly exited: Promise<ExitStatus>;
  stop(): void;
  kill(): void;
};

export type ExitStatus = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));

/** If this process dies, however it dies, the child sees its channel close and stops by itself. */
export function spawnNode(
  id: number,
  argv: readonly string[],
  onLine: (line: string) => void,
  main: string = MAIN,
): NodeProcess {
  const child = fork(main, ['node', '--id', String(id), ...argv], {
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  const read = async (output: Readable | null): Promise<void> => {
    for await (const line of createInterface({ input: output as Readable })) onLine(line);
  };
  const outputs = Promise.all([read(child.stdout), read(child.stderr)]);
  return {
    id,
    pid: child.pid,
    exited: once(child, 'exit').then(async ([code, signal]) => {
      await outputs;
      return { code, signal };
    }),
    stop: () => {
      // The callback takes the error of a channel that closed meanwhile: then it is gone already.
      if (child.connected) child.send(STOP_MESSAGE, () => {});
    },
    kill: () => {
      child.kill('SIGKILL');
    },
  };
}
