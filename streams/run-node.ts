import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import type { Observable } from 'rxjs';
import type { Config } from '../config/schema.ts';
import type { FlightRecorder } from '../lib/diagnostics/recorder/recorder.ts';
import { enabledVersion } from '../lib/raft/membership/cluster-version.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { NodeId } from '../lib/raft/types.ts';
import {
  createInitialState,
  createSnapshotOptions,
  createStartOptions,
  type NodeSetup,
  recoverFiles,
} from '../lib/server/boot.ts';
import { realClock } from '../lib/server/clock.ts';
import type { Endpoints, RaftContext } from '../lib/server/context.ts';
import { createLazyDashboard } from '../lib/server/dashboard/assets.ts';
import { createDashboardAuth } from '../lib/server/dashboard/auth.ts';
import { RecentEvents } from '../lib/server/dashboard/recent-events.ts';
import { Reporter } from '../lib/server/dashboard/reporter.ts';
import { AdminServer } from '../lib/server/http/admin-server.ts';
import { KeyringWatcher } from '../lib/server/keyring-watcher.ts';
import { computeLimits } from '../lib/server/limits.ts';
import type { OpenStateMachine } from '../lib/server/open-state-machine.ts';
import {
  createIdentityWriter,
  findMember,
  hasIdentity,
  INITIAL_MEMBER,
  type JoinOptions,
  logMemberDifference,
  resolveInitialMembers,
  unknownNodeError,
} from '../lib/server/peers/join-options.ts';
import { ShutdownSignal } from '../lib/server/shutdown-signal.ts';
import { openDataDirectory } from '../lib/storage/data-dir/data-directory.ts';
import { checkVersionSupported, toInitialMembers } from '../lib/storage/data-dir/identity.ts';
import { findMisplacedData } from '../lib/storage/data-dir/misplaced.ts';
import { CleanupStack } from '../lib/util/cleanup-stack.ts';
import { ConfigError } from '../lib/util/errors.ts';
import type { Logger } from '../lib/util/logger.ts';
import { version } from '../lib/util/version.ts';
import { createRuntime } from './runtimes.ts';

export type { OpenStateMachine } from '../lib/server/open-state-machine.ts';

/** A node that runs in this process. */
export type RunningNode = {
  /**
   * Resolves after `stop`, or when the cluster has removed the node; rejects with what ended it if
   * it died.
   */
  readonly ended: Promise<void>;
  /** It waits for a cluster to add it. */
  readonly isJoining: boolean;
  /** Where it listens. */
  readonly listens: Endpoints;
  /** Of its data directory. */
  readonly incarnation: number;
  /** What it last decided, as far as that may be seen; null until its first turn. */
  view(): RaftStatus | null;
  /** Takes nothing new, answers or refuses what is pending, flushes and closes. */
  stop(): Promise<void>;
};

/**
 * Runs one node of a cluster: takes its data directory, recovers log and database, opens the
 * sockets, and runs the loop until it is stopped or dies.
 *
 * @param openMachine the key-value database if left out. A function, or the module (its URL) that
 *   exports it as `openMachine`: with the runtime `threaded` it must be a module.
 * @param place where it listens, and whether it is added to a cluster that is there; if left out
 *   the configuration says the first, and the node is one of those that its cluster begins with.
 * @throws {ConfigError} if nothing says where the node listens, or the runtime cannot take the state
 *   machine.
 * @throws {StorageError} if the directory is not ours, or what it holds must not be guessed about.
 * @throws {TransportError} if a socket cannot be bound.
 */
export async function runNode(
  config: Config,
  id: NodeId,
  logger: Logger,
  openMachine: OpenStateMachine | URL | null = null,
  joinOptions: Partial<JoinOptions> = {},
): Promise<RunningNode> {
  if (config.runtime === 'threaded' && typeof openMachine === 'function') {
    throw new ConfigError([
      'runtime: threaded cannot take a state machine that is a function of this thread: give the URL of a module that exports it as openMachine, or choose async',
    ]);
  }
  const cleanup = new CleanupStack();
  try {
    return await start(
      config,
      id,
      logger,
      openMachine,
      { ...INITIAL_MEMBER, ...joinOptions },
      cleanup,
    );
  } catch (reason) {
    // What was opened before the failure must not outlive it: a supervisor will try again.
    return await cleanup.closeAfter(reason);
  }
}

