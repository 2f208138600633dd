import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import type { Closers } from '../../util/cleanup-stack.ts';
import type { Logger } from '../../util/logger.ts';
import { by, type Numbers } from '../../util/metrics.ts';
import { realClock } from '../clock.ts';
import type { LoopWorld } from '../context.ts';
import { PAGE_FILES } from '../dashboard/assets.ts';
import type { Chronicle } from '../dashboard/recent-events.ts';
import { numbersOf, type Status } from '../metrics/collect.ts';
import { NodeHealth } from '../metrics/health.ts';
import { connectionNumbers, diskUse, processNumbers } from '../metrics/process.ts';
import { RaftCounts } from '../metrics/raft.ts';
import { ServiceCounts } from '../metrics/requests.ts';
import { statusOf } from '../requests/local-queries.ts';
import { toolRoutes } from './routes.ts';
import { type Answer, openHttp, type Routes } from './server.ts';

/**
 * What a node shows over HTTP, from the moment that it holds its directory until all else is closed: whoever
 * watches over it sees that it lives while it reads back a large log, and why it does not serve yet.
 */
export class NodeSite {
  /** Where the node counts what it does. */
  readonly counted = { counts: new ServiceCounts(), raftCounts: new RaftCounts() };
  readonly #health = new NodeHealth(realClock);
  readonly #routes: Record<string, Answer> = {
    ...toolRoutes({
      status: () => this.#status(),
      healthy: () => !this.#health.isLeaving && this.#leader !== null,
      metrics: () => this.#numbers(),
      // whoever reads this has been answered by the loop
      live: () => [{ name: 'loop', problem: null }],
      ready: () => this.#health.ready(),
    }),
    ...PAGE_FILES,
  };
  readonly #address: string;
  readonly #chronicle: Chronicle;
  #disk: ReturnType<typeof diskUse> | null = null;
  #world: LoopWorld | null = null;

  /** @param address `http://HOST:PORT` */
  constructor(address: string, chronicle: Chronicle) {
    this.#address = address;
    this.#chronicle = chronicle;
  }

  /** @throws {TransportError} if the address cannot be bound. */
  async open(directory: DataDirectory, logger: Logger, opened: Closers): Promise<void> {
    this.#disk = diskUse(directory);
    opened.add(await openHttp(this.#address, this.#routes, logger));
    const look = (now: number): void => {
      if (this.#world) this.counted.raftCounts.look(now, this.#world.machine.applied);
    };
    opened.add({ close: this.counted.counts.loops.raft.watch(look) });
  }

  /** The node has all that it had before, and begins its loop. */
  begin(world: LoopWorld, routes: Routes = {}): void {
    this.#world = world;
    this.#health.begin(world);
    Object.assign(this.#routes, routes);
  }

  get #leader(): number | null {
    return this.counted.raftCounts.state?.status.leader ?? null;
  }

  #status(): Status {
    const { state } = this.counted.raftCounts;
    return this.#world && state ? statusOf(this.#world, state.status) : {};
  }

  async #numbers(): Promise<Numbers> {
    return {
      ...this.#health.numbers,
      raftmq_log_messages_total: by('level', Object.entries(this.#chronicle.linesByLevel)),
      ...(this.#world && numbersOf(this.#world, this.#status())),
      ...processNumbers(),
      ...(this.#world && (await connectionNumbers(this.#world.listens))),
      ...(await this.#disk?.()),
    };
  }
}
