import type { ChildProcess, SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, Worker } from 'node:worker_threads';
import type { LocalAddress } from '../../../lib/util/free-ports.ts';
import type { Rule } from './rules.ts';

export type CommandLine = readonly [program: string, ...args: string[]];

/**
 * Carries the traffic between hosts, under rules that can change at any time. It has its own thread,
 * so that a busy or blocked test does not delay the heartbeats of its nodes.
 */
export abstract class Network {
  /** The settings that a node needs on this network. */
  readonly settings: Readonly<Record<string, unknown>> = {};
  readonly #thread: Worker;
  #lastCall: Promise<unknown> = Promise.resolve();
  #rulesAdded = 0;

  protected constructor(program: URL) {
    this.#thread = new Worker(program);
  }

  /** Gives a node a host, and returns the addresses at which other hosts reach it. */
  abstract addNode(address: LocalAddress): Promise<LocalAddress>;

  /** Starts a process on a host. */
  abstract spawn(host: number, line: CommandLine, options?: SpawnOptions): ChildProcess;

  protected abstract supports(rule: Rule): boolean;

  /** Applies a rule, also to open connections. Resolves to a function that ends it. */
  async impair(rule: Rule): Promise<() => Promise<void>> {
    if (rule.host === undefined && (rule.peers || rule.only)) {
      throw new Error(`the rule ${JSON.stringify(rule)} has "peers" or "only"; add its "host"`);
    }
    if (!this.supports(rule)) {
      const problem = `a ${this.constructor.name} cannot apply ${JSON.stringify(rule)}`;
      throw new Error(`${problem}; use the other kind of network`);
    }
    const id = this.#rulesAdded++;
    await this.call('setRule', id, rule);
    return () => this.call('setRule', id, null);
  }

  async close(): Promise<void> {
    await this.#thread.terminate();
  }

  /** Calls a method that the thread has passed to `serve`, after all earlier calls. */
  protected call<T = void>(method: string, ...args: readonly unknown[]): Promise<T> {
    const call = this.#lastCall.then(async () => {
      this.#thread.postMessage([method, args]);
      const [result] = await once(this.#thread, 'message');
      return result as T;
    });
    this.#lastCall = call;
    return call;
  }
}

/** Answers the calls of a `Network` in its thread. An error ends the thread and fails the call. */
export function serve<Name extends string>(
  methods: Record<Name, (...args: never[]) => unknown>,
): void {
  parentPort?.on('message', async ([method, args]: [Name, never[]]) => {
    parentPort?.postMessage(await methods[method](...args));
  });
}

/** Waits until `performance.now()` reaches `time`. A single timer can fire slightly early. */
export async function sleepUntil(time: number): Promise<void> {
  while (performance.now() < time) await sleep(Math.max(1, time - performance.now()));
}
