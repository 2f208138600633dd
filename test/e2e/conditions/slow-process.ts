import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { eventually } from '../../support/wait.ts';

const PRELOAD = fileURLToPath(new URL('./slow-preload.cjs', import.meta.url));

/** Blocks the calling thread as a long computation would, but without using CPU time. */
export function blockEventLoop(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Slows down the Node.js process that was started with `env`. */
export class SlowProcess {
  readonly env: NodeJS.ProcessEnv;
  readonly #prefix: string;

  /** @param prefix The start of the paths of the files through which the process is controlled. */
  constructor(prefix: string) {
    this.#prefix = prefix;
    const NODE_OPTIONS = `${process.env['NODE_OPTIONS'] ?? ''} --require ${JSON.stringify(PRELOAD)}`;
    this.env = { ...process.env, NODE_OPTIONS, TEST_SLOW_PREFIX: prefix };
    this.delaySyncs(0);
  }

  /** Adds `ms` to each later `fsync` and `fdatasync` of node:fs, in all threads and after restarts. */
  delaySyncs(ms: number): void {
    this.#write('sync', ms);
  }

  /** Blocks the main thread and waits until it runs again. Unlike SIGSTOP, this spares ZeroMQ's threads. */
  async blockEventLoop(ms: number): Promise<void> {
    this.#write('block', ms);
    await eventually(() => !existsSync(`${this.#prefix}.block`), 'the process did not resume');
  }

  /** Blocks the main thread for longer than any test runs. */
  hangEventLoop(): void {
    this.#write('block', 600_000);
  }

  #write(name: string, ms: number): void {
    writeFileSync(`${this.#prefix}.next`, `${ms}`);
    renameSync(`${this.#prefix}.next`, `${this.#prefix}.${name}`);
  }
}
