import type { Turn } from '../../../lib/raft/input.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { Millis, NodeId, Term } from '../../../lib/raft/types.ts';
import type { Tracer } from '../../../lib/sim/tracer.ts';
import type { CheckedContext } from '../context.ts';
import type { FullClients } from './clients.ts';

type WorkloadContext = CheckedContext & { readonly clients: FullClients };

/**
 * A workload that sends a quorum read to every leader as soon as it is elected, and then at
 * intervals for as long as it considers itself leader.
 *
 * Until a new leader commits an entry of its own term, its commit index can be behind a write that an earlier
 * leader acknowledged, so it must not serve reads from its state machine (thesis §6.4). That period lasts about
 * one round trip. The regular clients almost never hit it, because they back off while there is no leader.
 * They also turn away from a leader that is cut off, which is where a quorum read could be stale.
 */
export class LeaderReads implements Tracer {
  readonly #sim: WorkloadContext;
  /** The last read that each node was sent. */
  readonly #lastReads = new Map<NodeId, { readonly term: Term; readonly at: Millis }>();

  constructor(sim: WorkloadContext) {
    this.#sim = sim;
  }

  onTurn(at: Millis, id: NodeId, { inputs }: Turn, { status }: Output): void {
    if (status.role !== 'leader') return;
    const { eventQueue, clients, checker, plan } = this.#sim;
    const last = this.#lastReads.get(id);
    const intervalMs = Math.max(plan.settings.heartbeatMs, plan.clients.thinkMs);
    if (last?.term !== status.term || (plan.size > 1 && at - last.at >= intervalMs)) {
      this.#lastReads.set(id, { term: status.term, at });
      // The read is a separate event, so that the node's turn finishes first.
      eventQueue.after(0, () => clients.sendQuorumRead(id));
    }
    const isBehind = !status.hasCommitted && status.commit < clients.acknowledgedIndex;
    if (isBehind && inputs.some(({ kind }) => kind === 'ReadIndexRequested'))
      checker.coverage.readAtNewLeader += 1;
  }
}
