import type { Deployment, MachinePeers } from '../../storage/state-machine-hooks.ts';
import type { Clock } from '../common/clock.ts';
import type { PeerTable, ReceivedReport } from './peer-table.ts';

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
    peers.reply(from, { machine: deployment.report(machineRequest === 'trial') });
}
