import { encodeNodeReport, type PeerMessage } from '../../protocol/peer/envelope.ts';
import type { Report, ReportField, ReportValues } from '../../protocol/peer/node-report.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Deployment, MachinePeers } from '../../storage/state-machine-hooks.ts';
import type { LinkEvent } from '../../transport/network.ts';
import type { Clock } from '../common/clock.ts';
import type { ServiceContext } from '../context.ts';

/** A field expires after this long, so that a node that has fallen silent blocks nothing. */
const REPORT_TTL_MS = 5000;

type Context = Pick<ServiceContext, 'clock' | 'identity'> & {
  readonly network: Pick<ServiceContext['network'], 'toPeer'>;
};
type Row = Map<string, { readonly value: unknown; readonly receivedAt: Millis }>;

export type ReceivedReport = Report & { readonly from: NodeId };

/**
 * Holds the latest reports of the other members and the state of the links, and sends this node's
 * reports. The client service and the health monitor each have one, as they may run in different threads.
 */
export class PeerTable {
  readonly #context: Context;
  readonly #connected = new Set<NodeId>();
  #rows = new Map<NodeId, Row>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** A live view of the peers whose links are up. They need not be members. */
  get connected(): ReadonlySet<NodeId> {
    return this.#connected;
  }

  /** The other members of the latest configuration. */
  get members(): readonly NodeId[] {
    return [...this.#rows.keys()];
  }

  /** Call this whenever the latest configuration changes. */
  onStatus(status: RaftStatus): void {
    const peers = status.configuration.members.filter(
      ({ id }) => id !== this.#context.identity.node,
    );
    this.#rows = new Map(peers.map(({ id }) => [id, this.#rows.get(id) ?? new Map()]));
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#connected.add(peer);
    else {
      this.#connected.delete(peer);
      // The peer may restart, and would then not withdraw what it has reported.
      this.#rows.get(peer)?.clear();
    }
  }

  /** Returns the report in a message, or null if it has none. Only a member's report is kept. */
  receive(message: PeerMessage): ReceivedReport | null {
    if (message.kind !== 'NodeReport') return null;
    const { report } = message;
    const [row, receivedAt] = [this.#rows.get(message.from), this.#context.clock.now()];
    for (const [name, value] of Object.entries(report)) row?.set(name, { value, receivedAt });
    return { ...report, from: message.from };
  }

  /** Returns what a member has last reported in a field, or null if nothing is valid. */
  get<Name extends ReportField>(peer: NodeId, name: Name): ReportValues[Name] | null {
    const field = this.#rows.get(peer)?.get(name);
    const isValid = field && this.#context.clock.now() - field.receivedAt < REPORT_TTL_MS;
    return isValid ? (field.value as ReportValues[Name]) : null;
  }

  /** Returns a field of each member that has a valid one. */
  collect<Name extends ReportField>(name: Name): ReadonlyMap<NodeId, ReportValues[Name]> {
    const values = new Map<NodeId, ReportValues[Name]>();
    for (const peer of this.#rows.keys()) {
      const value = this.get(peer, name);
      if (value !== null) values.set(peer, value);
    }
    return values;
  }

  forget(peer: NodeId, name: ReportField): void {
    this.#rows.get(peer)?.delete(name);
  }

  /** A report can be lost, so the caller must repeat it for as long as it holds. */
  send(peers: Iterable<NodeId>, report: Report): void {
    const { identity, network } = this.#context;
    for (const peer of peers) network.toPeer(peer, encodeNodeReport(report, peer, identity));
  }
}

/** Returns an embedded machine's view of the table of peers. */
export function createMachinePeers(peers: PeerTable, clock: Clock): MachinePeers {
  return {
    now: () => clock.now(),
    list: () => new Map(peers.members.map((peer) => [peer, peers.get(peer, 'machine')])),
    requestReports: (wantsTrial) =>
      peers.send(peers.members, { machineRequest: wantsTrial ? 'trial' : 'report' }),
    forget: (peer) => peers.forget(peer, 'machine'),
  };
}

/** Sends this node's machine report to a peer, if the peer has asked for it. */
export function answerMachineRequest(
  peers: PeerTable,
  deployment: Deployment | undefined,
  { from, machineRequest }: ReceivedReport,
): void {
  if (deployment && machineRequest)
    peers.send([from], { machine: deployment.report(machineRequest === 'trial') });
}
