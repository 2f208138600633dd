import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { BehaviorSubject, catchError, filter, from, type Observable, takeUntil } from 'rxjs';
import type { Config } from '../../config/schema.ts';
import {
  computeRecordingBytes,
  type FlightRecorder,
} from '../../lib/diagnostics/recorder/recorder.ts';
import type { Input } from '../../lib/raft/input.ts';
import { enabledVersion, supportedVersion } from '../../lib/raft/membership/cluster-version.ts';
import { isSoleMember } from '../../lib/raft/membership/quorum.ts';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import type { Member, NodeId } from '../../lib/raft/types.ts';
import { checkNotExposed } from '../../lib/server/access/check-access.ts';
import { createDashboardAuth } from '../../lib/server/access/dashboard-auth.ts';
import { KeyringWatcher } from '../../lib/server/access/keyring-watcher.ts';
import { describeAccess } from '../../lib/server/access/local-access.ts';
import type { Clock } from '../../lib/server/common/clock.ts';
import { realClock } from '../../lib/server/common/clock.ts';
import { ShutdownSignal } from '../../lib/server/common/shutdown-signal.ts';
import type { Endpoints, RaftContext } from '../../lib/server/context.ts';
import { createNodeSpace } from '../../lib/server/disk/node-space.ts';
import { AdminServer } from '../../lib/server/http/admin-server.ts';
import { createLazyDashboard } from '../../lib/server/http/dashboard/assets.ts';
import { PeerStatus } from '../../lib/server/observability/peer-status.ts';
import { RecentEvents } from '../../lib/server/observability/recent-events.ts';
import { Reporter } from '../../lib/server/observability/reporter.ts';
import { withMachineCheck } from '../../lib/server/peers/machine-identity.ts';
import { isBackup } from '../../lib/server/peers/origin-check.ts';
import { takeFinalSnapshot } from '../../lib/server/snapshots/snapshotter.ts';
import {
  createInitialState,
  createSnapshotOptions,
  createStartOptions,
  type NodeSetup,
  recoverFiles,
} from '../../lib/server/startup/boot.ts';
import {
  type ChosenEndpoints,
  keepOrChooseEndpoints,
} from '../../lib/server/startup/choose-endpoints.ts';
import {
  createIdentityWriter,
  findMember,
  hasIdentity,
  INITIAL_MEMBER,
  type JoinOptions,
  logMemberDifference,
  resolveInitialMembers,
  unknownNodeError,
} from '../../lib/server/startup/join-options.ts';
import { computeLimits, computeSpaceSettings } from '../../lib/server/startup/limits.ts';
import type { OpenStateMachine } from '../../lib/server/startup/open-state-machine.ts';
import { publishEndpoints } from '../../lib/server/startup/publish-endpoints.ts';
import { openDataDirectory } from '../../lib/storage/data-dir/data-directory.ts';
import { markIfDiverged } from '../../lib/storage/data-dir/diverged-marker.ts';
import { checkVersionSupported, toInitialMembers } from '../../lib/storage/data-dir/identity.ts';
import { ensureOwnKey } from '../../lib/storage/data-dir/own-key.ts';
import { Volume } from '../../lib/storage/space/volume.ts';
import { readFileLimit } from '../../lib/transport/connection-gate.ts';
import { CleanupStack } from '../../lib/util/cleanup-stack.ts';
import { ConfigError } from '../../lib/util/errors.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { checkPlatform } from '../../lib/util/platform.ts';
import { version } from '../../lib/util/version.ts';
import { createRuntime, type Runtime } from './runtimes.ts';

export type { OpenStateMachine } from '../../lib/server/startup/open-state-machine.ts';

/** A node that is running in this process. */
export type RunningNode = {
  /**
   * Resolves once the node has shut down, after `stop` or after its removal from the cluster.
   * Rejects with the cause if the node fails.
   */
  readonly closed: Promise<void>;
  /** True if the node was started in order to join a cluster that had not yet added it. */
  readonly isJoining: boolean;
  /** The endpoints on which the node listens. */
  readonly endpoints: Endpoints;
  /** The number that identifies the node's data directory. */
  readonly incarnation: number;
  /** Returns the node's latest Raft status, or null before its first turn. */
  status(): RaftStatus | null;
  /** Emits the latest status, and then the status after each turn. It completes when the node stops. */
  readonly status$: Observable<RaftStatus>;
  /** Returns the `machineVersion` of each connected peer that runs the same state machine. */
  machineVersions(): ReadonlyMap<NodeId, number>;
  /** Shuts down gracefully: rejects new requests, drains pending ones, and closes all resources. */
  stop(): Promise<void>;
};

