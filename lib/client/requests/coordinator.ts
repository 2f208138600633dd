import { PULSE_INTERVAL_MS } from '../../protocol/channels.ts';
import type { DecodedReply, ErrorReply } from '../../protocol/client/request.ts';
import type { SessionOffer } from '../../protocol/client/sessions.ts';
import { WATCH_STATUS_INTERVAL_MS } from '../../protocol/events.ts';
import { type Closure, describeClosed } from '../common/closure.ts';
import { type ClientErrorReply, RaftmqError } from '../common/error.ts';
import { policyOf } from '../common/error-policy.ts';
import type { MembersResult, Status } from '../common/operations.ts';
import type { ClientSettings, EventsOptions } from '../common/options.ts';
import { type Arguments, clientError, type Result, type SubmitOptions } from '../common/request.ts';
import { mayBeUpgraded } from '../compat/versions.ts';
import type { Connection, ConnectionListener } from '../connections/connection.ts';
import { FailureDetector } from '../connections/failure-detector.ts';
import { LeaderSearch, STALL_MS } from '../connections/leader-search.ts';
import { NodePool } from '../connections/nodes.ts';
import { detectOutage, type QuorumOutage } from '../connections/outage.ts';
import { StateTracker } from '../connections/state.ts';
import type { FeedContext } from '../features/feeds/context.ts';
import { EventFeeds } from '../features/watch/event-feeds.ts';
import { ActiveEventStream, type EventStream } from '../features/watch/events.ts';
import type { WatchStatus } from '../features/watch/subscriber.ts';
import { WatchManager } from '../features/watch/watches.ts';
import { ClientAuth } from '../platform/auth.ts';
import type { Platform } from '../platform/platform.ts';
import { type ClientClock, SOCKET_CLOSE_MS_MAX, sleep, waitAtMost } from '../time/clock.ts';
import { backoffMs } from '../time/retry.ts';
import { StallReporter } from '../time/stalls.ts';
import { Dispatcher, type DispatcherContext } from './dispatcher.ts';

/** The minimum interval between two refreshes of all nodes' statuses. */
const REFRESH_COOLDOWN_MS = 100;
/** A status reply is still accepted for this long after the node has been marked unresponsive. */
const STATUS_GRACE_MS = 10_000;
/** The average interval at which an idle client polls one node, to keep its state accurate. */
const IDLE_POLL_MS = 2000;
/** An idle client with a watch polls when its node's next status event is this old. */
const WATCH_STATUS_OVERDUE_MS = 1.5 * WATCH_STATUS_INTERVAL_MS;
const PULSE_OVERDUE_MS = 1.2 * PULSE_INTERVAL_MS;
/** Status events say nothing about the client port, so they postpone a poll at most this long. */
const POLL_POSTPONED_MS_MAX = 30_000;
/** The interval at which it polls all nodes after the loss of the leader, until it is unavailable. */
const LEADERLESS_POLL_MS = 200;
/** The maximum number of quick status retries for an unidentified node. They span a few seconds. */
const STATUS_RETRIES_MAX = 20;

/** The interval at which the quorum is checked while requests are pending. */
const OUTAGE_CHECK_MS = 300;
/** The interval at which the data directory is read while one of its nodes is unavailable. */
const DIRECTORY_POLL_MS = 100;
const DRAIN_POLL_MS = 5;
const WATCH_QUERY: SubmitOptions = { isUpkeep: true, isPatient: true };

/**
 * Ties together the node pool, the dispatcher and the watches, and monitors the nodes with status
 * requests. It polls newly connected nodes to verify their identity, the serving node while
 * requests are being made, and all nodes when the leader may have changed. A `FailureDetector`
 * judges a node that does not reply. An idle client polls less often, and hardly at all while
 * the status events of its watches or subscriptions confirm what it knows.
 */
