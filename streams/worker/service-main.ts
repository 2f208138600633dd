/** The program of the service thread: opens database and sockets, and serves until it is told to end. */
import { randomInt } from 'node:crypto';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { realClock } from '../../lib/server/clock.ts';
import { computeLimits } from '../../lib/server/limits.ts';
import { ServiceMetrics } from '../../lib/server/metrics/requests.ts';
import { createDatabaseOpener, importStateMachine } from '../../lib/server/open-state-machine.ts';
import {
  EXIT_FLAG,
  type ServeOptions,
  type WorkerOptions,
} from '../../lib/server/worker/messages.ts';
import { AuthMetrics } from '../../lib/transport/auth-metrics.ts';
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
    const { config, dbPath, logLast, stateMachineUrl } = workerOptions;
    const openMachine = stateMachineUrl
      ? await importStateMachine(stateMachineUrl)
      : createDatabaseOpener(config);
    return service.attach(cleanup.add(await openMachine(dbPath, logLast, service.logger)));
  },
  serve,
  setPeers: (peers) => network?.setPeers(peers),
  setKeys: (keyring) => network?.setKeyring(keyring),
});
// our own bugs, and what RxJS reports a tick later
process.on('uncaughtException', (reason) => {
  if (!isClosing) service.fail(reason);
});

async function serve(options: ServeOptions): Promise<void> {
  const { config, identity } = workerOptions;
  const { endpoints, page, access: shared } = options;
  const limits = computeLimits(config);
  const self = { id: identity.node, ...endpoints };
  const access = shared ? { ...shared, counts: new AuthMetrics(shared.counts) } : undefined;
  const serviceMetrics = options.serviceMetrics
    ? new ServiceMetrics(options.serviceMetrics)
    : undefined;
  if (serviceMetrics) cleanup.add({ close: serviceMetrics.loops.service.monitor() });
  cleanup.add({ close: parkIfProcessIsExiting });
  network = cleanup.add(await openServiceNetwork({ self, limits, logger: service.logger, access }));
  const local = {
    clock: realClock,
    network,
    identity,
    limits,
    serviceMetrics,
    accessMetrics: access?.counts,
    page,
    version: version(),
    firstInternalId: randomInt(1, 2 ** 47),
  };
  // each thread counts from a beginning of its own
  service.run(local, options.startedAt - performance.timeOrigin);
}

async function close(): Promise<void> {
  // it may be asked for again while it is under way, and has not let go of all sockets yet
  if (isClosing) return;
  isClosing = true;
  try {
    await cleanup.close();
  } finally {
    signalReady();
    port.close();
  }
}

/** Without sockets, and before the database is closed: in a process that ends nothing more is begun. */
function parkIfProcessIsExiting(): void {
  const flags = new Int32Array(workerOptions.exitFlags);
  if (Atomics.load(flags, EXIT_FLAG.processExiting) === 0) return;
  signalReady();
  Atomics.wait(flags, EXIT_FLAG.processExiting, 1);
}

function signalReady(): void {
  const flags = new Int32Array(workerOptions.exitFlags);
  Atomics.store(flags, EXIT_FLAG.workerReady, 1);
  Atomics.notify(flags, EXIT_FLAG.workerReady);
}
