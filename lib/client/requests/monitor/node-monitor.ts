import type { ErrorReply } from '../../../protocol/client/request.ts';
import type { SessionOffer } from '../../../protocol/client/sessions.ts';
import type { ClientErrorReply } from '../../common/error.ts';
import { policyOf } from '../../common/error-policy.ts';
import type { Status } from '../../common/operations.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { Connection } from '../../connections/connection.ts';
import { FailureDetector } from '../../connections/failure-detector.ts';
import { LeaderSearch, STALL_MS } from '../../connections/leader-search.ts';
import { canServe } from '../../connections/node-choice.ts';
import type { NodePool } from '../../connections/nodes.ts';
import { detectOutage, type QuorumOutage } from '../../connections/outage.ts';
import { Redialer } from '../../connections/redialer.ts';
import { StateTracker } from '../../connections/state.ts';
import type { Platform } from '../../platform/platform.ts';
import type { Dispatcher } from '../dispatcher.ts';
import { isVersionSupported } from '../version-check.ts';
import { PollSchedule } from './poll-schedule.ts';
import type { MonitorContext } from './status-poller.ts';
import { StatusPoller } from './status-poller.ts';

/** The interval at which the client polls all nodes after the loss of the leader, until it is unavailable. */
const LEADERLESS_POLL_MS = 200;
/** The interval at which the data directory is read while one of its nodes is unavailable. */
const DIRECTORY_POLL_MS = 100;

/**
 * Reacts to news about the nodes: statuses, error replies, disconnects and silence. It updates the
 * node pool and the client's state, and has the dispatcher move the affected requests.
 */
export class NodeMonitor {
  readonly states: StateTracker;
  readonly poller: StatusPoller;
  readonly schedule: PollSchedule;
  readonly outage: OutageCheck;
  /** Null for the client of a node on this host, which has no load balancer in between. */
  readonly redialer: Redialer | null;
  /** Called with the revision in each status of a member. */
  onRevision = (_rev: number): void => {};
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #dispatcher: Dispatcher;
  readonly #leaderSearch: LeaderSearch;
  #cancelLeaderlessPoll: (() => void) | null = null;
  #cancelDirectoryPoll: (() => void) | null = null;
  #isClosed = false;

