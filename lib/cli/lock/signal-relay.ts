import { spawn } from 'node:child_process';
import { INTERCEPTED_SIGNALS } from '../signals.ts';
import type { LockedCommand } from './locked-command.ts';

const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT', 'SIGTERM'];

/** The signals whose default action would end this process and leave the command without its lock. */
const FORWARDED_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', ...INTERCEPTED_SIGNALS];

/**
 * Makes each signal reach the command exactly once. Before the command starts, a signal ends the wait
 * for the lock instead.
 */
export class SignalRelay {
  command: LockedCommand | null = null;
  /** Resolves to the latest signal that was a request to stop. */
  #stopSignal: Promise<NodeJS.Signals | null> = Promise.resolve(null);
  readonly #interruption = new AbortController();
  #witness = startWitness();
  /** Resolves to whether SIGINT was sent to the whole process group, as by Ctrl-C. */
  #wasGroupInterrupted = Promise.resolve(false);

  constructor() {
    for (const signal of FORWARDED_SIGNALS) process.on(signal, () => void this.#onSignal(signal));
  }

  /** Aborts with the name of a signal that arrived during the wait. */
  get interrupted(): AbortSignal {
    return this.#interruption.signal;
  }

  /**
   * Ends this process with SIGINT after Ctrl-C. A shell script continues with its next line if a
   * command survives Ctrl-C, whatever its exit code.
   */
  async repeatInterrupt(): Promise<void> {
    if (!(await this.#wasGroupInterrupted)) return;
    process.removeAllListeners('SIGINT');
    process.kill(process.pid, 'SIGINT');
  }

  /**
   * Returns the signal that was a request to stop, or null. Any thread may handle a signal, so the exit of the
   * command can be reported before the signal to the process group that caused it. The witness has that signal already.
   */
  async findStopSignal(): Promise<NodeJS.Signals | null> {
    const [witnessed, next] = [this.#witness(), startWitness()];
    this.#witness = async () => (await next()) ?? witnessed;
    const name = await witnessed;
    if (name === null || !isStopRequest(name, true)) return this.#stopSignal;
    this.command?.recordProcesses();
    return name;
  }

  async #onSignal(signal: NodeJS.Signals): Promise<void> {
    const wasSentToGroup = this.#witness().then((received) => received === signal);
    this.#witness = startWitness();
    if (signal === 'SIGINT') this.#wasGroupInterrupted = wasSentToGroup;
    const earlier = this.#stopSignal;
    this.#stopSignal = wasSentToGroup.then((toGroup) =>
      isStopRequest(signal, toGroup) ? signal : earlier,
    );
    const { command } = this;
    if (command === null) return this.#interruption.abort(signal);
    command.recordProcesses();
    command.forward(signal, await wasSentToGroup);
  }
}

/** A terminal that closes sends SIGHUP to the whole process group. For one process, that signal is a reload. */
function isStopRequest(signal: NodeJS.Signals, wasSentToGroup: boolean): boolean {
  return STOP_SIGNALS.includes(signal) || (signal === 'SIGHUP' && wasSentToGroup);
}

/**
 * Starts an idle process in this process group. Node.js does not report who sent a signal, but one that
 * also killed the witness went to the whole group, and has therefore reached the command.
 *
 * @returns A function that ends the witness, and resolves to the signal that had killed it, if any.
 */
function startWitness(): () => Promise<NodeJS.Signals | null> {
  const witness = spawn('/bin/sh', ['-c', 'ulimit -c 0; exec cat'], {
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const ended = new Promise<NodeJS.Signals | null>((resolve) => {
    // Without a witness, every signal is forwarded.
    witness.once('exit', (_, signal) => resolve(signal)).on('error', () => resolve(null));
  });
  return () => {
    witness.stdin?.destroy();
    return ended;
  };
}
