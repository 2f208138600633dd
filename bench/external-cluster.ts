import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BenchCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';

const READY_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 50;
const LOG_TAIL_LENGTH = 2_000;

/**
 * A shell wrapper that kills the member when standard input closes. Other systems do not monitor
 * their parent, so they would otherwise keep running if this process were killed.
 */
const WRAPPER_SCRIPT = 'exec 3<&0; (cat <&3; kill -9 $$) > /dev/null 2>&1 & exec "$@" < /dev/null';

export type ExternalMember = {
  readonly id: number;
  readonly client: string;
  readonly argv: readonly string[];
  readonly logPath: string;
};

export type ExternalSystem = {
  readonly name: string;
  /** Omitted for a system that the benchmark drives from its own process. */
  readonly targetModule?: URL;
  readonly isLeader: (clientEndpoint: string) => Promise<boolean>;
};

/** A cluster of a system that raftmq is compared with. Errors include the tail of each log. */
export class ExternalCluster implements BenchCluster {
  readonly system: string;
  readonly targetModule: string;
  readonly addresses: readonly ExternalMember[];
  readonly crashed: Promise<never>;
  readonly #isLeader: ExternalSystem['isLeader'];
  readonly #children = new Map<number, ChildProcess>();
  #onCrash: (error: Error) => void = () => {};

  /** Starts all members without waiting for an election. */
  constructor(
    { name, targetModule, isLeader }: ExternalSystem,
    members: readonly ExternalMember[],
  ) {
    this.system = name;
    this.targetModule = targetModule?.href ?? '';
    this.addresses = members;
    this.#isLeader = isLeader;
    this.crashed = new Promise((_, reject) => {
      this.#onCrash = reject;
    });
    this.crashed.catch(() => {}); // Avoids an unhandled rejection while no load is running.
    for (const { id } of members) this.startNode(id);
  }

  pid(id: number): number | undefined {
    return this.#children.get(id)?.pid;
  }

  /** @param flags follow the member's own arguments, and so override them. */
  startNode(id: number, flags: readonly string[] = []): void {
    const { argv, logPath } = this.addresses[id - 1] as ExternalMember;
    const log = openSync(logPath, 'a');
    // Detach so that Ctrl-C reaches only this process, which then stops the members.
    const child = spawn('sh', ['-c', WRAPPER_SCRIPT, 'sh', ...argv, ...flags], {
      stdio: ['pipe', log, log],
      detached: true,
    });
    closeSync(log); // The child has its own copy of the descriptor.
    this.#children.set(id, child);
    child.once('exit', () => {
      if (this.#children.get(id) !== child) return;
      this.#children.delete(id);
      this.#onCrash(this.#errorWithLogs(`${this.system} member ${id} exited unexpectedly`));
    });
  }

  /** Kills a member with SIGKILL or stops it gracefully, and waits for it to exit. */
  async stopNode(id: number, method: 'kill' | 'stop' = 'kill'): Promise<void> {
    const child = this.#children.get(id);
    this.#children.delete(id);
    if (child?.kill(method === 'kill' ? 'SIGKILL' : 'SIGTERM')) await once(child, 'exit');
  }

  async leaderEndpoint(): Promise<string> {
    for (const deadline = performance.now() + READY_TIMEOUT_MS; performance.now() < deadline;) {
      const found = await Promise.all(this.addresses.map(({ client }) => this.#isLeader(client)));
      const leader = this.addresses[found.indexOf(true)];
      if (leader !== undefined) return leader.client;
      await Promise.race([sleep(POLL_INTERVAL_MS), this.crashed]);
    }
    const seconds = READY_TIMEOUT_MS / 1000;
    throw this.#errorWithLogs(`${this.system} did not elect a leader within ${seconds} s`);
  }

  async close(): Promise<void> {
    await Promise.all(this.addresses.map(({ id }) => this.stopNode(id)));
  }

  #errorWithLogs(message: string): BenchError {
    const logs = this.addresses.map(({ logPath }) => readFileSync(logPath, 'utf8'));
    return new BenchError(
      [`${message}:`, ...logs.map((log) => log.slice(-LOG_TAIL_LENGTH))].join('\n'),
    );
  }
}
