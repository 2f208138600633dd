/** The entry point `raftmq/testing`, which runs a real cluster inside a test process. */
import '../util/require-node.ts';
import '../../streams/startup/refuse-bundle.ts';
import { isMainThread } from 'node:worker_threads';
// This import loads the declarations of `raftmq/node`, so that a user's compiler can name its types.
import type { Replica } from '../../streams/index.ts';
import { checkMainThread } from '../../streams/startup/main-thread.ts';
import { RemoteCluster } from '../../streams/testing/remote-cluster.ts';
import type { Machine } from '../machine/definition.ts';
import type { DatabaseNode, TestCluster, TestClusterOptions } from './cluster.ts';

export type { DatabaseNode, TestCluster, TestClusterOptions };

/**
 * Starts a cluster on free loopback ports, with its data in a temporary directory, and waits until
 * it is ready. Without `machine`, it runs the key-value database. In a worker thread, the nodes run in a
 * child process, and `machine` is rejected.
 * @example
 * const cluster = await testCluster({ size: 3 });
 * await cluster.client.put('greeting', 'hello');
 * await cluster.stop((await cluster.leader()).id);
 * const { value } = await cluster.client.get('greeting'); // 'hello'
 * await cluster.close();
 */
export function testCluster<State, Commands, Queries>(
  options: TestClusterOptions & { readonly machine: Machine<State, Commands, Queries> },
): Promise<TestCluster<Replica<State, Commands, Queries>>>;
export function testCluster(options?: TestClusterOptions): Promise<TestCluster<DatabaseNode>>;
export async function testCluster(
  options: TestClusterOptions & { readonly machine?: object } = {},
): Promise<unknown> {
  // The modules of a node load native addons, which a worker thread must not do.
  if (isMainThread) return await (await import('./cluster.ts')).openCluster(options);
  if (options.machine !== undefined) checkMainThread('testCluster with a machine');
  return await RemoteCluster.open(new URL('./cluster-main.js', import.meta.url), options);
}
