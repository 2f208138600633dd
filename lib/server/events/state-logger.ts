import { isDeepStrictEqual } from 'node:util';
import { isCongested } from '../../raft/busy-peers.ts';
import type { Output } from '../../raft/output.ts';
import { hasLostVote } from '../../raft/state/configurations.ts';
import { diskWaitMs, type RaftState } from '../../raft/state/state.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId, Term } from '../../raft/types.ts';
import type { LinkEvent } from '../../transport/network.ts';
import { type LogFields, type Logger, rateLimited } from '../../util/logger.ts';
import { majority } from '../../util/majority.ts';
import type { RaftContext } from '../context.ts';
import { type SnapshotEvent, snapshotPeerFields } from '../observability/snapshot-events.ts';
import { WARN_AFTER_ATTEMPTS } from '../observability/snapshot-transfers.ts';
import { PeerTable } from '../peers/peer-table.ts';
import type { PauseDetector } from '../turns/pause-detector.ts';
import type { StatusChange } from '../turns/status-change.ts';

type LoggerContext = Pick<RaftContext, 'clock' | 'identity' | 'logger' | 'network'>;
type Pauses = Pick<PauseDetector, 'recentPauseMs'>;

/** Writes one log line per change of the node's state. Events that can repeat are rate-limited. */
export class StateLogger {
  /** Knows which peers are stopping on purpose, which is no reason for a warning. */
  readonly peers: PeerTable;
  readonly #context: LoggerContext;
  readonly #pauses: Pauses;
  readonly #linkLogger: Logger;
  readonly #alarmLogger: Logger;

  constructor(context: LoggerContext, pauses: Pauses) {
    const { logger, clock } = context;
    this.#context = context;
    this.#pauses = pauses;
    this.peers = new PeerTable(context);
    // The burst allowance ensures that a quick reconnect is logged, so "down" is not the last line.
    this.#linkLogger = rateLimited(logger, { by: ['peer'], burst: 5, now: clock.now });
    this.#alarmLogger = rateLimited(logger, { by: ['alarm', 'notice'], now: clock.now });
  }

  onNotices(output: Output): void {
    logSnapshotActions(this.#context.logger, output);
    for (const alarm of output.protocolErrors) this.#alarmLogger.error('alarm', { alarm });
    for (const notice of output.warnings) this.#alarmLogger.warn('raft.notice', { notice });
  }

  onSnapshotEvent(event: SnapshotEvent): void {
    const { logger } = this.#context;
    if (event.kind === 'failed') return logger.warn('snapshot.failed', { reason: event.reason });
    const { index, bytes } = event.snapshot;
    const peer: LogFields = snapshotPeerFields(event);
    if (event.kind === 'damaged') logger.warn('snapshot.damaged', { ...peer, index, bytes });
    else logger.info(`snapshot.${event.kind}` as const, { ...peer, index, bytes });
  }

  logLink(link: LinkEvent): void {
    const { peer, up } = link;
    if (up) this.#linkLogger.info('peer.up', { peer });
    else if (this.peers.get(peer, 'isStopping')) this.#linkLogger.info('peer.down', { peer });
    else this.#linkLogger.warn('peer.down', { peer });
    this.peers.onLink(link);
  }

  /** If the report is lost, the peer only logs a warning. */
  onShutdown(): void {
    this.peers.send(this.peers.connected, { isStopping: true });
  }

  onLeadershipChange({ previous, status }: StatusChange, state: RaftState): void {
    const { logger, identity } = this.#context;
    const { role, term, leader } = status;
    const hasLeaderChanged = leader !== (previous?.leader ?? null);
    if (previous && hasLeaderChanged && leader === null) this.#logLostLeader(previous, term, state);
    if (role !== previous?.role) logger.info('role', { role, term, last: status.last });
    if (hasLeaderChanged && leader !== null && leader !== identity.node) {
      logger.info('leader', { leader, term });
    }
  }

  onMembershipChange({ previous, status }: StatusChange): void {
    const members = summarizeMembers(status);
    this.peers.onStatus(status);
    // A configuration that only updates an address or a version is not a membership change.
    if (previous && !isDeepStrictEqual(members, summarizeMembers(previous))) {
      this.#context.logger.info('members', { index: status.configurationIndex, ...members });
    }
  }

  #logLostLeader(previous: RaftStatus, currentTerm: Term, state: RaftState): void {
    const { logger, identity } = this.#context;
    const { leader: former, term } = previous;
    // An operator has asked for a removal, and the node that starts a term has logged a warning.
    const isRemoved = former !== null && hasLostVote({ ...state, id: former });
    const why = isRemoved ? 'removed' : currentTerm > term ? 'term' : null;
    const cause = why ? { why } : this.#explainLostLeader(previous, state);
    const level = why ? 'info' : 'warn';
    if (former === identity.node) logger[level]('leader.left', { term, ...cause });
    else logger[level]('leader.lost', { term: currentTerm, former, ...cause });
  }

  /**
   * Returns the most likely cause, other than a new term or a removal, in the field `why`:
   *
   * - `paused`: this process was paused.
   * - `disk`: this node was the leader and its disk stalled.
   * - `replication`: this node was the leader and its entries did not reach a quorum.
   * - `gone`: the leader is disconnected or, if this node was the leader, a majority is.
   * - `silent`: the connections are up, but the peers did not respond.
   */
  #explainLostLeader(previous: RaftStatus, state: RaftState): LogFields {
    const { id, leader, configuration } = previous;
    const { connected } = state.failover;
    const pausedMs = this.#pauses.recentPauseMs(this.#context.clock.now());
    if (pausedMs > 0) return { why: 'paused', pausedMs };
    if (leader !== null && leader !== id) {
      if (!connected.includes(leader)) return { why: 'gone' };
      return { why: 'silent', silence: explainSilence(leader, state) };
    }
    if (diskWaitMs(state) >= state.settings.diskStallMs) return { why: 'disk' };
    if (previous.isReplicationStalled) return { why: 'replication' };
    const { voters } = configuration;
    const reachable = voters.filter((voter) => voter === id || connected.includes(voter));
    return { why: reachable.length >= majority(voters.length) ? 'silent' : 'gone' };
  }
}

/** Uses the pings to distinguish a fault of the leader from one of the network (see busy-peers.ts). */
function explainSilence(leader: NodeId, state: RaftState): string {
  if (isCongested(state)) return 'congested';
  if (!state.runningPeers.includes(leader)) return 'unreachable';
  return state.mayLeaderBeBusy ? 'busy' : 'interrupted';
}

/** Logs the snapshots that this node starts to send or to install. */
function logSnapshotActions(
  logger: Logger,
  { snapshotActions: actions, applyBatch }: Output,
): void {
  for (const action of actions) {
    if (action.kind !== 'send') continue;
    const { to, snapshot, attempt } = action;
    const { index, bytes } = snapshot;
    if (attempt < WARN_AFTER_ATTEMPTS) logger.info('snapshot.send', { to, index, bytes, attempt });
    else logger.warn('snapshot.again', { to, index, bytes, attempt });
  }
  if (!applyBatch?.install) return;
  const { index, bytes } = applyBatch.install;
  logger.info('snapshot.install', { index, bytes });
}

function summarizeMembers({ configuration }: RaftStatus) {
  const { voters, outgoing, learners } = configuration;
  return {
    voters,
    ...(outgoing.length > 0 && { outgoing }),
    ...(learners.length > 0 && { learners }),
  };
}
