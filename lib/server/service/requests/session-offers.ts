import { OFFERED_ID_COUNT, type SessionOffer } from '../../../protocol/client/sessions.ts';
import { hasFeature } from '../../../raft/membership/cluster-version.ts';
import { isQuorum } from '../../../raft/membership/quorum.ts';
import { committedClusterId, committedVersion } from '../../../raft/state/configurations.ts';
import type { RaftStatus } from '../../../raft/state/status.ts';
import type { NodeId, Term } from '../../../raft/types.ts';
import { isBuiltIn } from './built-in.ts';
import type { RequestContext } from './responder.ts';

const OFFERS_PER_TERM = 2 ** 26;

/**
 * Offers session IDs to clients that are connecting, so that their first writes need not wait for a
 * commit. A term has one leader, so the term and a counter make an ID unique without a log entry.
 */
export class SessionOffers {
  readonly #context: RequestContext;
  #term: Term = 0;
  #count = 0;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Returns null if the client has to open its session without an offer. */
  create(status: RaftStatus): SessionOffer | null {
    const { stateMachine } = this.#context;
    const [{ logTime }, clusterId] = [stateMachine, committedClusterId(status)];
    if (!isBuiltIn(stateMachine) || !logTime?.lagMs || clusterId === null) return null;
    if (!hasFeature(committedVersion(status), 'sessionOffers')) return null;
    if (!this.#expectsToCommit(status)) return null;
    this.#count = status.term === this.#term ? this.#count + 1 : 0;
    this.#term = status.term;
    const serial = this.#term * OFFERS_PER_TERM + this.#count;
    if (this.#count >= OFFERS_PER_TERM || serial >= OFFERED_ID_COUNT) return null;
    // A restored cluster repeats terms, but has another cluster ID.
    const offer = OFFERED_ID_COUNT + ((clusterId + serial) % OFFERED_ID_COUNT);
    return { offer, offeredAt: Math.floor(logTime.now + logTime.lagMs()) };
  }

  /** In an outage, a write that waits for its session fails as `rejected` instead of `unknown`. */
  #expectsToCommit({ id: self, role, hasCommitted, configuration }: RaftStatus): boolean {
    const { connectedPeers, peerStatus } = this.#context;
    const problems = peerStatus?.current?.health?.problems ?? [];
    const isHealthy = (id: NodeId): boolean =>
      (id === self || connectedPeers.has(id)) && !problems.some(({ node }) => node === id);
    return role === 'leader' && hasCommitted && isQuorum(configuration, isHealthy);
  }
}