  constructor(context: MonitorContext) {
    const { platform, settings, nodes, dispatcher } = context;
    this.#platform = platform;
    this.#settings = settings;
    this.#nodes = nodes;
    this.#dispatcher = dispatcher;
    this.states = new StateTracker(platform.clock);
    this.poller = new StatusPoller(context, (...reply) => this.#onStatus(...reply));
    this.schedule = new PollSchedule(context, this.poller);
    this.outage = new OutageCheck(context);
    this.redialer = settings.isBesideNode
      ? null
      : new Redialer(platform, nodes, {
          moveRequests: (connection) => dispatcher.resendStalled(connection),
          isInUse: (connection) => this.#isInUse(connection),
        });
    this.#leaderSearch = new LeaderSearch(platform, {
      requests: this.#dispatcher,
      candidates: () =>
        this.#nodes
          .connected()
          .filter((it) => it.clusterMatch === 'same' && it.polledInEpoch !== it.epoch),
      requestStatus: (connection) => this.poller.requestStatus(connection),
    });
    this.#followDirectory();
  }

  close(): void {
    this.#isClosed = true;
    this.#settings.onServed?.(false);
    this.poller.close();
    this.schedule.close();
    this.outage.close();
    this.#leaderSearch.close();
    this.#cancelLeaderlessPoll?.();
    this.#cancelDirectoryPoll?.();
  }

  /** Call it for each request that is not internal. */
  onRequest(): void {
    this.outage.schedule();
    this.#leaderSearch.onRequest();
    this.#pollForVersion();
    this.schedule.wake();
  }

  /** Only a later status can release the requests that wait for the version of a new cluster. */
  #pollForVersion(): void {
    if (this.#nodes.clusterVersion > 0 && !isVersionSupported(this.#nodes))
      this.#leaderSearch.start();
  }

  createDetector(connection: Connection): FailureDetector {
    return new FailureDetector(connection, {
      platform: this.#platform,
      silenceMs: this.#settings.silenceMs,
      isBusy: () => this.#dispatcher.isBusy,
      listSent: () => this.#dispatcher.lastSentOn(connection),
      onReply: (decoded) => this.#dispatcher.onReply(connection, decoded),
      roundTripSince: (sinceMs) => this.#nodes.roundTripSince(sinceMs),
      onUnresponsive: () => this.#onUnresponsive(connection),
      onAlive: () => this.#onAlive(connection),
    });
  }

  onUp(connection: Connection): void {
    this.#nodes.diagnosis.onAuthAccepted();
    this.poller.requestStatus(connection);
  }

  onDown(connection: Connection): void {
    if (connection.hasMatched) this.#nodes.takeover?.start(this.#platform.clock.now());
    if (this.#nodes.isLeader(connection)) this.#leaderSearch.start();
    this.#nodes.clearLeader(connection);
    this.poller.refreshLeader();
    this.#updateState();
    this.#followDirectory();
  }

  onMessage(connection: Connection): void {
    connection.lastContactAtMs = this.#platform.clock.now();
    this.#onAlive(connection);
  }

  onErrorReply(connection: Connection, { code, leader }: ErrorReply): void {
    const { avoidsNode, expectsElection, polls } = policyOf(code);
    if (avoidsNode) this.#nodes.coolDown(connection);
    if (code === 'NO_LEADER') connection.noLeaderAtMs = this.#platform.clock.now();
    if (code === 'SHUTTING_DOWN') connection.isRestarting = true;
    if (code === 'SHUTTING_DOWN') this.#nodes.takeover?.start(this.#platform.clock.now());
    if (expectsElection) this.#leaderSearch.start();
    if (code === 'NOT_LEADER' && leader !== undefined) this.#nodes.followRedirect(leader);
    else if (polls === 'node') this.poller.requestStatus(connection);
    else if (polls === 'all') this.poller.refreshLeader();
  }

  onServed(connection: Connection): void {
    if (this.states.state === 'ready') return;
    this.states.update(true);
    this.poller.requestStatus(connection);
  }

  #onAlive(connection: Connection): void {
    if (!connection.isUnresponsive) return;
    const resume = (): void => {
      connection.isUnresponsive = false;
      this.#dispatcher.lifecycle.queue.restoreTo(connection);
      this.#dispatcher.lifecycle.queue.scheduleFlush();
    };
    // When this client's own link recovers, its connections do so in any order.
    const awaited = this.#nodes.connected().filter((it) => it.isUnresponsive && this.#isInUse(it));
    if (awaited.length === 0 || awaited.includes(connection)) resume();
    else this.#platform.clock.after(STALL_MS, resume);
  }

  #onUnresponsive(connection: Connection): void {
    if (this.#isClosed) return;
    // If the fault is in this client's own link, moving the requests would only add to its load.
    if (this.#isInUse(connection)) {
      for (const other of this.#nodes.connected())
        if (other.detector.isSuspect && !this.#isInUse(other)) other.isUnresponsive = true;
    }
    connection.isUnresponsive = true;
    this.#dispatcher.onUnresponsive(connection);
    this.poller.refreshLeader();
    this.#updateState();
  }

  #isInUse(connection: Connection): boolean {
    return this.#dispatcher.lastSentOn(connection).length > 0;
  }

  /** Updates `states`. The nodes' last statuses may be old, so a loss of the leader is confirmed. */
  #updateState(): void {
    const { canReachLeader } = this.#nodes;
    this.states.update(canReachLeader);
    this.#settings.onServed?.(canReachLeader && !this.#isClosed);
    this.redialer?.update();
    if (canReachLeader || this.#isClosed || this.states.state === 'unavailable') return;
    this.#cancelLeaderlessPoll ??= this.#platform.clock.after(LEADERLESS_POLL_MS, () => {
      this.#cancelLeaderlessPoll = null;
      if (!this.#nodes.canReachLeader) this.poller.refreshLeader();
    });
  }

  #onStatus(connection: Connection, status: Status, askedAtMs: number): void {
    connection.hasChannels = status.channels === true;
    connection.quorumId = status.quorumId ?? null;
    for (const op of status.customWrites ?? []) this.#dispatcher.customWrites.add(op);
    const previousClusterId = this.#nodes.cluster.clusterId;
    const previousTerm = this.#nodes.leaderTerm;
    const wasReady = connection.leaderId !== null && connection.isReady;
    this.#nodes.updateFromStatus(connection, status);
    this.redialer?.onStatus(connection);
    if (wasReady && !connection.isReady) this.poller.refreshLeader();
    this.#updateState();
    if (this.#nodes.leaderTerm > previousTerm) this.#onLeaderElected(previousTerm > 0);
    const { clusterMatch } = connection;
    if (clusterMatch === 'unknown') this.poller.retryStatus(connection);
    else connection.statusRetries = 0;
    // Nodes that were matched by cluster name alone must be checked against the new ID.
    if (this.#nodes.cluster.clusterId !== previousClusterId)
      this.poller.requestStatuses(this.#nodes.connected());
    // Queued requests may be able to proceed, or may have to fail.
    this.#dispatcher.lifecycle.queue.scheduleFlush();
    if (clusterMatch !== 'same') return;
    this.#dispatcher.onStatus(status);
    if (this.#dispatcher.isBusy) this.#pollForVersion();
    if (canServe(connection)) this.#leaveUnreadyNodes(askedAtMs);
    this.#advanceFirstContact(status, askedAtMs);
    if (this.#nodes.connections.isNewerMembership(status.membersIndex ?? -1))
      this.poller.requestMembers(connection);
    this.onRevision(status.rev);
  }

  /**
   * Moves the requests that wait on nodes that are not ready, because another node could serve at this
   * time. The nodes notice the loss of a leader one by one, so it must be clearly later.
   */
  #leaveUnreadyNodes(servingAtMs: number): void {
    for (const node of this.#nodes.connections.all) {
      const { unreadySinceMs } = node;
      if (unreadySinceMs === null || servingAtMs - unreadySinceMs < STALL_MS) continue;
      if (node !== this.#nodes.choose() && this.#isInUse(node))
        this.#dispatcher.resendStalled(node);
    }
  }

  #advanceFirstContact(
    { offer, offeredAt }: Status & Partial<SessionOffer>,
    askedAtMs: number,
  ): void {
    const { queue, session } = this.#dispatcher.lifecycle;
    if (queue.firstContact.isPending && offer !== undefined && offeredAt !== undefined)
      session.acceptOffer({ offer, offeredAt });
    queue.firstContact.onStatus(this.#platform.clock.now() - askedAtMs);
  }

  /** Moves waiting requests to a new leader, without waiting for a backoff or a node timeout. */
  #onLeaderElected(hadLeader: boolean): void {
    this.#dispatcher.lifecycle.onLeaderElected();
    if (!hadLeader || !this.#leaderSearch.isActive) return;
    for (const connection of new Set(this.#dispatcher.connectionsInUse())) {
      if (this.#nodes.isLeader(connection)) continue;
      // A node that still replies may be forwarding to the former leader, or may be that leader.
      const isSilent = this.#platform.clock.now() - connection.lastContactAtMs >= STALL_MS;
      if (isSilent && connection.polledInEpoch !== null) connection.isUnresponsive = true;
      this.#dispatcher.resendStalled(connection);
    }
  }

  #followDirectory(): void {
    if (this.#isClosed || this.#cancelDirectoryPoll || !this.#nodes.awaitsDirectory) return;
    this.#cancelDirectoryPoll = this.#platform.clock.after(DIRECTORY_POLL_MS, () => {
      this.#cancelDirectoryPoll = null;
      this.#followDirectory();
    });
    this.#nodes.followDirectory();
    this.#dispatcher.lifecycle.queue.scheduleFlush(); // Queued requests may have to fail now.
  }
}

/** The interval at which the quorum is checked while requests are pending. */
const OUTAGE_CHECK_MS = 300;

/** Checks for a quorum while requests are pending, and fails them early if an outage is certain. */
class OutageCheck {
  readonly #context: MonitorContext;
  /** The current outage, or null if none has been detected. */
  #outage: QuorumOutage | null = null;
  #cancelCheck: (() => void) | null = null;
  #isClosed = false;

  constructor(context: MonitorContext) {
    this.#context = context;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  get errorReply(): ClientErrorReply | null {
    return this.#outage?.errorReply ?? null;
  }

  schedule(): void {
    if (this.#isClosed) return;
    this.#cancelCheck ??= this.#context.platform.clock.after(OUTAGE_CHECK_MS, () => {
      this.#check().catch(this.#context.platform.onError);
    });
  }

  async #check(): Promise<void> {
    const { platform, settings, nodes, dispatcher } = this.#context;
    const previous = this.#outage;
    const { isBusy } = dispatcher;
    this.#outage = isBusy ? await detectOutage(platform, nodes, settings.awaitStart) : null;
    this.#cancelCheck = null;
    if (dispatcher.isBusy) this.schedule();
    // Require two consecutive checks, because a restarting node is briefly down.
    const isCertain = this.#outage?.isCertain && previous?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed) dispatcher.onOutage(this.#outage.errorReply);
  }
}