const INTERNALS = Symbol('internals');

/** What the embedding API and the test cluster need from a node, and applications do not. */
export type NodeInternals = { readonly context: RaftContext; submit(input: Input): void };

export function internalsOf(node: RunningNode): NodeInternals {
  return (node as RunningNode & { readonly [INTERNALS]: () => NodeInternals })[INTERNALS]();
}

export function withInternals(node: RunningNode, getInternals: () => NodeInternals): RunningNode {
  return Object.assign(node, { [INTERNALS]: getInternals });
}

/** What the embedding API and the test cluster may pass to a node, and applications may not. */
export type InternalOptions = {
  readonly clock?: Clock;
  readonly link?: NodeSetup['link'];
  /** What `findSecret` has returned. */
  readonly secret?: string | undefined;
  /** Lets the only member of a cluster keep a key in its directory, and so be closed without a secret. */
  readonly mayOwnKey?: boolean | undefined;
  /** The lock of the data directory, if the caller has acquired it and will release it. */
  readonly lock?: number | undefined;
  /** Lets the only member of a cluster move to free loopback ports if it cannot listen at its own. */
  readonly mayMove?: boolean | undefined;
  /** True if the node's ports have just been chosen, so that no former cluster can know them. */
  readonly hasNewAddress?: boolean | undefined;
  /** Replaces the shutdown of a removed node, for a caller that stops the node with a deadline. */
  readonly onRemoved?: () => void;
  readonly joinProgress?: RaftContext['joinProgress'];
  /** Called if the node can start only by joining a cluster, and begins to wait for it. */
  readonly onClusterAbsent?: () => void;
};

/** Assembles and starts a node. start.ts has the contract of this public function. */
export async function runNode(
  config: Config,
  id: NodeId,
  logger: Logger,
  openStateMachine: OpenStateMachine | URL | null = null,
  joinOptions: Partial<JoinOptions> = {},
  { clock = realClock, ...internal }: InternalOptions = {},
): Promise<RunningNode> {
  checkPlatform();
  if (config.runtime === 'threaded' && typeof openStateMachine === 'function') {
    throw new ConfigError([
      'runtime: the threaded runtime cannot pass a function to its worker thread; pass the URL ' +
        'of a module that exports openStateMachine, or use the async runtime',
    ]);
  }
  const cleanup = new CleanupStack();
  const options = {
    config,
    id,
    logger,
    customStateMachine: openStateMachine,
    joinOptions: { ...INITIAL_MEMBER, ...joinOptions },
    clock,
    ...internal,
  };
  // After a failure, release everything that was opened, so that a supervisor can try again.
  return await start(options, cleanup).catch((reason) => cleanup.closeAndRethrow(reason));
}

type NodeOptions = Pick<NodeSetup, 'config' | 'logger' | 'customStateMachine'> &
  InternalOptions & {
    readonly id: NodeId;
    readonly joinOptions: JoinOptions;
    readonly clock: Clock;
  };

