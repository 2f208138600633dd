import { isQuorum, votersOf } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { LogFields } from '../../util/logger.ts';
import type { RaftContext } from '../context.ts';
import type { AddressBook } from './address-book.ts';

/** A wait that does not change is reported again after this many handshake intervals. */
const REPEAT_INTERVALS = 15;
/** Connected nodes get this many handshake intervals for an election, which may take several rounds. */
const ELECTION_INTERVALS = 5;

type Wait = readonly [event: 'bootstrap.waiting' | 'leader.waiting', fields: LogFields];
type Peers = Pick<AddressBook, 'status' | 'awaitedNodes' | 'hasNoMembers' | 'member'>;

/** Logs what a node without a leader is waiting for, once it has waited for a whole interval. */
export class WaitReporter {
  readonly #context: Pick<RaftContext, 'logger'>;
  readonly #peers: Peers;
  /** The number of interval ends since the node last had a leader. */
  #intervals = 0;
  #lastReport: { readonly key: string; readonly interval: number } | null = null;

  constructor(context: Pick<RaftContext, 'logger'>, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  onStatus({ leader }: Pick<RaftStatus, 'leader'>): void {
    if (leader === null) return;
    this.#intervals = 0;
    this.#lastReport = null;
  }

  /** @param connected the IDs of the nodes to which a link is up. */
  onInterval(connected: ReadonlySet<NodeId>): void {
    // A node that has not been added yet reports the progress of its join instead.
    if (this.#peers.status.leader !== null || this.#peers.hasNoMembers) return;
    this.#intervals += 1;
    const wait = this.#intervals > 1 ? this.#findWait(connected) : null;
    if (wait === null) return;
    const key = JSON.stringify(wait);
    const last = this.#lastReport;
    if (last?.key === key && this.#intervals < last.interval + REPEAT_INTERVALS) return;
    this.#lastReport = { key, interval: this.#intervals };
    this.#context.logger.warn(...wait);
  }

  #findWait(connected: ReadonlySet<NodeId>): Wait | null {
    const { awaitedNodes, status } = this.#peers;
    if (awaitedNodes.length > 0) return ['bootstrap.waiting', { nodes: awaitedNodes }];
    const voters = votersOf(status.configuration).toSorted((a, b) => a - b);
    const isReachable = (id: NodeId): boolean => id === status.id || connected.has(id);
    if (isQuorum(status.configuration, isReachable)) {
      const isOverdue = this.#intervals > ELECTION_INTERVALS;
      return isOverdue ? ['leader.waiting', { why: 'silent', voters }] : null;
    }
    const nodes = voters.filter((id) => !isReachable(id));
    const addresses = nodes.map((id) => this.#peers.member(id)?.peer);
    return ['leader.waiting', { why: 'gone', voters, nodes, addresses }];
  }
}
