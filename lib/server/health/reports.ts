import type { Millis, NodeId } from '../../raft/types.ts';
import type { Clock } from '../common/clock.ts';
import type { PeerTable } from '../peers/peer-table.ts';

const REPEAT_MS = 1000;

/**
 * Reports to the leader that this node is not a spare. The leader cannot observe every cause, such as a
 * database that lags behind its log. A healthy node sends nothing.
 */
export class SpareReports {
  readonly #clock: Clock;
  readonly #peers: PeerTable;
  /** The latest report, unless it has been withdrawn. */
  #sent: { readonly leader: NodeId; readonly at: Millis } | null = null;

  constructor(clock: Clock, peers: PeerTable) {
    this.#clock = clock;
    this.#peers = peers;
  }

  /** Sends, repeats or withdraws this node's report if that is due. */
  update(leader: NodeId, isSpare: boolean): void {
    const [now, sent] = [this.#clock.now(), this.#sent];
    if (isSpare ? sent === null : sent?.leader === leader && now - sent.at < REPEAT_MS) return;
    this.#sent = isSpare ? null : { leader, at: now };
    this.#peers.send([leader], { isSpare });
  }
}
