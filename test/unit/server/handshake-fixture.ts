import { Subject } from 'rxjs';
import {
  decodePeerMessage,
  type NodeIdentity,
  type PeerMessage,
} from '../../../lib/protocol/peer/envelope.ts';
import type { ClusterInfo, Hello, PeerRejection } from '../../../lib/protocol/peer/handshake.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { LogRegression, Output, RejectedRequests } from '../../../lib/raft/output.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Member } from '../../../lib/raft/types.ts';
import type { NodeContext } from '../../../lib/server/context.ts';
import { PeerStatus } from '../../../lib/server/observability/peer-status.ts';
import { AddressBook } from '../../../lib/server/peers/address-book.ts';
import { toMachineId } from '../../../lib/server/peers/machine-identity.ts';
import { MEMBER_UPDATE_ID } from '../../../lib/server/peers/member-info-updater.ts';
import type { LinkEvent } from '../../../lib/transport/network.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { deriveChanges } from '../../../streams/changes.ts';
import { runHandshake } from '../../../streams/handshake.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';

export const endpointsOf = (id: number) => ({
  peer: `tcp://h:${id}1`,
  client: `tcp://h:${id}2`,
  events: `tcp://h:${id}3`,
});
export const member = (id: number, incarnation: number | null = null, version?: number): Member => {
  const record = { id, ...endpointsOf(id), incarnation };
  return version === undefined ? record : { ...record, version };
};
export const versionInfo = (from: number, version: number, processId = 0): PeerMessage => {
  return { kind: 'VersionInfo', from, incarnation: from * 11, version, processId };
};
export const clusterInfo = (from: number, overrides: Partial<ClusterInfo> = {}): ClusterInfo => ({
  kind: 'ClusterInfo',
  from,
  incarnation: from * 11,
  clusterId: null,
  origin: null,
  receiverIncarnation: null,
  hasLeader: true,
  details: {
    isLogEmpty: false,
    machine: toMachineId(false, undefined),
    machineVersion: 1,
    enabledMachineVersion: 0,
  },
  ...overrides,
});
export const hello = (from: number, overrides: Partial<Hello> = {}): Hello => ({
  kind: 'Hello',
  cluster: 'test',
  from,
  incarnation: from * 11,
  ...endpointsOf(from),
  ...overrides,
});
export const rejection = (
  reason: PeerRejection['reason'],
  overrides: Partial<PeerRejection> = {},
): PeerRejection => ({
  kind: 'PeerRejection',
  from: 2,
  incarnation: 22,
  reason,
  rejectedIncarnation: 11,
  index: 7,
  cluster: 'test',
  version: 1,
  processId: 0,
  ...overrides,
});

/** Runs the handshake stage of node 1 on a fake network. */
export function setUp({
  members = [member(1), member(2), member(3)],
  isJoining = false,
  version = NEWEST_VERSION,
  enabledVersion = 1,
  identity = {} as Pick<NodeIdentity, 'clusterId' | 'origin'>,
  logger = SILENT,
  options = {} as Partial<NodeContext>,
  initialStatus = {} as Partial<RaftStatus>,
} = {}) {
  const network = new FakeNetwork();
  const clock = manualClock(0);
  const peerStatus = new PeerStatus();
  const removed: number[] = [];
  const persistedVersions: number[] = [];
  const context = {
    network,
    clock,
    identity: { cluster: 'test', node: 1, incarnation: 11, version, processId: 111, ...identity },
    endpoints: endpointsOf(1),
    configuredNodes: [],
    isJoining,
    persistIdentity: (changes: { removed?: number; version?: number }) => {
      if (changes.removed) removed.push(changes.removed);
      if (changes.version) persistedVersions.push(changes.version);
    },
    logger,
    limits: { recordBytes: 1000 },
    stateMachine: {},
    peerStatus,
    ...options,
  } as unknown as NodeContext;
  let status = { role: 'follower', term: 1, leader: 2, commit: 5, last: 5 } as RaftStatus;
  const configuration = bootstrapConfiguration(members, enabledVersion);
  const configurations = [{ index: 3, configuration }];
  status = { ...status, configuration, configurationIndex: 3, configurations, ...initialStatus };
  const addressBook = new AddressBook(context, status);
  const [peerMessage$, link$, output$] = [
    new Subject<PeerMessage>(),
    new Subject<LinkEvent>(),
    new Subject<Output>(),
  ];
  const inputs: Input[] = [];
  const errors: unknown[] = [];
  const raftMessage$ = new Subject<Input<'Received'>>();
  const sources = {
    ...deriveChanges(output$, status),
    raftMessage$,
    peerMessage$,
    anyLink$: link$,
  };
  runHandshake(context, addressBook, sources).subscribe({
    next: (input) => inputs.push(input),
    error: (reason: unknown) => errors.push(reason),
  });
  const emitOutput = (
    overrides: Partial<RaftStatus>,
    rejected: readonly RejectedRequests[] = [],
    logRegressions: readonly LogRegression[] = [],
  ): void => {
    status = { ...status, ...overrides };
    const { configuration, configurationIndex: index } = status;
    const initial = { index: 0, configuration: bootstrapConfiguration(members) };
    // Like the core, this keeps the list while no configuration changes.
    if (
      status.configurations.length === 1 ||
      overrides.configuration ||
      overrides.configurationIndex
    ) {
      status = { ...status, configurations: [initial, { index, configuration }] };
    }
    addressBook.onStatus(status);
    output$.next({ ...idleOutput(), status, rejected, logRegressions });
  };
  emitOutput({});
  /** Returns the messages sent since the last call, decoded as their recipients would. */
  const sent = (): unknown[] =>
    network.peerMessages.splice(0).map(({ to, frames }) => {
      for (const [cluster, node] of [
        ['test', to],
        ['test', 2],
        ['test', 3],
        ['other', 9],
      ] as const) {
        const message = decodePeerMessage(
          frames,
          { cluster, node, incarnation: 0 },
          { recordBytes: 1000 },
        );
        if (typeof message !== 'string') {
          return message.kind === 'PeerRejection' ? [node, message.reason] : [node, message.kind];
        }
      }
      return 'unreadable';
    });
  /** Receives a peer's whole handshake. */
  const greet = (message: Hello, supported = NEWEST_VERSION): void => {
    const { from } = message;
    for (const it of [versionInfo(from, supported), clusterInfo(from), message])
      peerMessage$.next(it);
  };
  return {
    context,
    greet,
    network,
    clock,
    addressBook,
    peerStatus,
    peerMessage$,
    raftMessage$,
    link$,
    emitOutput,
    inputs,
    errors,
    removed,
    persistedVersions,
    sent,
  };
}

/** Returns the input with which the leader updates these member records. */
export const update = (...members: readonly Member[]): Input => ({
  kind: 'ReconfigureRequested',
  requestId: MEMBER_UPDATE_ID,
  changes: members.map((member) => ({ kind: 'update', member })),
});
