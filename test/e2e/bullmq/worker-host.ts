import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { Command, Report, Servers, WorkerSpec } from './messages.ts';

/** Controls the worker process, which the trials share because each start takes much CPU time. */
export class WorkerHost {
  readonly #servers: Servers;
  readonly #listeners = new Map<string, (report: Report) => void>();
  readonly #awaitingKill: ((killed: Promise<void>) => void)[] = [];
  #child: ChildProcess | null = null;

  constructor(servers: Servers) {
    this.#servers = servers;
  }

  join(queue: string, listener: (report: Report) => void): void {
    this.#listeners.set(queue, listener);
  }

  leave(queue: string): void {
    this.#listeners.delete(queue);
    this.#killIfAllWait();
  }

  /** Starts the process if none is running. */
  send(worker: WorkerSpec, command: Command): void {
    this.#child ??= fork(
      new URL('./worker-process.js', import.meta.url),
      [JSON.stringify(this.#servers)],
      {
        serialization: 'advanced',
      },
    ).on('message', ([queue, report]: [string, Report]) => this.#listeners.get(queue)?.(report));
    this.#child.send([worker, command]);
  }

  /** Kills the process as soon as every trial has either asked for that or left. */
  requestKill(): Promise<void> {
    return new Promise((resolve) => {
      this.#awaitingKill.push(resolve);
      this.#killIfAllWait();
    });
  }

  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  #killIfAllWait(): void {
    if (this.#awaitingKill.length < this.#listeners.size) return;
    const killed = this.kill();
    for (const resolve of this.#awaitingKill.splice(0)) resolve(killed);
  }
}
