import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { withTimeout } from './network-fixture.ts';

const PROGRAM = fileURLToPath(new URL('peer-process.js', import.meta.url));

/** A peer in a process of its own, killed after the test. */
export class PeerProcess {
  /** First frames of the messages that it got. */
  readonly received: string[] = [];
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (message) => {
      if (message !== 'open') this.received.push(String(message));
    });
  }

  /** Starts node `id` of `all`; resolves when its sockets are open. */
  static async start(
    t: ExecutionContext,
    nodes: readonly NodeEndpoints[],
    id: number,
    reads: 'reads' | 'ignores' = 'reads',
  ): Promise<PeerProcess> {
    const child = fork(PROGRAM, [`${id}`, reads, JSON.stringify(nodes)]);
    t.teardown(() => child.kill('SIGKILL'));
    const peer = new PeerProcess(child);
    const exit = once(child, 'exit').then(([code]) => Promise.reject(new Error(`exit ${code}`)));
    await withTimeout(Promise.race([once(child, 'message'), exit]), 'it did not open its sockets');
    return peer;
  }

  /** As if its machine lost power, except that the kernel closes its connections. */
  async kill(): Promise<void> {
    const exit = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exit;
  }

  /** Its connections stay, and nobody reads them. */
  stop(): void {
    this.#child.kill('SIGSTOP');
  }

  resume(): void {
    this.#child.kill('SIGCONT');
  }
}
