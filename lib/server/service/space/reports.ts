import { isUint } from '../../../protocol/codec.ts';
import { unpackMap } from '../../../protocol/msgpack/decode.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { encodeForwardReply, type ForwardReply } from '../../../protocol/peer/envelope.ts';
import type { Index, Millis, NodeId } from '../../../raft/types.ts';
import type { ServiceContext } from '../../context.ts';

/**
 * A report travels as the reply to a forwarded request with this ID, which no request has. Older
 * releases ignore it like any late reply, so reports need no cluster version.
 */
const REPORT_ID = 0;
/** A report is forgotten after this long, so that a node that is down does not block writes. */
const REPORT_TTL_MS = 5000;

/** A node's report to its peers on its disk. The sizes are those of `Budget`. */
export type SpaceReport = {
  readonly volume: string;
  /** The applied index at the time of the measurement. Later entries are not accounted for. */
  readonly applied: Index;
  readonly free: number;
  readonly required: number;
  readonly working: number;
  readonly writable: number;
  readonly largestWrite: number;
  /** Whether growing writes must be rejected. */
  readonly isFull: boolean;
  /** If the node is stuck, the size of the largest snapshot that it can install. */
  readonly installable?: number;
};

const NUMBER_FIELDS = ['applied', 'free', 'required', 'working', 'writable', 'largestWrite'];

/** Exchanges space reports with the other nodes. A node with ample space sends none. */
export class SpaceReports {
  readonly #context: Pick<ServiceContext, 'clock' | 'identity' | 'network'>;
  readonly #received = new Map<NodeId, SpaceReport & { readonly receivedAt: Millis }>();
  #reportedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: Pick<ServiceContext, 'clock' | 'identity' | 'network'>) {
    this.#context = context;
  }

  /** The latest report of each node that is short of space. */
  get byNode(): ReadonlyMap<NodeId, SpaceReport> {
    return this.#received;
  }

  /** Sends a report. If it is null, withdraws the last one for as long as a peer may have that. */
  send(report: SpaceReport | null, peers: Iterable<NodeId>): void {
    const { clock, identity, network } = this.#context;
    if (report !== null) this.#reportedAt = clock.now();
    else if (clock.now() - this.#reportedAt > REPORT_TTL_MS) return;
    const items = [{ internalId: REPORT_ID, frame: pack(report ?? {}) }];
    for (const peer of peers) {
      for (const frames of encodeForwardReply(items, peer, identity)) network.toPeer(peer, frames);
    }
  }

  /** Returns true if the message was a report. */
  receive({ from, items: [item] }: ForwardReply): boolean {
    if (item?.internalId !== REPORT_ID) return false;
    const report = unpackMap(item.frame);
    if (typeof report !== 'string' && isReport(report)) {
      this.#received.set(from, { ...report, receivedAt: this.#context.clock.now() });
    } else this.#received.delete(from);
    return true;
  }

  /** Forgets the report of a peer that may have restarted, and would then not withdraw it. */
  forget(node: NodeId): void {
    this.#received.delete(node);
  }

  /** Forgets outdated reports, and those of nodes that are not members. */
  prune(isMember: (node: NodeId) => boolean): void {
    const oldest = this.#context.clock.now() - REPORT_TTL_MS;
    for (const [node, { receivedAt }] of this.#received) {
      if (receivedAt < oldest || !isMember(node)) this.#received.delete(node);
    }
  }
}

function isReport(fields: Readonly<Record<string, unknown>>): fields is SpaceReport {
  return (
    typeof fields['volume'] === 'string' &&
    typeof fields['isFull'] === 'boolean' &&
    isUint(fields['installable'] ?? 0) &&
    NUMBER_FIELDS.every((name) => isUint(fields[name]))
  );
}
