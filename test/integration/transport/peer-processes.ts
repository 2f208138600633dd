import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { withTimeout } from '../../support/wait.ts';

const PEER_SCRIPT = fileURLToPath(new URL('peer-process.js', import.meta.url));

/** Controls a peer in a child process, which is killed after the test. */
export class PeerProcess {
  /** The first frame of each message that the peer received. */
  readonly received: string[] = [];
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (message) => {
      if (message !== 'open') this.received.push(String(message));
    });
  }

  /** Starts node `id`, and resolves when its sockets are open. */
  static async start(
    t: ExecutionContext,
    nodes: readonly NodeEndpoints[],
    id: number,
    mode: 'reads' | 'ignores' = 'reads',
  ): Promise<PeerProcess> {
    const child = fork(PEER_SCRIPT, [`${id}`, mode, JSON.stringify(nodes)]);
    t.teardown(() => child.kill('SIGKILL'));
    const peer = new PeerProcess(child);
    const exit = once(child, 'exit').then(([code]) => Promise.reject(new Error(`exit ${code}`)));
    await withTimeout(
      Promise.race([once(child, 'message'), exit]),
      'the peer did not open its sockets',
    );
    return peer;
  }

  /** Kills the process with SIGKILL. The kernel closes its connections. */
  async kill(): Promise<void> {
    const exit = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exit;
  }

  /** Blocks the event loop of the process, and resolves afterwards. */
  async block(ms: number): Promise<void> {
    this.#child.send(ms);
    await once(this.#child, 'message');
  }

  /** Pauses the process. Its connections stay open but are not read. */
  pause(): void {
    this.#child.kill('SIGSTOP');
  }

  resume(): void {
    this.#child.kill('SIGCONT');
  }
}
