import { isUint } from '../../../protocol/codec.ts';
import { unpackMap } from '../../../protocol/msgpack/decode.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { encodeForwardReply, type ForwardReply } from '../../../protocol/peer/envelope.ts';
import type { Index, Millis, NodeId } from '../../../raft/types.ts';
import { RETRY_MS } from '../../../storage/space/intervals.ts';
import type { ServiceContext } from '../../context.ts';

/**
 * A report travels as the reply to a forwarded request with this ID, which no request has. Older
 * releases ignore it like any late reply, so reports need no cluster version.
 */
const REPORT_ID = 0;

/** A node's report to its peers on its disk. The sizes are those of `Budget`. */
export type SpaceReport = {
  readonly volume: string;
  /** The applied index at the time of the measurement. Later entries are not accounted for. */
  readonly applied: Index;
  readonly free: number;
  readonly required: number;
  readonly writable: number;
  readonly largestWrite: number;
  readonly dataLimit: number;
  /** The size of the node's files, or null if its release does not report that. */
  readonly files: number | null;
  readonly isFull: boolean;
  readonly canCopy: boolean;
  /** If the node has no room to catch up, the size of the largest snapshot that fits, or else 0. */
  readonly installable: number;
};

type SentReport = Omit<SpaceReport, 'dataLimit' | 'files' | 'installable' | 'canCopy'> &
  Partial<Record<'dataLimit' | 'files' | 'installable', number> & { canCopy: unknown }>;

/** Exchanges space reports with the other nodes. Older releases send them only if space is short. */
export class SpaceReports {
  readonly #context: Pick<ServiceContext, 'clock' | 'identity' | 'network'>;
  readonly #received = new Map<NodeId, SpaceReport & { readonly receivedAt: Millis }>();

  constructor(context: Pick<ServiceContext, 'clock' | 'identity' | 'network'>) {
    this.#context = context;
  }

  /** The latest report of each node that has sent one. */
  get byNode(): ReadonlyMap<NodeId, SpaceReport> {
    return this.#received;
  }

  send(report: SpaceReport, peers: ReadonlySet<NodeId>): void {
    const { identity, network } = this.#context;
    if (peers.size === 0) return;
    // An older release keeps `working` free for each other node on its file system.
    const items = [{ internalId: REPORT_ID, frame: pack({ ...report, working: report.required }) }];
    for (const peer of peers) {
      for (const frames of encodeForwardReply(items, peer, identity)) network.toPeer(peer, frames);
    }
  }

  /** Returns true if the message was a report. */
  receive({ from, items: [item] }: ForwardReply): boolean {
    if (item?.internalId !== REPORT_ID) return false;
    const report = unpackMap(item.frame);
    if (typeof report !== 'string' && isReport(report)) {
      this.#received.set(from, { ...complete(report), receivedAt: this.#context.clock.now() });
    } else this.#received.delete(from);
    return true;
  }

  /** Forgets the report of a peer that may have restarted, and would then not withdraw it. */
  forget(node: NodeId): void {
    this.#received.delete(node);
  }

  /** Forgets the reports of former members, and those of silent nodes, which must not block writes. */
  prune(isMember: (node: NodeId) => boolean): void {
    const oldest = this.#context.clock.now() - RETRY_MS;
    for (const [node, { receivedAt }] of this.#received) {
      if (receivedAt < oldest || !isMember(node)) this.#received.delete(node);
    }
  }
}

function isReport(fields: Readonly<Record<string, unknown>>): fields is SentReport {
  return (
    typeof fields['volume'] === 'string' &&
    typeof fields['isFull'] === 'boolean' &&
    ['applied', 'free', 'required', 'writable', 'largestWrite'].every((it) => isUint(fields[it])) &&
    ['dataLimit', 'files', 'installable'].every((it) => isUint(fields[it] ?? 0))
  );
}

/** An older release has no data limit. It takes writes for as long as it is not full. */
function complete(report: SentReport): SpaceReport {
  const { dataLimit = Number.MAX_SAFE_INTEGER, files = null, installable = 0 } = report;
  const hasNoRoom = report.isFull && report.dataLimit === undefined;
  const room = hasNoRoom && { writable: 0, largestWrite: 0 };
  return { ...report, ...room, dataLimit, files, installable, canCopy: report.canCopy !== false };
}