export class Coordinator implements ConnectionListener, DispatcherContext {
  readonly #platform: Platform;
  readonly clock: ClientClock;
  readonly stalls: StallReporter;
  readonly closure: Closure | undefined;
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #dispatcher: Dispatcher;
  readonly #auth: ClientAuth;
  readonly #leaderSearch: LeaderSearch;
  readonly watches: WatchManager;
  readonly states: StateTracker;
  #eventFeeds: EventFeeds | null = null;
  #isClosed = false;
  #cancelPoll: (() => void) | null = null;
  #hasNewRequests = false;
  #isIdle = true;
  #polledAtMs = Number.NEGATIVE_INFINITY;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  /** The current outage, or null if none has been detected. */
  #outage: QuorumOutage | null = null;
  #cancelOutageCheck: (() => void) | null = null;
  #cancelLeaderlessPoll: (() => void) | null = null;
  #cancelDirectoryPoll: (() => void) | null = null;

  constructor(platform: Platform, settings: ClientSettings, closure?: Closure) {
    const auth = new ClientAuth({ file: settings.keys, plain: settings.plain });
    this.#platform = platform;
    this.closure = closure;
    this.clock = platform.clock;
    this.stalls = new StallReporter(platform);
    this.states = new StateTracker(platform.clock);
    this.#settings = settings;
    this.#nodes = new NodePool(platform, settings, auth, this);
    this.#dispatcher = new Dispatcher(platform, settings, this.#nodes, this);
    this.#auth = auth;
    this.#leaderSearch = new LeaderSearch(platform, {
      requests: this.#dispatcher,
      candidates: () =>
        this.#nodes
          .connected()
          .filter((it) => it.clusterMatch === 'same' && it.polledInEpoch !== it.epoch),
      requestStatus: (connection) => this.#requestStatus(connection),
    });
    this.watches = new WatchManager(
      {
        platform,
        auth,
        closure,
        stalls: this.stalls,
        submit: (op, args) => this.#dispatcher.submit(op, args, WATCH_QUERY),
        clusterId: () => this.#nodes.cluster.clusterId,
        distances: {
          listNearest: (exceptId) => this.#nodes.listNearest(exceptId),
          measure: (id) =>
            this.#requestStatuses(this.#nodes.connected().filter((it) => it.id === id)),
        },
        locateEvents: (member) => this.#nodes.locateEvents(member),
        onStatus: (status) => this.#onStatusEvent(status, WATCH_STATUS_OVERDUE_MS),
      },
      settings,
    );
    this.#schedulePoll(settings.silenceMs);
    this.#followDirectory();
  }

  #followDirectory(): void {
    if (this.#isClosed || this.#cancelDirectoryPoll || !this.#nodes.awaitsDirectory) return;
    this.#cancelDirectoryPoll = this.clock.after(DIRECTORY_POLL_MS, () => {
      this.#cancelDirectoryPoll = null;
      this.#followDirectory();
    });
    this.#nodes.followDirectory();
    this.#dispatcher.queue.scheduleFlush(); // Queued requests may have to fail now.
  }

  get ownWrites(): Dispatcher['ownWrites'] {
    return this.#dispatcher.ownWrites;
  }

  get jobContext(): Dispatcher['jobContext'] {
    return this.#dispatcher.jobContext;
  }

  get rawValues(): boolean {
    return this.#settings.rawValues;
  }

  /** The client's `timeoutMs` option, if it is set. */
  get timeoutMs(): number | undefined {
    return this.#settings.timeoutMs ?? undefined;
  }

  /** The highest cluster version that a node has reported, or 0. */
  get clusterVersion(): number {
    return this.#nodes.clusterVersion;
  }

  /** Keeps the backlog of requests short enough for the renewals of a lease with this TTL. */
  onLeaseRenewed(ttlMs: number): void {
    this.#dispatcher.queue.window.onLeaseRenewed(ttlMs, this.clock.now());
  }

  /** Polls the serving node if a renewal may have to wait behind other requests, to notice that early. */
  beforeRenewal(): void {
    const node = this.#nodes.choose();
    if (node !== null && node.inflightPlaces > 0) this.#requestStatus(node);
  }

  awaitsOutcome(op: string): boolean {
    return this.#dispatcher.awaitsOutcome(op);
  }

  flushNow(): void {
    this.#dispatcher.queue.flushNow();
  }

  /** Polls a node in the background, unless the newest cluster version is known to be enabled. */
  refreshVersion(): void {
    const node = mayBeUpgraded(this.clusterVersion) ? this.#nodes.choose() : null;
    if (node !== null) this.#requestStatus(node);
  }

  submit(op: string, args: Arguments, options: SubmitOptions): Promise<Result> {
    return this.#dispatcher.submit(op, args, options);
  }

  get feedContext(): FeedContext {
    return {
      platform: this.#platform,
      settings: this.#settings,
      stalls: this.stalls,
      closure: this.closure,
      auth: this.#auth,
      nodes: this.#nodes,
      onPulse: (pulse) => {
        // A new request ends the delay only for an idle client.
        if (this.#isIdle && this.#nodes.isConfirmedBy(pulse))
          this.#onStatusEvent(pulse, PULSE_OVERDUE_MS);
      },
      submit: (op, args, options, target) => this.#dispatcher.submit(op, args, options, target),
    };
  }

  /** @throws {ConfigError} If a topic or an option is invalid. */
  openEvents(topics: string | readonly string[], options: EventsOptions): EventStream {
    const stream = new ActiveEventStream(topics, options, this.rawValues);
    if (this.#isClosed) stream.fail(clientError('events', 'CLOSED', describeClosed(this.closure)));
    if (stream.hasEnded) return stream;
    this.#eventFeeds ??= new EventFeeds(this.feedContext);
    this.#eventFeeds.add(stream);
    return stream;
  }

  /** Waits up to `waitMs` for all pending requests to settle, and while `hasMore` returns true. */
  async drain(waitMs: number, hasMore: () => boolean): Promise<void> {
    const endMs = this.clock.now() + waitMs;
    const isBusy = (): boolean => this.#dispatcher.isBusy || hasMore();
    while (isBusy() && this.clock.now() < endMs) await sleep(this.clock, DRAIN_POLL_MS);
  }

  async close(): Promise<void> {
    const watchesClosed = this.watches.close();
    const eventsClosed = this.#eventFeeds?.close();
    this.#isClosed = true;
    this.#leaderSearch.close();
    this.#cancelPoll?.();
    this.#cancelOutageCheck?.();
    this.#cancelLeaderlessPoll?.();
    this.#cancelDirectoryPoll?.();
    await this.#dispatcher.close();
    const closed = Promise.all([watchesClosed, this.#nodes.close(), eventsClosed]);
    await waitAtMost(this.clock, SOCKET_CLOSE_MS_MAX, closed);
  }

  createDetector(connection: Connection): FailureDetector {
    return new FailureDetector(connection, {
      platform: this.#platform,
      silenceMs: this.#settings.silenceMs,
      isBusy: () => this.#dispatcher.isBusy,
      listSent: () => this.#dispatcher.lastSentOn(connection),
      onReply: (decoded) => this.onReply(connection, decoded),
      roundTripSince: (sinceMs) => this.#nodes.roundTripSince(sinceMs),
      onUnresponsive: () => this.#onUnresponsive(connection),
      onAlive: () => this.#onAlive(connection),
    });
  }

  beforeUpload(connection: Connection): void {
    this.#requestStatus(connection);
  }

  onUp(connection: Connection): void {
    this.#nodes.onAuthAccepted();
    this.#requestStatus(connection);
  }

  onDown(connection: Connection): void {
    if (this.#nodes.isLeader(connection)) this.#leaderSearch.start();
    this.#nodes.clearLeader(connection);
    this.#refreshLeader();
    this.#updateState();
    this.#followDirectory();
  }

  onLost(connection: Connection, epoch: number): void {
    this.#dispatcher.onLost(connection, epoch);
    if (!connection.up) this.#nodes.dropIfRemoved(connection);
  }

  onAuthRejected(): void {
    this.#nodes.onAuthRejected();
    this.#dispatcher.queue.scheduleFlush(); // Queued requests may have to fail now.
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    this.#dispatcher.onReply(connection, decoded);
  }

  onMessage(connection: Connection): void {
    connection.lastContactAtMs = this.clock.now();
    this.#onAlive(connection);
  }

  #onAlive(connection: Connection): void {
    if (!connection.isUnresponsive) return;
    const resume = (): void => {
      connection.isUnresponsive = false;
      this.#dispatcher.queue.restoreTo(connection);
      this.#dispatcher.queue.scheduleFlush();
    };
    // When this client's own link recovers, its connections do so in any order.
    const awaited = this.#nodes.connected().filter((it) => it.isUnresponsive && this.#isInUse(it));
    if (awaited.length === 0 || awaited.includes(connection)) resume();
    else this.clock.after(STALL_MS, resume);
  }

  #isInUse(connection: Connection): boolean {
    return this.#dispatcher.lastSentOn(connection).length > 0;
  }

  onErrorReply(connection: Connection, { code, leader }: ErrorReply): void {
    const { avoidsNode, expectsElection, polls } = policyOf(code);
    if (avoidsNode) this.#nodes.coolDown(connection);
    if (code === 'NO_LEADER') connection.noLeaderAtMs = this.clock.now();
    if (code === 'SHUTTING_DOWN') connection.isRestarting = true;
    if (expectsElection) this.#leaderSearch.start();
    if (code === 'NOT_LEADER' && leader !== undefined) this.#nodes.followRedirect(leader);
    else if (polls === 'node') this.#requestStatus(connection);
    else if (polls === 'all') this.#refreshLeader();
  }

  onServed(connection: Connection): void {
    if (this.states.state === 'ready') return;
    this.states.update(true);
    this.#requestStatus(connection);
  }

  /** Updates `states`. The nodes' last statuses may be old, so a loss of the leader is confirmed. */
  #updateState(): void {
    const { canReachLeader } = this.#nodes;
    this.states.update(canReachLeader);
    if (canReachLeader || this.#isClosed || this.states.state === 'unavailable') return;
    this.#cancelLeaderlessPoll ??= this.clock.after(LEADERLESS_POLL_MS, () => {
      this.#cancelLeaderlessPoll = null;
      if (!this.#nodes.canReachLeader) this.#refreshLeader();
    });
  }

  /** Records a new request, and polls more often if the client was idle. */
  wake(): void {
    this.#hasNewRequests = true;
    this.#scheduleOutageCheck();
    this.#leaderSearch.onRequest();
    if (!this.#isIdle || this.#isClosed) return;
    this.#isIdle = false;
    const elapsedMs = this.clock.now() - this.#polledAtMs;
    if (elapsedMs >= this.#settings.silenceMs) this.#poll();
    else this.#schedulePoll(this.#settings.silenceMs - elapsedMs);
  }

  /** Polls all nodes after an event that suggests a leader change. */
  #refreshLeader(): void {
    const now = this.clock.now();
    if (now - this.#refreshedAtMs < REFRESH_COOLDOWN_MS) return;
    this.#refreshedAtMs = now;
    this.#requestStatuses(this.#nodes.connected());
  }

  #requestStatus(connection: Connection): void {
    const { epoch } = connection;
    if (this.#isClosed || !connection.up || connection.polledInEpoch === epoch) return;
    connection.polledInEpoch = epoch;
    const isSameEpoch = (): boolean => connection.up && connection.epoch === epoch;
    const poll = connection.detector.startPoll();
    const allowNextPoll = (): void => {
      if (connection.polledInEpoch === epoch) connection.polledInEpoch = null;
    };
    const cancelTimer = this.clock.after(this.#settings.silenceMs, allowNextPoll);
    const { queue, session } = this.#dispatcher;
    const withOffer = (queue.firstContact.isPending && session.wantsOffer) || undefined;
    const args = connection.rejectsPollArguments ? {} : { mark: poll.mark, withOffer };
    this.#dispatcher
      .submit('status', args, this.#pollOptions, connection)
      .finally(() => {
        cancelTimer();
        allowNextPoll();
      })
      .then(
        (status) => {
          if (!isSameEpoch()) return;
          connection.detector.onAnswered(poll);
          this.#onStatus(connection, status as Status, poll.sentAtMs);
        },
        (reason: unknown) => {
          if (!(reason instanceof RaftmqError)) throw reason;
          if (!isSameEpoch() || reason.code === 'TIMEOUT') return;
          connection.detector.onAnswered(poll);
          if (reason.code === 'BAD_REQUEST') connection.rejectsPollArguments = true;
          // Any authenticated client may request the status, so the node no longer accepts the
          // credentials of this connection.
          if (reason.code === 'UNAUTHORIZED') connection.redial();
          // The node is alive but not ready to report its status.
          else this.#retryStatus(connection);
        },
      )
      .catch(this.#platform.onError);
  }

  /** The long timeout accepts a late reply, whether the node, the link or this process was slow. */
  get #pollOptions(): SubmitOptions {
    return { timeoutMs: this.#settings.silenceMs + STATUS_GRACE_MS };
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
    this.#refreshLeader();
    this.#updateState();
  }

  #requestStatuses(connections: Iterable<Connection>): void {
    for (const connection of connections) this.#requestStatus(connection);
  }

  #schedulePoll(ms: number): void {
    this.#cancelPoll?.();
    // This timer keeps the process alive until the client is closed.
    if (!this.#isClosed) this.#cancelPoll = this.clock.after(ms, () => this.#poll(), true);
  }

  /** Postpones the next poll if a status event makes it unnecessary, and otherwise ends the delay. */
  #onStatusEvent(status: WatchStatus, overdueMs: number): void {
    const elapsedMs = this.clock.now() - this.#polledAtMs;
    const isBusy = this.#hasNewRequests || this.#dispatcher.isBusy;
    const canWait =
      !isBusy && elapsedMs < POLL_POSTPONED_MS_MAX && this.#nodes.isConfirmedBy(status);
    const dueMs = this.#settings.silenceMs - elapsedMs;
    this.#schedulePoll(Math.max(dueMs, canWait ? overdueMs : 0));
  }

  #poll(): void {
    const { silenceMs } = this.#settings;
    const isBusy = this.#hasNewRequests || this.#dispatcher.isBusy || this.watches.isAnyOpen;
    this.#polledAtMs = this.clock.now();
    this.#hasNewRequests = false;
    this.#isIdle = !isBusy;
    // Jitter keeps clients that started together from polling in lockstep.
    const idleMs = Math.max(silenceMs, IDLE_POLL_MS * (0.75 + this.#platform.random() / 2));
    this.#schedulePoll(isBusy ? silenceMs : idleMs);
    this.#nodes.checkAddresses();
    const hasLeader = this.#nodes.choose()?.leaderId != null;
    const pollsAll = !hasLeader || (isBusy && !this.#nodes.knowsLeader);
    this.#requestStatuses(pollsAll ? this.#nodes.connected() : this.#nodesToPoll());
  }

  /** Returns the preferred node, the nodes with requests in flight, and the unverified nodes. */
  #nodesToPoll(): Iterable<Connection> {
    const preferred = this.#nodes.choose() ?? [];
    return new Set(
      [preferred, this.#dispatcher.connectionsInUse(), this.#nodes.unverified()].flat(),
    );
  }

  #onStatus(connection: Connection, status: Status, askedAtMs: number): void {
    connection.supportsMultiRequest = status.packed === true;
    connection.supportsChannels = status.channels === true;
    connection.supportsBundles = status.bundles === true;
    connection.quorumId = status.quorumId ?? null;
    for (const op of status.customWrites ?? []) this.#dispatcher.customWrites.add(op);
    const previousClusterId = this.#nodes.cluster.clusterId;
    const previousTerm = this.#nodes.leaderTerm;
    const hadLeader = connection.leaderId !== null;
    this.#nodes.updateFromStatus(connection, status);
    if (hadLeader && connection.leaderId === null) this.#refreshLeader();
    this.#updateState();
    if (this.#nodes.leaderTerm > previousTerm) this.#onLeaderElected(previousTerm > 0);
    const { clusterMatch } = connection;
    if (clusterMatch === 'unknown') this.#retryStatus(connection);
    else connection.statusRetries = 0;
    // Nodes that were matched by cluster name alone must be checked against the new ID.
    if (this.#nodes.cluster.clusterId !== previousClusterId)
      this.#requestStatuses(this.#nodes.connected());
    // Queued requests may be able to proceed, or may have to fail.
    this.#dispatcher.queue.scheduleFlush();
    if (clusterMatch !== 'same') return;
    this.#advanceFirstContact(status, askedAtMs);
    if (this.#nodes.isNewerMembership(status.membersIndex ?? -1)) this.#requestMembers(connection);
    this.watches.observeClusterRev(status.rev);
  }

  #advanceFirstContact(
    { offer, offeredAt }: Status & Partial<SessionOffer>,
    askedAtMs: number,
  ): void {
    const { queue, session } = this.#dispatcher;
    if (queue.firstContact.isPending && offer !== undefined && offeredAt !== undefined)
      session.acceptOffer({ offer, offeredAt });
    queue.firstContact.onStatus(this.clock.now() - askedAtMs);
  }

  /** Moves waiting requests to a new leader, without waiting for a backoff or a node timeout. */
  #onLeaderElected(hadLeader: boolean): void {
    this.#dispatcher.onLeaderElected();
    if (!hadLeader || !this.#leaderSearch.isActive) return;
    for (const connection of new Set(this.#dispatcher.connectionsInUse())) {
      if (this.#nodes.isLeader(connection)) continue;
      // A node that still replies may be forwarding to the former leader, or may be that leader.
      const isSilent = this.clock.now() - connection.lastContactAtMs >= STALL_MS;
      if (isSilent && connection.polledInEpoch !== null) connection.isUnresponsive = true;
      this.#dispatcher.resendStalled(connection);
    }
  }

  /**
   * Polls a node again with backoff, because it is not ready or does not know its cluster ID yet.
   */
  #retryStatus(connection: Connection): void {
    connection.statusRetries += 1;
    const retries = connection.statusRetries;
    // Beyond this, regular polling is enough.
    if (retries > STATUS_RETRIES_MAX) return;
    const delayMs = backoffMs(retries, this.#platform.random());
    this.clock.after(delayMs, () => this.#requestStatus(connection));
  }

  #requestMembers(connection: Connection): void {
    this.#dispatcher
      .submit('members', {}, this.#pollOptions, connection)
      .then((reply) => {
        const { members, index, committed } = reply as MembersResult;
        if (committed === false) return; // An uncommitted change may be rolled back.
        this.#nodes.updateMembers(members, index);
        this.#dispatcher.queue.scheduleFlush();
      })
      .catch((reason: unknown) => {
        // The next status reply triggers another attempt.
        if (!(reason instanceof RaftmqError)) this.#platform.onError(reason);
      });
  }

  outage(): ClientErrorReply | null {
    return this.#outage?.errorReply ?? null;
  }

  #scheduleOutageCheck(): void {
    if (this.#isClosed) return;
    this.#cancelOutageCheck ??= this.clock.after(OUTAGE_CHECK_MS, () => {
      this.#checkOutage().catch(this.#platform.onError);
    });
  }

  /**
   * Checks for a quorum while requests are pending, and fails them early if an outage is certain.
   */
  async #checkOutage(): Promise<void> {
    const previous = this.#outage;
    const { isBusy } = this.#dispatcher;
    this.#outage = isBusy
      ? await detectOutage(this.#platform, this.#nodes, this.#settings.awaitStart)
      : null;
    this.#cancelOutageCheck = null;
    if (this.#dispatcher.isBusy) this.#scheduleOutageCheck();
    // Require two consecutive checks, because a restarting node is briefly down.
    const isCertain = this.#outage?.isCertain && previous?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed)
      this.#dispatcher.onOutage(this.#outage.errorReply);
  }
}
