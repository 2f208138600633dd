import { distinctUntilChanged } from 'rxjs';
import { TestClock } from '../../lib/client/platform/test-clock.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import { realClock } from '../../lib/server/common/clock.ts';
import { RpcChannel, type SerializedError, serializeError } from '../../lib/server/worker/rpc.ts';
import { IGNORED_SIGNALS } from '../../lib/util/own-process.ts';
import type { RunningNode } from '../startup/run-node.ts';

export type ClusterNode = RunningNode & { readonly id: number };

/** The part of a test cluster that its process serves. */
type Cluster = {
  readonly endpoints: readonly string[];
  readonly nodes: readonly ClusterNode[];
  start(id: number): Promise<ClusterNode>;
  stop(id: number): Promise<void>;
  leader(): Promise<ClusterNode>;
  advance(ms: number): Promise<void>;
  close(): Promise<void>;
};

/** `run` numbers the starts of all nodes. */
type OfRun<T> = T & { readonly run: number };
export type NodeStart = OfRun<Pick<ClusterNode, 'id' | 'isJoining' | 'endpoints' | 'incarnation'>>;

/** What the process reports to the worker thread, before it answers the call that caused it. */
export type ThreadMethods = {
  started(node: NodeStart): void;
  status(update: OfRun<{ status: RaftStatus; versions: ReadonlyMap<number, number> }>): void;
  closed(end: OfRun<{ error: SerializedError | null }>): void;
  skipped(offsetMs: number): void;
};

export type HostMethods = {
  open(options: object): Promise<readonly string[]>;
  start(id: number): Promise<void>;
  stop(id: number): Promise<void>;
  stopRun(run: number): Promise<void>;
  leader(): Promise<number>;
  advance(ms: number): Promise<void>;
  close(): Promise<void>;
};

/** Runs the test cluster of a worker thread in this process, and deletes it when that thread ends. */
export function hostCluster(open: (options: object) => Promise<Cluster>): void {
  // If the thread ended while this process was loading, the event has already fired.
  if (!process.connected) return;
  let opening: Promise<Cluster> | undefined;
  let cluster: Cluster;
  const runs: ClusterNode[] = [];
  const report = (node: ClusterNode): void => {
    if (!runs.includes(node)) reportRun(channel, node, runs.push(node) - 1);
  };
  const port = {
    postMessage: (batch: unknown) => process.send?.(batch, undefined, undefined, () => {}),
    on: process.on.bind(process),
  };
  const channel = new RpcChannel<ThreadMethods>(port, realClock, {
    open: async (options) => {
      opening = open(options);
      cluster = await opening;
      cluster.nodes.forEach(report);
      return cluster.endpoints;
    },
    start: async (id) => report(await cluster.start(id)),
    stop: (id) => cluster.stop(id),
    stopRun: async (run) => runs[run]?.stop(),
    leader: async () => (await cluster.leader()).id,
    advance: (ms) => {
      const clock = TestClock.find(cluster.endpoints);
      const onEnd = () => clock && channel.send({ name: 'skipped', payload: clock.offsetMs });
      return cluster.advance(ms).finally(onEnd);
    },
    close: () => cluster.close(),
  } satisfies HostMethods);
  for (const signal of IGNORED_SIGNALS) process.on(signal, () => {});
  process.on('disconnect', () => {
    const closed = opening?.then((it) => it.close());
    void Promise.allSettled([closed]).then(() => process.kill(process.pid, 'SIGKILL'));
  });
}

function reportRun(channel: RpcChannel<ThreadMethods>, node: ClusterNode, run: number): void {
  const { id, isJoining, endpoints, incarnation } = node;
  channel.send({ name: 'started', payload: { run, id, isJoining, endpoints, incarnation } });
  node.status$.pipe(distinctUntilChanged()).subscribe((status) => {
    channel.send({ name: 'status', payload: { run, status, versions: node.machineVersions() } });
  });
  void node.closed
    .then(() => null, serializeError)
    .then((error) => channel.send({ name: 'closed', payload: { run, error } }));
}
