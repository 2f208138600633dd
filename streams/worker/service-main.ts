/**
 * The entry point of the service thread. It opens the state machine and the client sockets, and
 * serves until the Raft thread closes it.
 */
import { randomInt } from 'node:crypto';
import { dirname } from 'node:path';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { realClock } from '../../lib/server/common/clock.ts';
import { guardInstalls } from '../../lib/server/common/install-guard.ts';
import { createNodeSpace } from '../../lib/server/disk/node-space.ts';
import { ServiceMetrics } from '../../lib/server/observability/metrics/requests.ts';
import { checkOperationNames } from '../../lib/server/requests/reserved-operations.ts';
import { computeLimits, computeSpaceSettings } from '../../lib/server/startup/limits.ts';
import {
  createDatabaseOpener,
  importStateMachine,
} from '../../lib/server/startup/open-state-machine.ts';
import { cleanUpAfterGrowth } from '../../lib/server/startup/return-memory.ts';
import {
  EXIT_FLAG,
  type ServeOptions,
  type WorkerOptions,
} from '../../lib/server/worker/messages.ts';
import { AuthMetrics } from '../../lib/transport/auth-metrics.ts';
import { requestCollection } from '../../lib/transport/collection-trigger.ts';
import type { ServiceThreadNetwork } from '../../lib/transport/network.ts';
import { openServiceNetwork } from '../../lib/transport/open-network.ts';
import { CleanupStack } from '../../lib/util/cleanup-stack.ts';
import { version } from '../../lib/util/version.ts';
import { ServiceHost } from './service-host.ts';

const port = parentPort as MessagePort;
const workerOptions = workerData as WorkerOptions;
const cleanup = new CleanupStack();
let network: ServiceThreadNetwork | null = null;
let isClosing = false;

const service = new ServiceHost(port, realClock, () => void close(), {
  open: async () => {
    const { config, dbPath, logLast, logBase, wasFull, stateMachineUrl } = workerOptions;
    const openStateMachine = stateMachineUrl
      ? await importStateMachine(stateMachineUrl)
      : createDatabaseOpener(config, logBase, wasFull);
    const stateMachine = await openStateMachine(dbPath, logLast, service.logger);
    if (stateMachineUrl) await checkOperationNames(stateMachine, logLast, service.logger);
    return service.attach(cleanup.add(guardInstalls(stateMachine)));
  },
  serve,
  setPeers: (peers) => network?.setPeers(peers),
  setKeyring: (keyring) => network?.setKeyring(keyring),
});
// This catches bugs, including the unhandled errors that RxJS rethrows asynchronously.
process.on('uncaughtException', (reason) => {
  if (!isClosing) service.fail(reason);
});
// A thread that ends with open sockets would abort the process, so a state machine must not end this one.
process.exit = (code) => {
  const error = new Error(
    `the state machine called process.exit(${code ?? ''}) in the service thread`,
  );
  service.fail(error);
  throw error;
};

async function serve(options: ServeOptions): Promise<void> {
  const { config, identity, dbPath } = workerOptions;
  const { endpoints, link, dashboardAuth, access: sharedAccess } = options;
  // This thread has a heap of its own, which the clean-ups of the main thread do not collect.
  void cleanUpAfterGrowth(requestCollection);
  const limits = computeLimits(config);
  const self = { id: identity.node, ...endpoints, listenHost: config.listen.host };
  const access = sharedAccess
    ? { ...sharedAccess, counts: new AuthMetrics(sharedAccess.counts) }
    : undefined;
  const serviceMetrics = options.serviceMetrics
    ? new ServiceMetrics(options.serviceMetrics)
    : undefined;
  if (serviceMetrics) cleanup.add({ close: serviceMetrics.loops.service.monitor() });
  cleanup.add({ close: parkIfProcessIsExiting });
  const slowConsumers = serviceMetrics?.slowConsumers;
  network = cleanup.add(
    await openServiceNetwork({ self, limits, logger: service.logger, access, slowConsumers, link }),
  );
  const local = {
    clock: realClock,
    network,
    identity,
    limits,
    space: options.space
      ? createNodeSpace(dirname(dbPath), computeSpaceSettings(config), options.space)
      : undefined,
    serviceMetrics,
    accessMetrics: access?.counts,
    dashboardAuth,
    version: version(),
    firstInternalId: randomInt(1, 2 ** 47),
  };
  // Convert the start time to this thread's time origin.
  service.run(local, options.startedAt - performance.timeOrigin);
}

async function close(): Promise<void> {
  // A second call must not set `safeToTerminate` while the first is still closing sockets.
  if (isClosing) return;
  isClosing = true;
  try {
    await cleanup.close();
  } finally {
    signalSafeToTerminate();
    port.close();
  }
}

/**
 * Blocks the thread permanently if the process is exiting. It runs after the sockets are closed and
 * before the database is, so that no LMDB call is in progress when the thread is terminated.
 */
function parkIfProcessIsExiting(): void {
  const flags = new Int32Array(workerOptions.exitFlags);
  if (Atomics.load(flags, EXIT_FLAG.processExiting) === 0) return;
  signalSafeToTerminate();
  Atomics.wait(flags, EXIT_FLAG.processExiting, 1);
}

function signalSafeToTerminate(): void {
  const flags = new Int32Array(workerOptions.exitFlags);
  Atomics.store(flags, EXIT_FLAG.safeToTerminate, 1);
  Atomics.notify(flags, EXIT_FLAG.safeToTerminate);
}
