import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId, Term } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import type { Tracer } from '../trace/tracer.ts';
import type { SimClients } from './clients.ts';

type WorkloadContext = SimContext & { readonly clients: SimClients };

/**
 * A workload that sends a quorum read to every leader as soon as it is elected.
 *
 * Until a new leader commits an entry of its own term, its commit index can be behind a write that an earlier
 * leader acknowledged, so it must not serve reads from its state machine (thesis §6.4). That period lasts about
 * one round trip. The regular clients almost never hit it, because they back off while there is no leader.
 */
export class NewLeaderReads implements Tracer {
  readonly #sim: WorkloadContext;
  /** The last term in which each node was elected. */
  readonly #terms = new Map<NodeId, Term>();

  constructor(sim: WorkloadContext) {
    this.#sim = sim;
  }

  onTurn(_: Millis, id: NodeId, { inputs }: Turn, { status }: Output): void {
    if (status.role !== 'leader' || status.hasCommitted) return;
    const { eventQueue, clients, checker } = this.#sim;
    if (this.#terms.get(id) !== status.term) {
      this.#terms.set(id, status.term);
      // The read is a separate event, so that the node's turn finishes first.
      eventQueue.after(0, () => clients.sendQuorumRead(id));
    }
    const isBehind = status.commit < clients.acknowledgedIndex;
    if (isBehind && inputs.some(({ kind }) => kind === 'ReadIndexRequested'))
      checker.coverage.readAtNewLeader += 1;
  }
}
