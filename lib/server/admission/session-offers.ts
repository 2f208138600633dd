import { OFFERED_ID_COUNT, type SessionOffer } from '../../protocol/client/sessions.ts';
import { isQuorum } from '../../raft/membership/quorum.ts';
import { committedClusterId, isVersionRaised } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId, Term } from '../../raft/types.ts';
import type { RequestContext } from '../requests/responder.ts';

const OFFERS_PER_TERM = 2 ** 26;
const BLOCK_COUNT = OFFERED_ID_COUNT / OFFERS_PER_TERM;
const LAP_OFFSET = 2 ** 20;

/**
 * Returns the ID of a term's offer number `count`. Terms take turns through a million blocks of IDs,
 * because a restore jumps to a far higher term. Each lap starts further into the block, so even a
 * session that outlives a million elections keeps its ID to itself, unless a term makes a million offers.
 *
 * The first lap must stay as it is, because stored sessions have its IDs. A restore closes all
 * sessions, and its new cluster ID moves the blocks away from the IDs that clients still hold.
 */
export function computeOfferedId(clusterId: number, term: Term, count: number): number {
  const position = (Math.floor(term / BLOCK_COUNT) * LAP_OFFSET + count) % OFFERS_PER_TERM;
  const serial = (term % BLOCK_COUNT) * OFFERS_PER_TERM + position;
  return OFFERED_ID_COUNT + ((clusterId + serial) % OFFERED_ID_COUNT);
}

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
    if (!logTime?.clusterTime || !logTime.lagMs || clusterId === null) return null;
    if (!isVersionRaised(status) || !this.#expectsToCommit(status)) return null;
    this.#count = status.term === this.#term ? this.#count + 1 : 0;
    this.#term = status.term;
    if (this.#count >= OFFERS_PER_TERM) return null;
    const offer = computeOfferedId(clusterId, this.#term, this.#count);
    return { offer, offeredAt: Math.floor(logTime.clusterTime.logTime() + logTime.lagMs()) };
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
