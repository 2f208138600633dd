import { unpackMap } from '../../../protocol/msgpack/decode.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { encodeForwardReply, type PeerMessage } from '../../../protocol/peer/envelope.ts';
import type { Millis, NodeId } from '../../../raft/types.ts';
import type { RaftContext } from '../../context.ts';

/**
 * A report travels as the reply to a forwarded request with this ID, which no request has. Older
 * releases ignore it like any late reply, so reports need no cluster version.
 */
const REPORT_ID = 2 ** 48 - 1;
const REPEAT_MS = 1000;
/** A report expires after this long, because its withdrawal may be lost. */
const REPORT_TTL_MS = 5000;

type ReportsContext = Pick<RaftContext, 'clock' | 'identity' | 'network'>;

/**
 * Reports to the leader that this node is not a spare. The leader cannot observe every cause, such as a
 * database that lags behind its log. A healthy node sends nothing.
 */
export class SpareReports {
  readonly #context: ReportsContext;
  /** For each node that is not a spare, the time of its latest report. */
  readonly #receivedAt = new Map<NodeId, Millis>();
  /** The latest report, unless it has been withdrawn. */
  #sent: { readonly leader: NodeId; readonly at: Millis } | null = null;

  constructor(context: ReportsContext) {
    this.#context = context;
  }

  /** Returns true if the node has recently reported that it is not a spare. */
  hasProblem(id: NodeId): boolean {
    const receivedAt = this.#receivedAt.get(id);
    return receivedAt !== undefined && this.#context.clock.now() - receivedAt < REPORT_TTL_MS;
  }

  /** Sends, repeats or withdraws this node's report if that is due. */
  update(leader: NodeId, isSpare: boolean): void {
    const { clock, identity, network } = this.#context;
    const [now, sent] = [clock.now(), this.#sent];
    if (isSpare ? sent === null : sent?.leader === leader && now - sent.at < REPEAT_MS) return;
    this.#sent = isSpare ? null : { leader, at: now };
    const items = [{ internalId: REPORT_ID, frame: pack({ isSpare }) }];
    for (const frames of encodeForwardReply(items, leader, identity))
      network.toPeer(leader, frames);
  }

  receive(message: PeerMessage): void {
    const item = message.kind === 'ForwardReply' ? message.items[0] : undefined;
    if (item?.internalId !== REPORT_ID) return;
    const report = unpackMap(item.frame);
    if (typeof report !== 'string' && report['isSpare'] === false) {
      this.#receivedAt.set(message.from, this.#context.clock.now());
    } else this.#receivedAt.delete(message.from);
  }
}
