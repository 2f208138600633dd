/**
 * The public functions that start a node. Each imports the node's modules when it is called, because
 * an application whose node runs in a child process would otherwise load them twice.
 */
import type { Config } from '../../config/schema.ts';
import { findSecret } from '../../lib/auth/secret.ts';
import { checkDefinition, type Machine } from '../../lib/machine/definition.ts';
import { checkAccess } from '../../lib/server/access/check-access.ts';
import { warnAboutBlocks } from '../../lib/server/embed/block-detector.ts';
import type { EmbeddedNode } from '../../lib/server/embed/embedded-node.ts';
import { forkNode, startNodeProcess } from '../../lib/server/embed/node-process.ts';
import { type ReplicateOptions, resolveOptions } from '../../lib/server/embed/options.ts';
import { reportEnd } from '../../lib/server/embed/report-end.ts';
import { startEmbedded } from '../../lib/server/embed/start.ts';
import { checkNotBesideData } from '../../lib/server/startup/beside-data.ts';
import type { MemberOptions } from '../../lib/server/startup/join.ts';
import type { JoinOptions } from '../../lib/server/startup/join-options.ts';
import type { Logger } from '../../lib/util/logger.ts';
import type { Replica } from '../embed/types.ts';
import { checkMainThread } from './main-thread.ts';
import type { OpenStateMachine, RunningNode } from './run-node.ts';

/**
 * Starts a node of the database of keys, locks and work queues. The node runs in a child process
 * that ends with this one, so a busy application does not delay it. The call resolves once the node
 * is running, without waiting for a leader, so the nodes of a cluster can be started one after another.
 *
 * With `shared`, every process of an application can make this call, and one of them runs the node.
 *
 * @example
 * await using node = await startNode({ data: 'data' });
 * await node.ready;
 * await node.client.queue('emails').publish({ to: 'ada@example.com' });
 * @throws {ConfigError} if an option is invalid, or other hosts can reach the node and it has no secret.
 * @throws {StorageError} if the data directory is in use, belongs to another node or machine, or is
 * damaged.
 * @throws {IdentityError} if the node cannot join, for example because it has lost its data.
 * @throws {TransportError} if a port cannot be bound.
 */
export async function startNode(options: ReplicateOptions): Promise<EmbeddedNode> {
  const resolved = await resolveOptions(null, options);
  const entryPoint = new URL('../embed/node-main.js', import.meta.url);
  const node = await startEmbedded(
    resolved,
    (lock, current, standby) => startNodeProcess(entryPoint, current, lock, standby),
    { fork: (lock, current) => forkNode(entryPoint, lock, current) },
  );
  return reportEnd(node, resolved.logger);
}

/**
 * Starts a node that replicates `machine` on the main thread. It resolves once the node is running,
 * without waiting for a leader, so the nodes of a cluster can be started one after another.
 *
 * @example
 * const counter = defineMachine({
 *   name: 'counter',
 *   initial: () => ({ total: 0 }),
 *   commands: { add: (state, amount: number) => (state.total += amount) },
 * });
 * await using replica = await replicate(counter, { data: 'data' });
 * await replica.commands.add(5);
 * @throws {ConfigError} if the machine or an option is invalid, or other hosts can reach the node and
 * it has no secret.
 * @throws {StorageError} if the data directory is in use, belongs to another node or machine, or is
 * damaged.
 * @throws {IdentityError} if the node cannot join, for example because it has lost its data.
 * @throws {TransportError} if a port cannot be bound.
 */
export async function replicate<State, Commands, Queries>(
  machine: Machine<State, Commands, Queries>,
  options: ReplicateOptions,
): Promise<Replica<State, Commands, Queries>> {
  checkMainThread('replicate');
  const definition = checkDefinition(machine);
  const resolved = await resolveOptions(definition.name, options);
  const { startReplica } = await import('../embed/replica.ts');
  const { replica, node } = await startReplica(definition, resolved);
  warnAboutBlocks(resolved, node.closed);
  return reportEnd(replica, resolved.logger) as Replica<State, Commands, Queries>;
}

/**
 * Starts one node of a cluster on the main thread. Locks its data directory, recovers the log and the
 * state machine, opens the sockets, and runs until the node is stopped or fails. LMDB leaves the
 * descriptor of the built-in database inheritable, so your child processes can write to that file.
 *
 * @param openStateMachine a custom state machine, as a function or as the URL of a module that
 * exports it as `openStateMachine`. The `threaded` runtime requires a URL. If omitted, the node
 * runs the built-in key-value database.
 * @param joinOptions the node's endpoints, and whether it joins an existing cluster. If omitted,
 * the node is an initial member and takes its endpoints from `config`.
 * @throws {ConfigError} if the node's endpoints are unknown, the runtime cannot use the state
 * machine, or other hosts can reach the node and it has neither `RAFTMQ_SECRET` nor `access.keys`.
 * @throws {StorageError} if the data directory belongs to another node or cannot be recovered
 * safely.
 * @throws {TransportError} if a socket cannot be bound.
 */
export async function runNode(
  config: Config,
  id: number,
  logger: Logger,
  openStateMachine: OpenStateMachine | URL | null = null,
  // This is `Partial<JoinOptions>`, written so that a user's declarations need not name that type.
  joinOptions: { [Name in keyof JoinOptions]?: JoinOptions[Name] } = {},
): Promise<RunningNode> {
  checkMainThread('runNode');
  const secret = findSecret();
  checkAccess({ config, id, secret, listens: joinOptions.listens });
  if (!joinOptions.isJoining) await checkNotBesideData({ config, id, logger, secret });
  const implementation = await import('./run-node.ts');
  return await implementation.runNode(config, id, logger, openStateMachine, joinOptions, {
    secret,
  });
}

/**
 * Runs a node on the main thread. With `join`, it first waits until a member is reachable, and then asks
 * the cluster in the background to add the node, unless it is already a member. If the cluster
 * rejects the node permanently, the node stops and `closed` rejects with the reason.
 *
 * @throws the reason of `signal` if it aborts, and otherwise the errors of `runNode`. Nothing stays
 * open after an error.
 */
export async function runMember(options: MemberOptions): Promise<RunningNode> {
  checkMainThread('runMember');
  const implementation = await import('./run-member.ts');
  return await implementation.runMember(options);
}