async function start(options: NodeOptions, cleanup: CleanupStack): Promise<RunningNode> {
  const { config, id, joinOptions } = options;
  const recentEvents = new RecentEvents();
  const http = joinOptions.http ?? config.nodes.find((node) => node.id === id)?.http;
  const adminServer =
    http === undefined ? null : new AdminServer(http, recentEvents, config.listen.host);
  const logger = recentEvents.wrapLogger(options.logger);
  const setup = await openSetup({ ...options, logger }, cleanup);
  const { directory, identity } = setup;
  // The admin server opens before recovery, so that health checks get a reply in the meantime.
  await adminServer?.open(directory, logger, cleanup);

  const runtime = createRuntime(setup);
  const { recovered, initialState, peerOptions } = await recover(setup, runtime, options, cleanup);
  const { members } = initialState.configuration;
  const { endpoints, release } = await resolveEndpoints(options, members, directory);
  cleanup.add({ close: release });
  const { keyringWatcher, record } = openAccess(
    { ...options, logger },
    directory,
    members,
    endpoints,
  );
  publishEndpoints(setup, endpoints, http, record);
  logMemberDifference(config.nodes, members, logger);

  const recorder = await startRecorder(setup, cleanup);
  const shutdown = new ShutdownSignal();
  const { onRemoved = () => shutdown.request() } = options;
  const common = {
    clock: options.clock,
    log: recovered.log.store,
    ...createSnapshotOptions(config, recovered, readFileLimit()),
    logger,
    recorder,
    reporter: new Reporter(recentEvents),
    dashboardAuth: createDashboardAuth(http, endpoints),
    identity,
    endpoints,
    configuredNodes: config.nodes,
    ...peerOptions,
    limits: computeLimits(config),
    space: setup.space,
    keyringWatcher,
    accessMetrics: keyringWatcher?.access.counts,
    ...adminServer?.metrics,
    version: version(),
    startedAt: realClock.now(),
    shutdown,
    isJoining: joinOptions.isJoining && (joinOptions.wasRemoved || !findMember(members, id)),
    persistIdentity: createIdentityWriter(directory, { ...options, logger }, onRemoved),
  };
  if (keyringWatcher) cleanup.add(keyringWatcher);
  const { onLoopStart, submit } = createInputRelay();
  const { context, run } = await runtime.open({ ...common, onLoopStart }, cleanup).finally(release);
  logStart(setup, context, initialState.status);
  if (adminServer) {
    const dashboard = cleanup.add(createLazyDashboard(context, config, keyringWatcher));
    adminServer.attach(context, dashboard.routes);
  }
  const node$ = guardDirectory(run(initialState), directory, cleanup);
  return withInternals(supervise(node$, context, shutdown, cleanup), () => ({ context, submit }));
}

/** Fails the node if its directory disappears, and marks the directory if its state is wrong. */
function guardDirectory(
  node$: Observable<Output>,
  directory: NodeSetup['directory'],
  cleanup: CleanupStack,
): Observable<Output> {
  return node$.pipe(
    // `lost` never resolves. It only rejects.
    takeUntil(from(cleanup.add(directory.watch()).lost)),
    catchError((error: unknown) => markIfDiverged(directory.path, error)),
  );
}

/** Passes inputs to the Raft loop, which does not exist yet when the context is created. */
function createInputRelay() {
  let toLoop: NodeInternals['submit'] | undefined;
  const onLoopStart = (submit: NodeInternals['submit']): void => {
    toLoop = submit;
  };
  return { onLoopStart, submit: (input: Input): void => toLoop?.(input) };
}

/** Opens the data directory, which determines the node's identity. */
async function openSetup(options: NodeOptions, cleanup: CleanupStack): Promise<NodeSetup> {
  const { config, id, logger, customStateMachine, joinOptions } = options;
  const { cluster, nodes, clusterVersion } = config;
  const maxVersion = supportedVersion(config);
  if (clusterVersion < maxVersion)
    logger.warn('cluster.version-setting', { setting: clusterVersion, version: maxVersion });
  const path = join(config.data, `${id}`);
  const isConfigured = nodes.some((node) => node.id === id);
  if (!isConfigured && !joinOptions.listens && !hasIdentity(path)) {
    throw unknownNodeError(config, id);
  }
  const expectedIdentity = {
    cluster,
    node: id,
    members: toInitialMembers(nodes),
    joinEndpoints: joinOptions.isJoining ? joinOptions.listens : null,
    version: maxVersion,
  };
  const directory = cleanup.add(await openDataDirectory(path, expectedIdentity, options.lock));
  const { incarnation, history: clusterId, origin } = directory;
  const self = { cluster, node: id, incarnation, clusterId, origin };
  const identity = { ...self, version: maxVersion, processId: createProcessId() };
  const space = createNodeSpace(directory.path, computeSpaceSettings(config));
  return { config, identity, logger, directory, space, customStateMachine, link: options.link };
}

/** Recovers the log, snapshots and state machine, and creates the Raft state from them. */
async function recover(
  setup: NodeSetup,
  runtime: Runtime,
  { joinOptions, joinProgress, hasNewAddress }: NodeOptions,
  cleanup: CleanupStack,
) {
  const { config, directory, identity } = setup;
  const recovered = await recoverFiles(setup, withMachineCheck(setup, runtime.openStateMachine));
  cleanup.add(recovered.log.store);
  cleanup.add(recovered.stateMachine);
  const lastIndex = recovered.log.last.index;
  const initialMembers = await resolveInitialMembers(joinOptions, directory, lastIndex);
  const initialState = createInitialState(
    {
      id: identity.node,
      initialMembers,
      isNew: directory.isNew,
      hasNewAddress,
      restoredAt: isBackup(identity.origin ?? null) ? Date.now() : null,
      ...createStartOptions(config),
    },
    recovered,
  );
  const clusterVersion = enabledVersion(initialState.configuration);
  checkVersionSupported(directory.path, clusterVersion, identity.version);
  const peerOptions = {
    initialMembers,
    joinProgress,
    isBuiltInMachine: setup.customStateMachine === null,
    peerStatus: new PeerStatus(),
  };
  return { recovered, initialState, peerOptions };
}

