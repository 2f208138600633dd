import { randomInt } from 'node:crypto';
import type { Observable } from 'rxjs';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftState } from '../../lib/raft/state/state.ts';
import type { Index } from '../../lib/raft/types.ts';
import type { KeyringWatcher } from '../../lib/server/access/keyring-watcher.ts';
import { type GuardedStateMachine, guardInstalls } from '../../lib/server/common/install-guard.ts';
import type { NodeContext, RaftContext } from '../../lib/server/context.ts';
import { scanQueues, shareScans } from '../../lib/server/observability/queue-scan.ts';
import { checkOperationNames } from '../../lib/server/requests/reserved-operations.ts';
import type { NodeSetup } from '../../lib/server/startup/boot.ts';
import { computeLimits } from '../../lib/server/startup/limits.ts';
import {
  createDatabaseOpener,
  importStateMachine,
} from '../../lib/server/startup/open-state-machine.ts';
import { isFull, Volume } from '../../lib/storage/space/volume.ts';
import type { RecoverableStateMachine } from '../../lib/storage/state-machine.ts';
import type { KeyringTarget, RaftNetwork } from '../../lib/transport/network.ts';
import { openNetwork, openRaftNetwork } from '../../lib/transport/open-network.ts';
import { assert } from '../../lib/util/assert.ts';
import type { CleanupStack } from '../../lib/util/cleanup-stack.ts';
import { raftLoop, raftNode } from '../node.ts';
import type { ServiceProxy } from '../worker/service-proxy.ts';
import { openServiceThread } from '../worker/service-thread.ts';

/**
 * Determines where the client service runs: in the Raft thread (`async`) or in a worker
 * (`threaded`).
 */
export type Runtime = {
  /**
   * @throws {StorageError} if the state machine cannot be opened.
   * @throws {ConfigError} if its module does not export one.
   */
  readonly openStateMachine: (logLast: Index, logBase: Index) => Promise<RecoverableStateMachine>;
  /**
   * Opens the sockets.
   * @throws {TransportError} if a socket cannot be bound.
   */
  readonly open: (context: BaseContext, cleanup: CleanupStack) => Promise<PreparedNode>;
};

type BaseContext = Omit<RaftContext, 'network' | 'stateMachine' | 'keyringWatcher'> & {
  readonly keyringWatcher: KeyringWatcher | null;
};

/** A complete context, and a function that creates the pipeline for it. */
type PreparedNode = {
  readonly context: RaftContext;
  run(initialState: RaftState): Observable<Output>;
};

/** Must be called before recovery, which may free space. */
export function createRuntime(setup: NodeSetup): Runtime {
  const wasFull = isFull(new Volume(setup.directory.path));
  return setup.config.runtime === 'threaded'
    ? createThreadedRuntime(setup, wasFull)
    : createAsyncRuntime(setup, wasFull);
}

function createAsyncRuntime(setup: NodeSetup, wasFull: boolean): Runtime {
  const { config, logger, directory, customStateMachine: custom } = setup;
  let stateMachine: GuardedStateMachine;
  return {
    openStateMachine: async (logLast, logBase) => {
      const imported = custom instanceof URL ? await importStateMachine(custom.href) : custom;
      const open = imported ?? createDatabaseOpener(config, logBase, wasFull);
      const opened = await open(directory.dbPath, logLast, logger);
      if (imported) await checkOperationNames(opened, logLast, logger);
      stateMachine = guardInstalls(opened);
      return stateMachine;
    },
    open: async (common, cleanup) => {
      const network = cleanup.add(await openNetwork(createNetworkOptions(setup, common)));
      common.keyringWatcher?.watch(network);
      const firstInternalId = randomInt(1, 2 ** 47);
      // The HTTP server stays open after the database has closed.
      let isOpen = true;
      cleanup.add({
        close: () => {
          isOpen = false;
        },
      });
      const readQueues = shareScans(common.clock, () =>
        scanQueues(() => (isOpen ? stateMachine.queues : undefined)),
      );
      const context: NodeContext = {
        ...common,
        network,
        stateMachine,
        firstInternalId,
        readQueues,
      };
      return { context, run: (initialState) => raftNode(initialState, context) };
    },
  };
}

function createThreadedRuntime(setup: NodeSetup, wasFull: boolean): Runtime {
  const { config, identity, logger, directory, customStateMachine: custom } = setup;
  assert(typeof custom !== 'function', 'a function cannot be passed to a worker thread');
  let proxy: ServiceProxy;
  return {
    openStateMachine: async (logLast, logBase) => {
      const stateMachineUrl = custom?.href ?? null;
      const { dbPath } = directory;
      const options = { config, identity, dbPath, logLast, logBase, wasFull, stateMachineUrl };
      proxy = await openServiceThread(options, logger);
      return proxy;
    },
    open: async (common, cleanup) => {
      const { keyringWatcher } = common;
      await proxy.channel.call('serve', {
        startedAt: common.startedAt + performance.timeOrigin,
        endpoints: common.endpoints,
        link: setup.link,
        serviceMetrics: common.serviceMetrics?.memory ?? null,
        access: keyringWatcher && {
          ...keyringWatcher.access,
          counts: keyringWatcher.access.counts.memory,
        },
        dashboardAuth: common.dashboardAuth,
        space: common.space?.gauges.memory ?? null,
      });
      const network = cleanup.add(await openRaftNetwork(createNetworkOptions(setup, common)));
      // Both threads authenticate: the worker owns the client socket, and this thread owns the
      // peer and event sockets.
      const setKeyring: KeyringTarget['setKeyring'] = (keyring) => {
        proxy.channel.send({ name: 'setKeyring', payload: keyring });
        network.setKeyring(keyring);
      };
      // Each thread has its own connections to the peers.
      const setPeers: RaftNetwork['setPeers'] = (peers) => {
        proxy.channel.send({ name: 'setPeers', payload: peers });
        return network.setPeers(peers);
      };
      keyringWatcher?.watch({ setKeyring });
      const readQueues = shareScans(common.clock, () => proxy.channel.call('scanQueues'));
      const context = {
        ...common,
        network: { ...network, setPeers },
        stateMachine: proxy,
        readQueues,
      };
      const service = proxy.service({ ...common, network });
      return { context, run: (initialState) => raftLoop(initialState, context, service) };
    },
  };
}

function createNetworkOptions(
  { config, identity, logger, link }: NodeSetup,
  { endpoints, serviceMetrics, keyringWatcher }: BaseContext,
) {
  const self = { id: identity.node, ...endpoints, listenHost: config.listen.host };
  const slowConsumers = serviceMetrics?.slowConsumers;
  return {
    self,
    limits: computeLimits(config),
    logger,
    access: keyringWatcher?.access,
    slowConsumers,
    link,
  };
}
