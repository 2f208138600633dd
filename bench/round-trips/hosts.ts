import type { ChildProcess, StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import type { CommandLine } from '../../test/e2e/conditions/network.ts';
import { PacketNetwork } from '../../test/e2e/conditions/packet-network.ts';
import { stopHost } from '../applications.ts';
import type { Tasks } from './program.ts';

export type Program = <Name extends keyof Tasks>(
  task: Name,
  ...args: Parameters<Tasks[Name]>
) => Promise<Awaited<ReturnType<Tasks[Name]>>>;

export const NODES = [1, 2, 3];
/** The host of the remote client, and that of commands and of a node that joins. */
export const [REMOTE, SPARE] = [4, 5];

const PROGRAM = fileURLToPath(new URL('./program.js', import.meta.url));
const TASK_TIMEOUT_MS = 600_000;

/** The hosts of the benchmark, and the processes on them. */
export class Hosts {
  readonly network: PacketNetwork;
  readonly checkout: string;
  readonly addresses: Record<number, string> = {};
  readonly #children: ChildProcess[] = [];

  static async open(checkout: string): Promise<Hosts> {
    const hosts = new Hosts(await PacketNetwork.open({ offloads: true }), checkout);
    for (const host of [...NODES, REMOTE, SPARE])
      hosts.addresses[host] = await hosts.network.addHost(host);
    return hosts;
  }

  private constructor(network: PacketNetwork, checkout: string) {
    this.network = network;
    this.checkout = checkout;
  }

  spawn(host: number, line: CommandLine, stdio: StdioOptions): ChildProcess {
    const child = this.network.spawn(host, line, { stdio });
    this.#children.push(child);
    return child;
  }

  startProgram(host: number): Program {
    const line = [process.execPath, PROGRAM, this.checkout] as const;
    const child = this.spawn(host, line, ['ignore', 'inherit', 'inherit', 'ipc']);
    const exited = once(child, 'exit').then(() => []);
    return async (task, ...args): Promise<never> => {
      child.send([task, ...args], () => {});
      const replied = once(child, 'message', { signal: AbortSignal.timeout(TASK_TIMEOUT_MS) });
      const [reply] = await Promise.race([replied.catch(() => []), exited]);
      if (reply !== undefined) return reply.result as never;
      throw new BenchError(`host ${host} did not finish the task ${task}; see its output above`);
    };
  }

  /** Times `work` from the first connection of the spare host, which omits the start of a process. */
  async timeFromDial(work: () => Promise<unknown>): Promise<number> {
    await this.network.takeMsSinceDial(SPARE);
    await work();
    return await this.network.takeMsSinceDial(SPARE);
  }

  timeCommand(line: CommandLine): Promise<number> {
    return this.timeFromDial(async () => {
      const child = this.spawn(SPARE, line, ['ignore', 'ignore', 'pipe']);
      const [[code], output] = await Promise.all([once(child, 'exit'), child.stderr?.toArray()]);
      if (code !== 0) throw new BenchError(`${line.join(' ')} failed: ${output?.join('')}`);
    });
  }

  async stopProcesses(): Promise<void> {
    await Promise.all(this.#children.splice(0).map(stopHost));
  }
}
