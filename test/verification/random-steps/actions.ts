import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { SETTINGS } from '../../unit/raft/builders.ts';
import type { Partition, StepCluster, StepNode } from './cluster.ts';

/** Something that a client, the runtime or a fault does to a node. */
export type Action = (cluster: StepCluster, node: StepNode) => unknown;

/** Each action but `propose`, with its usual probability per tick. An election timeout has 12 to 24 ticks. */
export const ACTIONS: readonly (readonly [Action, number])[] = [
  [read, 0.05],
  [advanceLogTime, 0.01],
  [transfer, 0.005],
  [reconfigure, 0.01],
  [takeSnapshot, 0.01],
  [changeRoom, 0.15],
  [reportReadiness, 0.03],
  [reportPeer, 0.1],
  [partition, 0.01],
  [crash, 0.005],
  [block, 0.004],
  [changeSpeed, 0.01],
];

/** Proposes commands with unique payloads, and returns the request ID of the first. */
export function propose(cluster: StepCluster, node: StepNode): number {
  const { prng } = cluster;
  const proposals = Array.from({ length: prng.pick([1, 1, 3]) }, () => {
    const requestId = cluster.createRequestId();
    const payload = Buffer.from(`${requestId}`.padEnd(prng.pick([1, 40, 300])));
    return { requestId, payload, timed: prng.happens(0.1) };
  });
  cluster.submit(node, { kind: 'Proposed', proposals });
  return proposals[0]?.requestId as number;
}

function read(cluster: StepCluster, node: StepNode): void {
  const requestIds = [cluster.createRequestId()];
  const lease = cluster.prng.happens(0.5) && { byLease: true as const };
  cluster.submit(node, { kind: 'ReadIndexRequested', requestIds, ...lease });
}

function advanceLogTime(cluster: StepCluster, node: StepNode): void {
  cluster.submit(node, { kind: 'ExpiryDue' });
}

function transfer(cluster: StepCluster, node: StepNode): void {
  const to = cluster.prng.pick([null, ...cluster.nodes.map(({ id }) => id)]);
  cluster.submit(node, { kind: 'TransferRequested', requestId: cluster.createRequestId(), to });
}

/** Requests any changes, including invalid ones. */
function reconfigure(cluster: StepCluster, node: StepNode): void {
  const { prng, nodes } = cluster;
  const changes = Array.from({ length: prng.pick([1, 1, 2]) }, (): MembershipChange => {
    const { id } = prng.pick(nodes);
    const kind = prng.pick([
      'add',
      'add',
      'add',
      'promote',
      'promote',
      'demote',
      'remove',
    ] as const);
    if (kind !== 'add') return { kind, id };
    return { kind, member: cluster.createMember(id), as: prng.pick(['voter', 'learner'] as const) };
  });
  const requestId = cluster.createRequestId();
  cluster.submit(node, { kind: 'ReconfigureRequested', requestId, changes });
}

function takeSnapshot(cluster: StepCluster, node: StepNode): void {
  if (node.applied === 0) return;
  const { prng } = cluster;
  const retentionIndex = prng.pick([0, prng.integer(0, node.applied)]);
  const limits = { retentionIndex, limitIndex: prng.pick([0, retentionIndex]) };
  const input = { kind: 'SnapshotCreated', snapshot: node.createSnapshot(), ...limits } as const;
  cluster.submit(node, input, prng.between(0, SETTINGS.electionMsMax));
}

function changeRoom(cluster: StepCluster, node: StepNode): void {
  const { prng } = cluster;
  const room = {
    writable: prng.pick([0, 0, 0, 50, 500]),
    measuredIndex: prng.pick([node.applied, node.disk.log.last]),
    largestWrite: prng.pick([0, 100, 1000]),
    isExhausted: prng.happens(0.7),
    isNeeded: prng.happens(0.3),
  };
  // A cluster in which most disks are full commits nothing.
  const isLimited = prng.happens(node === cluster.victim ? 0.8 : 0.1);
  cluster.submit(node, { kind: 'RoomChanged', room: isLimited ? room : null });
}

function reportReadiness(cluster: StepCluster, node: StepNode): void {
  cluster.submit(node, { kind: 'ReadyIndexChanged', index: node.applied });
}

/** Reports on pings, links and roles are only hints, so safety must hold even if they are wrong. */
function reportPeer(cluster: StepCluster, { id: peer, status }: StepNode): void {
  const { prng, nodes } = cluster;
  const kind = prng.pick(['PingChanged', 'LinkChanged', 'PeerSteppedDown'] as const);
  const details = { peer, up: prng.happens(0.6), term: status.term };
  for (const node of prng.some(nodes, nodes.length))
    if (node.id !== peer) cluster.submit(node, { kind, ...details });
}

/** Replaces the current partition with another one. */
function partition(cluster: StepCluster, node: StepNode): void {
  const { prng, nodes } = cluster;
  const side = [node, ...prng.some(nodes, 1)].map(({ id }) => id);
  const isInside = (id: NodeId): boolean => side.includes(id);
  const isCut = prng.pick<Partition['isCut']>([
    (from, to) => from === node.id || to === node.id,
    (from, to) => isInside(from) !== isInside(to),
    (from, to) => isInside(from) && !isInside(to),
    (from, to) => !isInside(from) && isInside(to),
    (from, to) => isInside(from) && isInside(to),
  ]);
  cluster.partition = { isCut, endMs: cluster.now + prng.between(0.2, 5) * SETTINGS.electionMsMax };
  cluster.victim = node;
}

/** Late messages survive the crash, and reach the next process. */
function crash({ prng }: StepCluster, node: StepNode): void {
  node.crash(prng.integer(0, node.jobs));
  node.inbox = node.inbox.filter(({ input }) => input.kind === 'Received');
}

function block({ prng, now }: StepCluster, node: StepNode): void {
  node.blockedUntil = now + prng.between(0, 4) * SETTINGS.electionMsMax;
}

function changeSpeed({ prng }: StepCluster, node: StepNode): void {
  node.syncProbability = prng.pick([1, 1, 1, 0.3, 0.02]);
  node.delayMs = prng.pick([0, 0, 0, 0.2, 1]) * SETTINGS.electionMsMin;
}