async function start(
  config: Config,
  id: NodeId,
  baseLogger: Logger,
  openMachine: OpenStateMachine | URL | null,
  joinOptions: JoinOptions,
  cleanup: CleanupStack,
): Promise<RunningNode> {
  const recentEvents = new RecentEvents();
  const { cluster, nodes, clusterVersion: maxVersion } = config;
  const configuredNode = nodes.find((node) => node.id === id);
  const adminServer =
    configuredNode?.http === undefined ? null : new AdminServer(configuredNode.http, recentEvents);
  const logger = recentEvents.wrapLogger(baseLogger);
  const keyringWatcher = KeyringWatcher.read(config, logger);
  const path = join(config.data, `${id}`);
  if (!configuredNode && !joinOptions.listens && !hasIdentity(path))
    throw unknownNodeError(config, id);
  const joinEndpoints = joinOptions.isJoining ? joinOptions.listens : null;
  const expectedIdentity = {
    cluster,
    node: id,
    members: toInitialMembers(nodes),
    joinEndpoints,
    version: maxVersion,
  };
  const directory = cleanup.add(await openDataDirectory(path, expectedIdentity));
  await adminServer?.open(directory, logger, cleanup);
  const { incarnation, history: clusterId, origin } = directory;
  const self = { cluster, node: id, incarnation, clusterId, origin };
  const identity = { ...self, version: maxVersion, processId: createProcessId() };
  const setup = {
    config,
    identity,
    logger,
    directory,
    customStateMachine: openMachine,
    keyringWatcher,
  };
  const runtime = createRuntime(setup);
  const recovered = await recoverFiles(setup, runtime.openMachine);
  cleanup.add(recovered.log.store);
  cleanup.add(recovered.stateMachine);
  const initialMembers = await resolveInitialMembers(
    joinOptions,
    directory,
    recovered.log.last.index,
  );
  const initialState = createInitialState(
    { id, initialMembers, isNew: directory.isNew, ...createStartOptions(config) },
    recovered,
  );
  checkVersionSupported(directory.path, enabledVersion(initialState.configuration), maxVersion);
  const { members } = initialState.configuration;
  const listens =
    joinOptions.listens ?? configuredNode ?? findMember(members, id) ?? directory.listens;
  if (!listens) throw unknownNodeError(config, id);
  logMemberDifference(nodes, members, logger);
  const { peer, client, events } = listens;
  const endpoints = { peer, client, events };
  const recorder = await startRecorder(setup, cleanup);
  const shutdown = new ShutdownSignal();
  const common = {
    clock: realClock,
    log: recovered.log.store,
    ...createSnapshotOptions(config, recovered),
    logger,
    recorder,
    reporter: new Reporter(recentEvents),
    page: createDashboardAuth(configuredNode?.http, endpoints, keyringWatcher),
    identity,
    endpoints,
    configuredNodes: nodes,
    limits: computeLimits(config),
    accessMetrics: keyringWatcher?.access.counts,
    ...adminServer?.metrics,
    version: version(),
    startedAt: realClock.now(),
    shutdown,
    isJoining: joinOptions.isJoining && (joinOptions.wasRemoved || !findMember(members, id)),
    persistIdentity: createIdentityWriter(directory, logger, () => shutdown.request()),
  };
  if (keyringWatcher) cleanup.add(keyringWatcher);
  const { context, run } = await runtime.open(common, cleanup);
  const { last, term } = initialState.status;
  const { path: data, isNew } = directory;
  logger.info('node.start', { version: context.version, ...endpoints, term, last, data, isNew });
  const misplacedPath = isNew ? findMisplacedData(data, { cluster, node: id }) : null;
  if (misplacedPath !== null) logger.warn('data.beside', { path: misplacedPath });
  adminServer?.attach(
    context,
    cleanup.add(createLazyDashboard(context, config, keyringWatcher)).routes,
  );
  return supervise(run(initialState), context, shutdown, cleanup);
}

/** The moment of the start, and a little chance: two starts may fall into one millisecond. */
function createProcessId(): number {
  return realClock.wall() * PROCESS_IDS_PER_MS + randomInt(PROCESS_IDS_PER_MS);
}

const PROCESS_IDS_PER_MS = 1024;

/** The flight recorder, if the configuration wants one and its files can be made. */
async function startRecorder(
  { config: { record }, directory: { flightPath: path }, identity: owner, logger }: NodeSetup,
  cleanup: CleanupStack,
): Promise<FlightRecorder | null> {
  if (record.bytes === 0) return null;
  const { openRecorder } = await import('../lib/diagnostics/recorder/recorder.ts');
  const options = { owner, version: version(), clock: realClock, logger };
  const recorder = await openRecorder(path, record.bytes, options);
  if (!recorder) return null;
  logger.info('record.start', { path, bytes: record.bytes });
  return cleanup.add(recorder);
}

/** Runs the loop; whatever ends it, everything is closed before `ended` settles. */
function supervise(
  node$: Observable<Output>,
  context: RaftContext,
  shutdown: ShutdownSignal,
  cleanup: CleanupStack,
): RunningNode {
  let view: RaftStatus | null = null;
  const finished = node$.forEach((output) => {
    view = output.status;
  });
  const ended = finished.then(
    () => cleanup.close(),
    (reason: unknown) => cleanup.closeAfter(reason),
  );
  return {
    ended,
    isJoining: context.isJoining,
    listens: context.endpoints,
    incarnation: context.identity.incarnation,
    view: () => view,
    stop: () => {
      shutdown.request();
      return ended;
    },
  };
}