/** Takes the endpoints from the join options, the configuration, the log or the data directory. */
async function resolveEndpoints(
  { config, id, joinOptions, mayMove }: NodeOptions,
  members: readonly Member[],
  directory: NodeSetup['directory'],
): Promise<ChosenEndpoints> {
  const configured = config.nodes.find((node) => node.id === id);
  const source = joinOptions.listens ?? configured ?? findMember(members, id) ?? directory.listens;
  if (!source) throw unknownNodeError(config, id);
  const { peer, client, events } = source;
  const endpoints = { peer, client, events };
  // Only the log knows whether a cluster has grown. Other members need the address to stay.
  if (mayMove && isSoleMember({ members }, id))
    return await keepOrChooseEndpoints(endpoints, config.listen.host);
  return { endpoints, release: () => {} };
}

/** Returns the node's keyring, and what its directory records about that. */
function openAccess(
  options: NodeOptions,
  { path }: NodeSetup['directory'],
  members: readonly Member[],
  endpoints: Endpoints,
) {
  const { config, id, logger, mayOwnKey } = options;
  const hasOwnKey = mayOwnKey && !config.access.keys && isSoleMember({ members }, id);
  const ownKey = hasOwnKey ? ensureOwnKey(path) : null;
  if (ownKey === null) checkNotExposed(options, endpoints);
  const keyringWatcher = KeyringWatcher.read(options, logger, ownKey);
  return { keyringWatcher, record: describeAccess(options, path, ownKey) };
}

function logStart(
  { directory: { path: data, isNew }, logger }: NodeSetup,
  { version, endpoints }: RaftContext,
  { term, last }: RaftStatus,
): void {
  logger.info('node.start', { version, ...endpoints, term, last, data, isNew });
}

/** Combines the start time with a random number, as two starts can fall in the same millisecond. */
function createProcessId(): number {
  return realClock.wall() * PROCESS_IDS_PER_MS + randomInt(PROCESS_IDS_PER_MS);
}

const PROCESS_IDS_PER_MS = 1024;

/** Opens the flight recorder. Returns null if it is disabled or its files cannot be created. */
async function startRecorder(
  { config: { record }, directory, identity: owner, logger }: NodeSetup,
  cleanup: CleanupStack,
): Promise<FlightRecorder | null> {
  if (record.bytes === 0) return null;
  const { openRecorder } = await import('../../lib/diagnostics/recorder/recorder.ts');
  const options = { owner, version: version(), clock: realClock, logger };
  const { flightPath: path } = directory;
  const bytes = computeRecordingBytes(record.bytes, new Volume(directory.path).measure().size);
  const recorder = await openRecorder(path, bytes, options);
  if (!recorder) return null;
  logger.info('record.start', { path, bytes });
  return cleanup.add(recorder);
}

/** Runs the pipeline. However it ends, all resources are closed before `closed` settles. */
function supervise(
  node$: Observable<Output>,
  context: RaftContext,
  shutdown: ShutdownSignal,
  cleanup: CleanupStack,
): RunningNode {
  const latest$ = new BehaviorSubject<RaftStatus | null>(null);
  const finished = node$
    .forEach((output) => {
      latest$.next(output.status);
    })
    .finally(() => latest$.complete())
    .then(() => takeFinalSnapshot(context, latest$.value));
  const closed = finished.then(
    () => cleanup.close(),
    (reason: unknown) => cleanup.closeAndRethrow(reason),
  );
  return {
    closed,
    isJoining: context.isJoining,
    endpoints: context.endpoints,
    incarnation: context.identity.incarnation,
    status: () => latest$.value,
    status$: latest$.pipe(filter((status) => status !== null)),
    machineVersions: () => context.peerStatus?.current.machineVersions ?? new Map(),
    stop: () => {
      shutdown.request();
      return closed;
    },
  };
}
