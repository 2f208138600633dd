import type { NodeId } from '../raft/types.ts';
import type { PeerChannel } from '../storage/state-machine-hooks.ts';
import { type MachineReport, parseReport } from './reports.ts';

/** A report describes a process and a state at one moment, so it is not used for longer. */
const VALID_MS = 5000;

/** Without a node, as in the model of the simulator, a machine has no peers. */
const NO_PEERS: PeerChannel = { now: () => 0, listPeers: () => [], requestReports: () => {} };

/** The latest reports of the other members. */
export class PeerReports {
  channel = NO_PEERS;
  readonly #reports = new Map<NodeId, { readonly report: MachineReport; readonly atMs: number }>();

  add(peer: NodeId, fields: unknown): void {
    const report = parseReport(fields);
    if (report) this.#reports.set(peer, { report, atMs: this.channel.now() });
  }

  /** Call this when a peer connects, because it may have restarted with other code. */
  forget(peer: NodeId): void {
    this.#reports.delete(peer);
  }

  /** Returns every other member, with null if it has no valid report. */
  list(): ReadonlyMap<NodeId, MachineReport | null> {
    const oldestMs = this.channel.now() - VALID_MS;
    return new Map(
      this.channel.listPeers().map((peer) => {
        const found = this.#reports.get(peer);
        return [peer, found && found.atMs > oldestMs ? found.report : null];
      }),
    );
  }
}
