import { setTimeout as pause } from 'node:timers/promises';
import type { DecodedReply, ErrorReply } from '../protocol/client/request.ts';
import { ClientAuth } from './auth.ts';
import type { Connection, ConnectionListener } from './connection.ts';
import { Dispatcher, type DispatcherContext } from './dispatcher.ts';
import { type ClientErrorReply, RaftmqError } from './error.ts';
import { NodePool } from './nodes.ts';
import type { MembersResult, Status } from './operations.ts';
import { type ClientSettings, checkRequestOptions } from './options.ts';
import { detectOutage, type Outage } from './outage.ts';
import {
  type Arguments,
  clientError,
  NO_OPTIONS,
  type RequestOptions,
  type Result,
} from './request.ts';
import { backoffMs, UNAVAILABLE_CODES } from './retry.ts';
import { runOrWarn, warn } from './warning.ts';
import { WatchManager } from './watch/watches.ts';

/** After doubt arose, nodes are not asked again for so long. */
const REFRESH_COOLDOWN_MS = 100;
/** An answer that is later than a silence is waited for so much longer. */
const STATUS_GRACE_MS = 10_000;
/** A node that takes less than this is as good as silent. */
const MIN_BYTES_PER_MS = 2000;
/** A client that nobody uses looks after its nodes so often: members may have come and gone. */
const IDLE_POLL_MS = 60_000;
/** How often a node that cannot say who it is is asked again out of turn: for some seconds. */
const STATUS_RETRIES_MAX = 20;

/** While requests wait, the nodes are counted so often. */
const OUTAGE_CHECK_MS = 300;
/** Whether all is answered is looked at so often at the end. */
const DRAIN_POLL_MS = 5;
/** ZeroMQ lets go of a socket within ms, or never if the process has no descriptors left. */
const CLOSE_TIMEOUT_MS = 5000;

/**
 * Carries what a client asks to the nodes, and finds out who they are. It asks them for their status: those that have
 * yet to say who they are; while requests are made, the one that serves them; all when there is doubt. A missing
 * answer tells that a node is silent. An idle client asks next to nothing.
 */
export class ClientTransport implements ConnectionListener, DispatcherContext {
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #dispatcher: Dispatcher;
  readonly watches: WatchManager;
  #isClosed = false;
  #timer: NodeJS.Timeout | undefined;
  #hasNewRequests = false;
  #isIdle = true;
  #polledAtMs = Number.NEGATIVE_INFINITY;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  /** Why requests are not answered; null while a majority is there, or nobody has looked. */
  #outage: Outage | null = null;
  #outageTimer: NodeJS.Timeout | null = null;

  constructor(settings: ClientSettings) {
    const auth = new ClientAuth({ file: settings.keys, plain: settings.plain });
    this.#settings = settings;
    this.#nodes = new NodePool(settings, auth, this);
    this.#dispatcher = new Dispatcher(settings, this.#nodes, this);
    this.watches = new WatchManager(
      (op, args) => this.#dispatcher.submit(op, args, {}),
      () => this.#nodes.cluster.clusterId,
      auth,
      settings.rawValues,
    );
    this.#schedulePoll(settings.silenceMs);
  }

  get rawValues(): boolean {
    return this.#settings.rawValues;
  }

  submit(op: string, args: Arguments, options: RequestOptions): Promise<Result> {
    return this.#dispatcher.submit(op, args, options);
  }

  /** The same for a method of the client, whose options may be those of the operation too. */
  call(op: string, args: Arguments, options: object & RequestOptions): Promise<Result> {
    if ('value' in args && !isStorable(args['value'])) {
      const message = `a value must be something to keep, not ${typeof args['value']}: use null, or delete`;
      return Promise.reject(clientError(op, 'BAD_REQUEST', message));
    }
    return options === NO_OPTIONS
      ? this.submit(op, args, NO_OPTIONS)
      : this.#callWithOptions(op, args, options);
  }

