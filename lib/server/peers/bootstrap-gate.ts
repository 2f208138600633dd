import type { Message } from '../../raft/message.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/**
 * Implements `bootstrap: all`. A new cluster begins when a candidate with an empty log wins an
 * election, so the gate holds back the messages of such elections until every listed node is
 * present and empty. It lets all other messages pass: a node with an empty log still follows an
 * existing leader, and still votes for a candidate that has entries.
 *
 * A pre-vote for an empty log shows that its sender is present, has no data, has passed the
 * handshake and lists this node as a voter. Every release sends those while it has no leader.
 */
export class BootstrapGate {
  readonly #self: NodeId;
  readonly #emptyNodes = new Set<NodeId>();
  #isOpen: boolean;

  constructor({ identity, bootstrap }: Pick<RaftContext, 'identity' | 'bootstrap'>) {
    this.#self = identity.node;
    this.#isOpen = bootstrap !== 'all';
  }

  /** Returns the nodes that must still appear, or none if this node is not waiting to bootstrap. */
  findAwaited({ last, configuration }: RaftStatus): readonly NodeId[] {
    if (this.#isOpen || last > 0) return [];
    return configuration.voters.filter((id) => id !== this.#self && !this.#emptyNodes.has(id));
  }

  /** Returns false if the Raft core must not receive the message. */
  admit(from: NodeId, message: Message, status: RaftStatus): boolean {
    if (this.#isOpen || status.last > 0) return true;
    if (message.kind === 'PreVoteReply' || message.kind === 'RequestVoteReply') return false;
    if (message.kind !== 'PreVote' && message.kind !== 'RequestVote') return true;
    if (message.last.index > 0) {
      this.#emptyNodes.delete(from);
      return true;
    }
    this.#emptyNodes.add(from);
    this.#isOpen = this.findAwaited(status).length === 0;
    return this.#isOpen;
  }

  onDisconnected(id: NodeId): void {
    this.#emptyNodes.delete(id);
  }
}
