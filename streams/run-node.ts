import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import type { Observable } from 'rxjs';
import type { Config } from '../config/schema.ts';
import type { FlightRecorder } from '../lib/diagnostics/recorder/recorder.ts';
import { enabledVersion } from '../lib/raft/membership/cluster-version.ts';
import type { Output } from '../lib/raft/output.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { NodeId } from '../lib/raft/types.ts';
import { bootState, type Ground, recoverFiles, snapshotsOf, startOf } from '../lib/server/boot.ts';
import { realClock } from '../lib/server/clock.ts';
import type { LoopWorld, Places } from '../lib/server/context.ts';
import { createLazyDashboard } from '../lib/server/dashboard/assets.ts';
import { createDashboardAuth } from '../lib/server/dashboard/auth.ts';
import { RecentEvents } from '../lib/server/dashboard/recent-events.ts';
import { Reporter } from '../lib/server/dashboard/reporter.ts';
import { AdminServer } from '../lib/server/http/admin-server.ts';
import { Keys } from '../lib/server/keyring-watcher.ts';
import { limitsOf } from '../lib/server/limits.ts';
import type { OpenMachine } from '../lib/server/open-state-machine.ts';
import {
  FOUNDER,
  foundersFor,
  hasIdentity,
  memberIn,
  noting,
  type Standing,
  tellDifference,
  unknownNode,
} from '../lib/server/peers/join-options.ts';
import { ShutdownSignal } from '../lib/server/shutdown-signal.ts';
import { openDataDirectory } from '../lib/storage/data-dir/data-directory.ts';
import { checkVersionSupported, toInitialMembers } from '../lib/storage/data-dir/identity.ts';
import { findMisplacedData } from '../lib/storage/data-dir/misplaced.ts';
import { Closers } from '../lib/util/cleanup-stack.ts';
import { ConfigError } from '../lib/util/errors.ts';
import type { Logger } from '../lib/util/logger.ts';
import { version } from '../lib/util/version.ts';
import { runtimeOf } from './runtimes.ts';

export type { OpenMachine } from '../lib/server/open-state-machine.ts';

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
  readonly listens: Places;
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
  openMachine: OpenMachine | URL | null = null,
  place: Partial<Standing> = {},
): Promise<RunningNode> {
  if (config.runtime === 'threaded' && typeof openMachine === 'function') {
    throw new ConfigError([
      'runtime: threaded cannot take a state machine that is a function of this thread: give the URL of a module that exports it as openMachine, or choose async',
    ]);
  }
  const opened = new Closers();
  try {
    return await start(config, id, logger, openMachine, { ...FOUNDER, ...place }, opened);
  } catch (reason) {
    // What was opened before the failure must not outlive it: a supervisor will try again.
    return await opened.closeAfter(reason);
  }
}

async function start(
  config: Config,
  id: NodeId,
  operator: Logger,
  openMachine: OpenMachine | URL | null,
  place: Standing,
  opened: Closers,
): Promise<RunningNode> {
  const chronicle = new RecentEvents();
  const { cluster, nodes, clusterVersion: speaks } = config;
  const known = nodes.find((node) => node.id === id);
  const site = known?.http === undefined ? null : new AdminServer(known.http, chronicle);
  const logger = chronicle.wrapLogger(operator);
  const keys = Keys.read(config, logger);
  const path = join(config.data, `${id}`);
  if (!known && !place.listens && !hasIdentity(path)) throw unknownNode(config, id);
  const joinEndpoints = place.isJoining ? place.listens : null;
  const applicant = {
    cluster,
    node: id,
    members: toInitialMembers(nodes),
    joinEndpoints,
    version: speaks,
  };
  const directory = opened.add(await openDataDirectory(path, applicant));
  await site?.open(directory, logger, opened);
  const { incarnation, history: clusterId, origin } = directory;
  const self = { cluster, node: id, incarnation, clusterId, origin };
  const identity = { ...self, version: speaks, processId: newRun() };
  const ground = { config, identity, logger, directory, machine: openMachine, keys };
  const runtime = runtimeOf(ground);
  const recovered = await recoverFiles(ground, runtime.openMachine);
  opened.add(recovered.log.store);
  opened.add(recovered.stateMachine);
  const founders = await foundersFor(place, directory, recovered.log.last.index);
  const boot = bootState({ id, founders, isNew: directory.isNew, ...startOf(config) }, recovered);
  checkVersionSupported(directory.path, enabledVersion(boot.configuration), speaks);
  const { members } = boot.configuration;
  const listens = place.listens ?? known ?? memberIn(members, id) ?? directory.listens;
  if (!listens) throw unknownNode(config, id);
  tellDifference(nodes, members, logger);
  const { peer, client, events } = listens;
  const places = { peer, client, events };
  const recorder = await startRecorder(ground, opened);
  const shutdown = new ShutdownSignal();
  const common = {
    clock: realClock,
    log: recovered.log.store,
    ...snapshotsOf(config, recovered),
    logger,
    recorder,
    reporter: new Reporter(chronicle),
    page: createDashboardAuth(known?.http, places, keys),
    identity,
    listens: places,
    configured: nodes,
    limits: limitsOf(config),
    accessCounts: keys?.access.counts,
    ...site?.metrics,
    version: version(),
    startedAt: realClock.now(),
    shutdown,
    isJoining: place.isJoining && (place.wasRemoved || !memberIn(members, id)),
    note: noting(directory, logger, () => shutdown.request()),
  };
  if (keys) opened.add(keys);
  const { world, run } = await runtime.open(common, opened);
  const { last, term } = boot.status;
  const { path: data, isNew } = directory;
  logger.info('node.start', { version: world.version, ...places, term, last, data, isNew });
  const beside = isNew ? findMisplacedData(data, { cluster, node: id }) : null;
  if (beside !== null) logger.warn('data.beside', { path: beside });
  site?.attach(world, opened.add(createLazyDashboard(world, config, keys)).routes);
  return supervise(run(boot), world, shutdown, opened);
}

/** The moment of the start, and a little chance: two starts may fall into one millisecond. */
function newRun(): number {
  return realClock.wall() * RUNS_IN_MS + randomInt(RUNS_IN_MS);
}

const RUNS_IN_MS = 1024;

/** The flight recorder, if the configuration wants one and its files can be made. */
async function startRecorder(
  { config: { record }, directory: { flightPath: path }, identity: owner, logger }: Ground,
  opened: Closers,
): Promise<FlightRecorder | null> {
  if (record.bytes === 0) return null;
  const { openRecorder } = await import('../lib/diagnostics/recorder/recorder.ts');
  const options = { owner, version: version(), clock: realClock, logger };
  const recorder = await openRecorder(path, record.bytes, options);
  if (!recorder) return null;
  logger.info('record.start', { path, bytes: record.bytes });
  return opened.add(recorder);
}

/** Runs the loop; whatever ends it, everything is closed before `ended` settles. */
function supervise(
  node$: Observable<Output>,
  world: LoopWorld,
  shutdown: ShutdownSignal,
  opened: Closers,
): RunningNode {
  let view: RaftStatus | null = null;
  const looped = node$.forEach((outcome) => {
    view = outcome.status;
  });
  const ended = looped.then(
    () => opened.close(),
    (reason: unknown) => opened.closeAfter(reason),
  );
  return {
    ended,
    isJoining: world.isJoining,
    listens: world.listens,
    incarnation: world.identity.incarnation,
    view: () => view,
    stop: () => {
      shutdown.request();
      return ended;
    },
  };
}