  async #callWithOptions(
    op: string,
    args: Arguments,
    options: object & RequestOptions,
  ): Promise<Result> {
    const { timeoutMs, signal, ...operationOptions } = options;
    checkRequestOptions(op, operationOptions);
    return await this.submit(op, { ...args, ...operationOptions }, { timeoutMs, signal });
  }

  /** Waits until all is answered, but no longer than that. */
  async drain(waitMs: number): Promise<void> {
    const endMs = performance.now() + waitMs;
    while (this.#dispatcher.isBusy && performance.now() < endMs) await pause(DRAIN_POLL_MS);
  }

  async close(): Promise<void> {
    const watchesClosed = this.watches.close();
    this.#isClosed = true;
    clearTimeout(this.#timer);
    if (this.#outageTimer !== null) clearTimeout(this.#outageTimer);
    await this.#dispatcher.close();
    const closed = Promise.all([watchesClosed, this.#nodes.close()]);
    await Promise.race([closed, pause(CLOSE_TIMEOUT_MS, undefined, { ref: false })]);
  }

  onUp(connection: Connection): void {
    this.#nodes.onAuthAccepted();
    this.#requestStatus(connection);
  }

  onDown(connection: Connection): void {
    this.#nodes.clearLeader(connection);
    this.#refreshLeader();
  }

  onLost(connection: Connection, epoch: number): void {
    this.#dispatcher.onLost(connection, epoch);
    if (!connection.up) this.#nodes.dropIfRemoved(connection);
  }

  onAuthRejected(): void {
    this.#nodes.onAuthRejected();
    this.#dispatcher.scheduleFlush(); // what waits for a node may learn that there is none
  }

  onReply(connection: Connection, decoded: DecodedReply | string): void {
    this.#dispatcher.onReply(connection, decoded);
  }

  onMessage(connection: Connection): void {
    connection.lastContactAtMs = performance.now();
    if (!connection.isUnresponsive) return;
    connection.isUnresponsive = false;
    this.#dispatcher.scheduleFlush();
  }

  onErrorReply(connection: Connection, { code, leader }: ErrorReply): void {
    if (UNAVAILABLE_CODES.has(code)) this.#nodes.coolDown(connection);
    if (code === 'NOT_LEADER' && leader !== undefined) this.#nodes.followRedirect(leader);
    // whoever is behind that connection now has to say who it is; or it knows no key for it, and answers nothing there
    else if (code === 'OTHER_HISTORY' || code === 'UNAUTHORIZED') this.#requestStatus(connection);
    else if (UNAVAILABLE_CODES.has(code) || code === 'LEADERSHIP_LOST' || code === 'TIMEOUT')
      this.#refreshLeader();
  }

  /** Something is asked of the client, which may have been idle. */
  wake(): void {
    this.#hasNewRequests = true;
    this.#scheduleOutageCheck();
    if (!this.#isIdle || this.#isClosed) return;
    this.#isIdle = false;
    const sinceMs = performance.now() - this.#polledAtMs;
    if (sinceMs >= this.#settings.silenceMs) this.#poll();
    else this.#schedulePoll(this.#settings.silenceMs - sinceMs);
  }

  /** Something happened that a change of leader would explain. */
  #refreshLeader(): void {
    const now = performance.now();
    if (now - this.#refreshedAtMs < REFRESH_COOLDOWN_MS) return;
    this.#refreshedAtMs = now;
    this.#requestStatuses(this.#nodes.connected());
  }

  #requestStatus(connection: Connection): void {
    const { epoch } = connection;
    if (this.#isClosed || !connection.up || connection.polledInEpoch === epoch) return;
    connection.polledInEpoch = epoch;
    const isSameEpoch = (): boolean => connection.up && connection.epoch === epoch;
    const responseTimer = this.#startResponseTimer(connection, isSameEpoch);
    // an answer that comes late, from a busy node or to a busy program, is still an answer
    this.#dispatcher
      .submit('status', {}, { timeoutMs: this.#settings.silenceMs + STATUS_GRACE_MS }, connection)
      .finally(() => {
        clearTimeout(responseTimer);
        if (connection.polledInEpoch === epoch) connection.polledInEpoch = null;
      })
      .then(
        (status) => isSameEpoch() && this.#onStatus(connection, status as Status),
        (reason: unknown) => {
          if (!(reason instanceof RaftmqError)) throw reason;
          if (!isSameEpoch() || reason.code === 'TIMEOUT') return;
          // every key may ask this: the connection has none, or none any more
          if (reason.code === 'UNAUTHORIZED') connection.redial();
          // a refusal is an answer too: it is not ready to say anything
          else this.#retryStatus(connection);
        },
      )
      .catch(warn);
  }

  /** Takes a node for silent that says nothing from now on. */
  #startResponseTimer(connection: Connection, isSameEpoch: () => boolean): NodeJS.Timeout {
    const sinceMs = performance.now();
    const check = (): void => {
      connection.polledInEpoch = null; // the next round asks it once more
      const isUnresponsive = isSameEpoch() && connection.lastContactAtMs < sinceMs;
      if (this.#isClosed || !isUnresponsive) return;
      connection.isUnresponsive = true;
      this.#dispatcher.onUnresponsive(connection);
      this.#refreshLeader();
    };
    // it reads what came before the question first, and may have to write that
    const timeoutMs = this.#settings.silenceMs + connection.inflightBytes / MIN_BYTES_PER_MS;
    // if this program was busy, what the node has said waits to be read: that comes first
    return setTimeout(() => setImmediate(() => runOrWarn(check)), timeoutMs);
  }

  #requestStatuses(connections: Iterable<Connection>): void {
    for (const connection of connections) this.#requestStatus(connection);
  }

  #schedulePoll(ms: number): void {
    clearTimeout(this.#timer);
    if (!this.#isClosed) this.#timer = setTimeout(() => runOrWarn(() => this.#poll()), ms);
  }

  #poll(): void {
    const { silenceMs } = this.#settings;
    const wasIdle = this.#isIdle;
    const isBusy = this.#hasNewRequests || this.#dispatcher.isBusy || this.watches.isAnyOpen;
    this.#polledAtMs = performance.now();
    this.#hasNewRequests = false;
    this.#isIdle = !isBusy;
    // a young cluster soon has its history; in others there is nothing to wait for
    const idleMs = this.#nodes.cluster.clusterId === null ? 10 * silenceMs : IDLE_POLL_MS;
    // those that began together do not go on together
    this.#schedulePoll(isBusy ? silenceMs : idleMs * (0.5 + Math.random()));
    if (!isBusy && !wasIdle) return;
    this.#requestStatuses(
      isBusy && !this.#nodes.knowsLeader ? this.#nodes.connected() : this.#nodesToPoll(),
    );
  }

  /** Whom a request would be sent to now, who has been sent some, and who has to say something first. */
  #nodesToPoll(): Iterable<Connection> {
    const next = this.#nodes.choose() ?? [];
    return new Set([next, this.#dispatcher.connectionsInUse(), this.#nodes.unverified()].flat());
  }

  #onStatus(connection: Connection, status: Status): void {
    connection.supportsMultiRequest = status.packed === true;
    connection.quorumId = status.quorumId ?? null;
    const previous = this.#nodes.cluster.clusterId;
    this.#nodes.updateFromStatus(connection, status);
    const { clusterMatch } = connection;
    if (clusterMatch === 'unknown') this.#retryStatus(connection);
    else connection.statusRetries = 0;
    // those that were taken for ours by their name
    if (this.#nodes.cluster.clusterId !== previous) this.#requestStatuses(this.#nodes.connected());
    // what waited for it may go, or will never go
    this.#dispatcher.scheduleFlush();
    if (clusterMatch !== 'same') return;
    if (this.#nodes.isNewerMembership(status.membersIndex ?? -1)) this.#requestMembers(connection);
    this.watches.observeClusterRev(status.rev);
  }

  /** It has yet to learn of which cluster it is, or is not ready to say anything. */
  #retryStatus(connection: Connection): void {
    connection.statusRetries += 1;
    const retries = connection.statusRetries;
    // after some time the rounds are enough
    if (retries > STATUS_RETRIES_MAX) return;
    const retry = (): void => runOrWarn(() => this.#requestStatus(connection));
    setTimeout(retry, backoffMs(retries, Math.random())).unref();
  }

  #requestMembers(connection: Connection): void {
    this.#dispatcher
      .submit('members', {}, { timeoutMs: this.#settings.silenceMs }, connection)
      .then((reply) => {
        const { members, index, committed } = reply as MembersResult;
        if (committed === false) return; // it may be taken back
        this.#nodes.updateMembers(members, index);
        this.#dispatcher.scheduleFlush();
      })
      .catch((reason: unknown) => {
        // the next status will say again that there are news
        if (!(reason instanceof RaftmqError)) warn(reason);
      });
  }

  outage(): ClientErrorReply | null {
    return this.#outage?.errorReply ?? null;
  }

  #scheduleOutageCheck(): void {
    if (this.#isClosed) return;
    this.#outageTimer ??= setTimeout(() => this.#checkOutage().catch(warn), OUTAGE_CHECK_MS);
  }

  /** Whether there is a majority for what waits. If there will be none, whoever has named no deadline is told at once. */
  async #checkOutage(): Promise<void> {
    const previous = this.#outage;
    const { isBusy } = this.#dispatcher;
    this.#outage = isBusy ? await detectOutage(this.#nodes, this.#settings.awaitStart) : null;
    this.#outageTimer = null;
    if (this.#dispatcher.isBusy) this.#scheduleOutageCheck();
    // one that is restarted is away for a moment
    const isCertain = this.#outage?.isCertain && previous?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed)
      this.#dispatcher.onOutage(this.#outage.errorReply);
  }
}

/** What msgpack has not would silently become nil. */
function isStorable(value: unknown): boolean {
  return value !== undefined && typeof value !== 'function' && typeof value !== 'symbol';
}
