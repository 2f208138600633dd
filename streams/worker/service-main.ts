/** The program of the service thread: opens database and sockets, and serves until it is told to end. */
import { randomInt } from 'node:crypto';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { realClock } from '../../lib/server/clock.ts';
import { limitsOf } from '../../lib/server/limits.ts';
import { ServiceMetrics } from '../../lib/server/metrics/requests.ts';
import { importMachine, openKeyValues } from '../../lib/server/open-state-machine.ts';
import { END, type ServiceOrder, type Serving } from '../../lib/server/worker/messages.ts';
import { AuthMetrics } from '../../lib/transport/auth-metrics.ts';
import type { ServiceThreadNetwork } from '../../lib/transport/network.ts';
import { openServiceNetwork } from '../../lib/transport/open-network.ts';
import { Closers } from '../../lib/util/cleanup-stack.ts';
import { version } from '../../lib/util/version.ts';
import { ServiceHost } from './service-host.ts';

const port = parentPort as MessagePort;
const order = workerData as ServiceOrder;
const opened = new Closers();
let network: ServiceThreadNetwork | null = null;
let isOver = false;

const service = new ServiceHost(port, realClock, () => void close(), {
  open: async () => {
    const { config, dbPath, logLast, machine } = order;
    const openMachine = machine ? await importMachine(machine) : openKeyValues(config);
    return service.opened(opened.add(await openMachine(dbPath, logLast, service.logger)));
  },
  serve,
  setPeers: (peers) => network?.setPeers(peers),
  setKeys: (keyring) => network?.setKeyring(keyring),
});
// our own bugs, and what RxJS reports a tick later
process.on('uncaughtException', (reason) => {
  if (!isOver) service.fail(reason);
});

async function serve(serving: Serving): Promise<void> {
  const { config, identity } = order;
  const { listens, page, access: shared } = serving;
  const limits = limitsOf(config);
  const self = { id: identity.node, ...listens };
  const access = shared ? { ...shared, counts: new AuthMetrics(shared.counts) } : undefined;
  const counts = serving.counts ? new ServiceMetrics(serving.counts) : undefined;
  if (counts) opened.add({ close: counts.loops.service.monitor() });
  opened.add({ close: restIfProcessEnds });
  network = opened.add(await openServiceNetwork({ self, limits, logger: service.logger, access }));
  const near = {
    clock: realClock,
    network,
    identity,
    limits,
    counts,
    accessCounts: access?.counts,
    page,
    version: version(),
    firstToken: randomInt(1, 2 ** 47),
  };
  // each thread counts from a beginning of its own
  service.run(near, serving.startedAt - performance.timeOrigin);
}

async function close(): Promise<void> {
  // it may be asked for again while it is under way, and has not let go of all sockets yet
  if (isOver) return;
  isOver = true;
  try {
    await opened.close();
  } finally {
    tellReady();
    port.close();
  }
}

/** Without sockets, and before the database is closed: in a process that ends nothing more is begun. */
function restIfProcessEnds(): void {
  const end = new Int32Array(order.end);
  if (Atomics.load(end, END.now) === 0) return;
  tellReady();
  Atomics.wait(end, END.now, 1);
}

function tellReady(): void {
  const end = new Int32Array(order.end);
  Atomics.store(end, END.ready, 1);
  Atomics.notify(end, END.ready);
}
