import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { type Client, connect } from '../../../lib/client/client.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { until } from '../../support/wait.ts';

const PROGRAM = fileURLToPath(new URL('./bank-node.js', import.meta.url));

export type BankState = { balance: number; booked: number; fees?: number };
type Bank = {
  readonly commands: Record<
    'book' | 'refund',
    (input: undefined, options: object) => Promise<unknown>
  >;
  readonly queries: { all(input: undefined, options: object): Promise<BankState> };
};

/** Runs bank-node.ts in real processes, and deploys code as an operator would. */
export class BankCluster {
  readonly ids: readonly number[];
  readonly members: Readonly<Record<number, string>>;
  /** The options of the next start of each node, apart from its ID. */
  options: { readonly data: string; readonly settings: object };
  readonly #t: ExecutionContext;
  readonly #running = new Map<number, { child: ChildProcess; ended: Promise<string> }>();

  static async plan(t: ExecutionContext, size = 3): Promise<BankCluster> {
    const { members, common } = await planCluster(t, size);
    return new BankCluster(t, members, common.data);
  }

  constructor(t: ExecutionContext, members: Record<number, string>, data: string) {
    this.#t = t;
    this.members = members;
    this.ids = Object.keys(members).map(Number);
    this.options = { data, settings: { 'raft.election': [1000, 2000] } };
    t.teardown(
      async () => void (await Promise.all(this.ids.map((id) => this.stop(id, 'SIGKILL')))),
    );
  }

  /** @param offset 0 for the peer port, 1 for the client port and 2 for the event port. */
  endpointOf(id: number, offset = 1): string {
    return `tcp://127.0.0.1:${Number(this.members[id]?.split(':')[1]) + offset}`;
  }

  connect(ids = this.ids): Client {
    const endpoints = ids.map((id) => this.endpointOf(id));
    const client = connect({ endpoints, follow: false, ...PATIENT });
    this.#t.teardown(() => client.close());
    return client;
  }

  /** Resolves to `ready`, or to the error output of a node that has ended instead. */
  start(id: number, code: string): Promise<string> {
    const options = JSON.stringify({ ...this.options, id, members: this.members });
    const child = fork(PROGRAM, [code, options], { silent: true });
    const ended = text(child.stderr as NodeJS.ReadableStream);
    this.#running.set(id, { child, ended });
    return Promise.race([once(child, 'message').then(() => 'ready'), ended]);
  }

  async stop(id: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const { child, ended } = this.#running.get(id) ?? {};
    child?.kill(signal);
    await ended;
  }

  async startAll(code: string): Promise<void> {
    const results = await Promise.all(this.ids.map((id) => this.start(id, code)));
    this.#t.deepEqual(new Set(results), new Set(['ready']));
  }

  /** Returns the nodes, with the current leader at `position`. */
  async orderWithLeaderAt(position: number, client: Client): Promise<readonly number[]> {
    const { leader } = await until(
      'a leader',
      () => client.status(),
      (it) => it.leader !== null,
    );
    return this.ids.filter((id) => id !== leader).toSpliced(position, 0, Number(leader));
  }

  async restart(id: number, code: string): Promise<string> {
    await this.stop(id);
    return await this.start(id, code);
  }

  async readStates(): Promise<readonly BankState[]> {
    return await Promise.all(
      this.ids.map((id) => bankOf(this.connect([id])).queries.all(undefined, PATIENT)),
    );
  }

  /** Books until the result is called, which returns the number of confirmed commands. */
  startTraffic(client: Client): () => Promise<number> {
    let [count, isRunning] = [0, true];
    const run = async (): Promise<void> => {
      for (; isRunning; count += 1, await sleep(20))
        await bankOf(client).commands.book(undefined, PATIENT);
    };
    const running = run();
    running.catch(() => {});
    return async () => {
      isRunning = false;
      await running;
      return count;
    };
  }
}

export function bankOf(client: Client): Bank {
  return client.machine('bank') as unknown as Bank;
}
