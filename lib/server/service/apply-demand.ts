import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis } from '../../raft/types.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';

/** After a message from a client, a follower applies each entry at once for this long. */
const CLIENT_ACTIVE_MS = 2000;

type DemandContext = Pick<ServiceContext, 'clock' | 'identity' | 'stateMachine' | 'isWatched'>;

/**
 * Tracks whether anything observes this node's database. While nothing does, a follower collects
 * committed entries and applies them together. A lone entry costs more than one in a batch, because
 * the code that applies it has left the CPU caches since the last one.
 */
export class ApplyDemand {
  /** Applies the collected entries. The applier sets it. */
  catchUp: () => void = () => {};
  /** Returns whether a request is pending or parked. The request stage sets it. */
  hasWaitingRequests: () => boolean = () => false;
  readonly #context: DemandContext;
  #activeUntil: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: DemandContext) {
    this.#context = context;
  }

  /** Call this before the messages are handled, so that even a stale read sees no added delay. */
  onClientMessages(): void {
    this.#activeUntil = this.#context.clock.now() + CLIENT_ACTIVE_MS;
    this.catchUp();
  }

  allowsDelay({ role, leader, configuration }: RaftStatus): boolean {
    if (role !== 'follower' || leader === null) return false;
    const { clock, identity, stateMachine, isWatched } = this.#context;
    return (
      // An application reads the state of its own machine directly.
      isBuiltIn(stateMachine) &&
      // The promotion of a learner waits until it has applied its entries.
      configuration.voters.includes(identity.node) &&
      clock.now() >= this.#activeUntil &&
      !this.hasWaitingRequests() &&
      isWatched?.() === false
    );
  }
}
