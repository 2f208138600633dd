import type { ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { BehaviorSubject, filter } from 'rxjs';
import { type Client, connect } from '../../lib/client/client.ts';
import { TestClock } from '../../lib/client/platform/test-clock.ts';
import { spawnHelper } from '../../lib/client/platform/thread/spawn-helper.ts';
import { SYSTEM_CLOCK } from '../../lib/client/time/clock.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import { deserializeError, RpcChannel } from '../../lib/server/worker/rpc.ts';
import { SerialQueue } from '../../lib/util/serial-queue.ts';
import { checkMainThread } from '../startup/main-thread.ts';
import type { ClusterNode, HostMethods, NodeStart, ThreadMethods } from './cluster-host.ts';

/** What the thread knows of one start of a node. */
class Run {
  readonly status$ = new BehaviorSubject<RaftStatus | null>(null);
  readonly end = Promise.withResolvers<void>();
  versions: ReadonlyMap<number, number> = new Map();

  finish(error: unknown): void {
    this.status$.complete();
    this.end.promise.catch(() => {}); // Closing the cluster reports it.
    if (error) this.end.reject(error);
    else this.end.resolve();
  }
}

/**
 * The test cluster of a worker thread. Its nodes run in a child process (cluster-host.ts), because ZeroMQ
 * and LMDB abort the process or hang if their thread is terminated.
 */
export class RemoteCluster {
  client!: Client;
  endpoints!: readonly string[];
  readonly nodes: ClusterNode[] = [];
  readonly #child: ChildProcess;
  readonly #channel: RpcChannel<HostMethods>;
  readonly #runs: Run[] = [];
  readonly #advances = new SerialQueue();
  #clock!: TestClock;
  #closed: Promise<void> | null = null;

  /** @param entryPoint the module that calls `hostCluster`. */
  static async open(entryPoint: URL, options: object): Promise<RemoteCluster> {
    const cluster = new RemoteCluster(spawnHelper([fileURLToPath(entryPoint)], process.env));
    try {
      cluster.endpoints = await cluster.#channel.call('open', options);
    } catch (error) {
      cluster.#disconnect();
      throw error;
    }
    cluster.#clock = new TestClock(cluster.endpoints);
    cluster.client = connect({ endpoints: cluster.endpoints });
    return cluster;
  }

  private constructor(child: ChildProcess) {
    this.#child = child;
    const onEnd = (cause?: unknown): void => {
      const error = this.#closed
        ? new Error('the test cluster is closed')
        : new Error('the process of the test cluster has ended; see standard error', { cause });
      this.#channel.close(error);
      for (const run of this.#runs) run.finish(error);
    };
    const postMessage = (batch: unknown): void => {
      try {
        child.send(batch as object, () => {});
      } catch (error) {
        this.#channel.close(error); // The options cannot be cloned.
      }
    };
    this.#channel = new RpcChannel({ postMessage, on: child.on.bind(child) }, SYSTEM_CLOCK, {
      started: (start) => {
        this.nodes[start.id - 1] = this.#createNode(start);
      },
      status: ({ run, status, versions }) => {
        Object.assign(this.#runs[run] as Run, { versions }).status$.next(status);
      },
      closed: ({ run, error }) => this.#runs[run]?.finish(error && deserializeError(error)),
      skipped: (offsetMs) => this.#clock.skip(offsetMs - this.#clock.offsetMs),
    } satisfies ThreadMethods);
    child.on('error', onEnd).on('disconnect', onEnd);
  }

  async start(id: number, machine?: object): Promise<ClusterNode> {
    if (machine) checkMainThread('start with a machine');
    await this.#channel.call('start', id);
    return this.nodes[id - 1] as ClusterNode;
  }

  async stop(id: number): Promise<void> {
    await (this.#closed?.catch(() => {}) ?? this.#channel.call('stop', id));
  }

  async leader(): Promise<ClusterNode> {
    return this.nodes[(await this.#channel.call('leader')) - 1] as ClusterNode;
  }

  advance(ms: number): Promise<void> {
    const skip = (): Promise<void> => this.#channel.call('advance', ms);
    return this.#advances.run(() => this.#clock.whileClientsRest(skip));
  }

  close(): Promise<void> {
    this.#clock.close();
    this.#closed ??= this.client
      .close({ waitMs: 0 })
      .then(() => this.#channel.call('close'))
      .finally(() => this.#disconnect());
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #disconnect(): void {
    if (this.#child.connected) this.#child.disconnect();
  }

  #createNode({ run: number, ...properties }: NodeStart): ClusterNode {
    const run = new Run();
    this.#runs[number] = run;
    return {
      ...properties,
      closed: run.end.promise,
      status: () => run.status$.value,
      status$: run.status$.pipe(filter((status) => status !== null)),
      machineVersions: () => run.versions,
      stop: () => {
        this.#channel.call('stopRun', number).catch(() => {}); // `closed` reports the error.
        return run.end.promise;
      },
    };
  }
}
