import type { ClientClock } from '../time/clock.ts';
import { isAvailable } from './node-choice.ts';
import type { NodePool } from './nodes.ts';

const WAIT_MS_MAX = 100;

/**
 * Holds the first requests of a client until the leader and a majority have replied, but at most for
 * half a round trip after the first node. The replies usually arrive together, and acting on the first
 * would cost a round trip for forwarding or for confirming a read, and two for opening the session.
 */
export class FirstContact {
  /** While this is true, no queued request has been sent. */
  isPending = true;
  readonly #clock: ClientClock;
  readonly #nodes: NodePool;
  readonly #onEnd: () => void;
  #cancelTimer: (() => void) | null = null;

  constructor(clock: ClientClock, nodes: NodePool, onEnd: () => void) {
    this.#clock = clock;
    this.#nodes = nodes;
    this.#onEnd = onEnd;
  }

  /** Call this when a node of the client's cluster has reported its status. */
  onStatus(roundTripMs: number): void {
    if (!this.isPending) return;
    const voters = this.#nodes.connections.voters();
    const available = voters.filter(isAvailable);
    const hasLeader = available.some((node) => this.#nodes.isLeader(node));
    const isEnough = hasLeader && 2 * available.length > voters.length;
    if (isEnough || available.length === voters.length) this.#end();
    else this.#cancelTimer ??= this.#clock.after(Math.min(roundTripMs / 2, WAIT_MS_MAX), this.#end);
  }

  readonly #end = (): void => {
    this.isPending = false;
    this.#cancelTimer?.();
    this.#onEnd();
  };
}
