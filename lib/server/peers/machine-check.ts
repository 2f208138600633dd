import type { ClusterInfo, NodeDetails } from '../../protocol/peer/handshake.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { RaftContext } from '../context.ts';
import { describeMachine, isNewlyNamed, toMachineId } from './machine-identity.ts';

/** The version of a state machine that does not declare one. */
const DEFAULT_MACHINE_VERSION = 1;

export type MachineMismatch = {
  /** Either the machines differ, or one node's code is older than the enabled machine version. */
  readonly kind: 'different' | 'peerOutdated' | 'selfOutdated';
  readonly problem: string;
};

/** Returns the details that this node reports about itself. */
export function readOwnDetails(
  { stateMachine, isBuiltInMachine = false }: RaftContext,
  { last }: RaftStatus,
): NodeDetails {
  return {
    isLogEmpty: last === 0,
    machine: toMachineId(isBuiltInMachine, stateMachine.machineName),
    machineVersion: stateMachine.machineVersion ?? DEFAULT_MACHINE_VERSION,
    enabledMachineVersion: stateMachine.enabledMachineVersion ?? 0,
  };
}

/**
 * Compares a peer's state machine with this node's, and returns null if they match. Nodes that run different
 * machines would compute different states from one log, so they must not vote for or follow each other.
 */
export function findMachineMismatch(
  context: RaftContext,
  status: RaftStatus,
  { from, details: peer }: ClusterInfo,
): MachineMismatch | null {
  const own = readOwnDetails(context, status);
  const self = context.identity.node;
  if (!isSameMachine(own, peer)) {
    const problem =
      `state machine mismatch: node ${from} runs ${describeMachine(peer.machine)}, but node ` +
      `${self} runs ${describeMachine(own.machine)}`;
    return { kind: 'different', problem };
  }
  if (own.machineVersion < peer.enabledMachineVersion) {
    return { kind: 'selfOutdated', problem: describeOutdated(self, own, peer) };
  }
  if (peer.machineVersion < own.enabledMachineVersion) {
    return { kind: 'peerOutdated', problem: describeOutdated(from, peer, own) };
  }
  return null;
}

/**
 * An application can give its machine a name in a rolling restart, so a named machine matches an
 * unnamed one if both nodes have data. A new node must match exactly.
 */
function isSameMachine(a: NodeDetails, b: NodeDetails): boolean {
  if (a.machine === b.machine) return true;
  if (a.isLogEmpty || b.isLogEmpty) return false;
  return isNewlyNamed(a.machine, b.machine) || isNewlyNamed(b.machine, a.machine);
}

function describeOutdated(id: number, outdated: NodeDetails, other: NodeDetails): string {
  return (
    `unsupported machine version: the cluster has enabled version ${other.enabledMachineVersion} ` +
    `of ${describeMachine(other.machine)}, but node ${id} supports at most version ` +
    `${outdated.machineVersion}`
  );
}
