import { backoffMs } from '../../util/backoff.ts';
import type { Platform } from '../platform/platform.ts';
import type { Connection } from './connection.ts';
import { canServe, isAvailable, isIdentified } from './node-choice.ts';
import type { NodePool } from './nodes.ts';

/** The pause before a round. Most elections end within the first one. */
const PAUSE_MS = { min: 200, max: 2000 };
/** A balancer may pick the failed node several times, so the pause doubles only after this many rounds. */
const QUICK_ROUNDS = 8;
/** A round also lasts this many round trips, for the handshake and the status of a far node. */
const ROUND_TRIPS = 6;
const DRAIN_CHECK_MS = 250;

export type RedialerContext = {
  /** Sends the requests that are in flight on a connection again, where that is safe. */
  readonly moveRequests: (connection: Connection) => void;
  readonly isInUse: (connection: Connection) => boolean;
};

/**
 * Dials the seeds again while no node can serve, because a load balancer may then pick another node.
 * Such a spare connection replaces its seed only if it reaches a better node. An endpoint that always
 * leads to one node therefore keeps its connection, and with it any transfer in progress.
 */
export class Redialer {
  readonly #platform: Platform;
  readonly #nodes: NodePool;
  readonly #context: RedialerContext;
  /** The seed of each spare. */
  readonly #spares = new Map<Connection, Connection>();
  /** The replaced seeds. They stay open for the replies to requests that cannot be sent again. */
  readonly #draining = new Set<Connection>();
  #rounds = 0;
  #cancelRound: (() => void) | null = null;
  #released: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(platform: Platform, nodes: NodePool, context: RedialerContext) {
    this.#platform = platform;
    this.#nodes = nodes;
    this.#context = context;
  }

  /** Starts or ends the rounds. Call it when a node may have begun or ceased to serve. */
  update(): void {
    if (this.#isClosed || this.#nodes.hasServingNode) this.#stop();
    else this.#cancelRound ??= this.#platform.clock.after(PAUSE_MS.min, () => this.#dial());
  }

  /** Decides about a spare, once the node pool has recorded its status. */
  onStatus(spare: Connection): void {
    const seed = this.#spares.get(spare);
    if (seed === undefined) return;
    this.#spares.delete(spare);
    // Without a majority, a node that replies is still better, because it serves channels and stale reads.
    const isBetter = canServe(spare) || (isAvailable(spare) && !isAvailable(seed));
    const isSameNode = isIdentified(seed) && spare.id === seed.id;
    if (!isBetter || isSameNode) return this.#release(spare);
    this.#nodes.connections.replace(seed, spare);
    this.#context.moveRequests(seed);
    this.#draining.add(seed);
    this.#drain(seed);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stop();
    await Promise.all([this.#released, ...[...this.#draining].map((seed) => seed.close())]);
  }

  #stop(): void {
    this.#cancelRound?.();
    this.#cancelRound = null;
    this.#rounds = 0;
    this.#releaseSpares();
  }

  #dial(): void {
    if (this.#nodes.hasServingNode) return this.#stop();
    this.#releaseSpares();
    const { clock, random } = this.#platform;
    // A socket that is down dials again by itself, but a balancer can hold that attempt for seconds.
    const seeds = [...this.#nodes.connections.all].filter(mayLeadElsewhere);
    for (const seed of seeds) this.#spares.set(this.#nodes.connections.openSpare(seed), seed);
    if (seeds.length === 0) return this.#stop();
    this.#rounds += 1;
    const pauseMs = backoffMs(Math.max(1, this.#rounds + 1 - QUICK_ROUNDS), PAUSE_MS);
    const roundTripMs = Math.max(0, ...seeds.map((it) => it.distanceMs).filter(Number.isFinite));
    // Jitter keeps a round-robin balancer from giving each client the same node in every round.
    const roundMs = pauseMs * (1 + random() / 2) + ROUND_TRIPS * roundTripMs;
    this.#cancelRound = clock.after(roundMs, () => this.#dial());
  }

  #drain(seed: Connection): void {
    this.#platform.clock.after(DRAIN_CHECK_MS, () => {
      if (this.#isClosed) return;
      if (this.#context.isInUse(seed)) return this.#drain(seed);
      this.#draining.delete(seed);
      this.#release(seed);
    });
  }

  #releaseSpares(): void {
    for (const spare of this.#spares.keys()) this.#release(spare);
    this.#spares.clear();
  }

  #release(connection: Connection): void {
    this.#released = Promise.all([this.#released, connection.remove()]).then(() => {});
  }
}

/** An address that a member advertises belongs to that member alone. */
function mayLeadElsewhere({
  isSeed,
  endpoint,
  advertisedEndpoint,
  authError,
}: Connection): boolean {
  return isSeed && endpoint !== advertisedEndpoint && authError === null;
}
