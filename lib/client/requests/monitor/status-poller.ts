import { RaftmqError } from '../../common/error.ts';
import type { MembersResult, Status } from '../../common/operations.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { SubmitOptions } from '../../common/request.ts';
import type { Connection } from '../../connections/connection.ts';
import type { NodePool } from '../../connections/nodes.ts';
import type { Platform } from '../../platform/platform.ts';
import { retryDelayMs } from '../../time/retry.ts';
import type { Dispatcher } from '../dispatcher.ts';

/** The minimum interval between two refreshes of all nodes' statuses. */
const REFRESH_COOLDOWN_MS = 100;
/** A status reply is still accepted for this long after the node has been found unresponsive. */
const STATUS_GRACE_MS = 10_000;
/** The maximum number of quick status retries for an unidentified node. They span a few seconds. */
const STATUS_RETRIES_MAX = 20;

type OnStatus = (connection: Connection, status: Status, askedAtMs: number) => void;

/** Asks nodes for their status and their members. A `FailureDetector` judges a node that does not reply. */
export class StatusPoller {
  readonly #context: MonitorContext;
  readonly #onStatus: OnStatus;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(context: MonitorContext, onStatus: OnStatus) {
    this.#context = context;
    this.#onStatus = onStatus;
  }

  close(): void {
    this.#isClosed = true;
  }

  requestStatus(connection: Connection): void {
    const { platform, settings, dispatcher } = this.#context;
    const { epoch } = connection;
    if (this.#isClosed || !connection.up || connection.polledInEpoch === epoch) return;
    connection.polledInEpoch = epoch;
    const isSameEpoch = (): boolean => connection.up && connection.epoch === epoch;
    const poll = connection.detector.startPoll();
    const allowNextPoll = (): void => {
      if (connection.polledInEpoch === epoch) connection.polledInEpoch = null;
    };
    const cancelTimer = platform.clock.after(settings.silenceMs, allowNextPoll);
    const { queue, session } = dispatcher.lifecycle;
    const withOffer = (queue.firstContact.isPending && session.wantsOffer) || undefined;
    dispatcher
      .submit('status', { mark: poll.mark, withOffer }, this.#pollOptions, connection)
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
          // Any authenticated client may request the status, so the node no longer accepts the
          // credentials of this connection.
          if (reason.code === 'UNAUTHORIZED') connection.redial();
          // The node is alive but not ready to report its status.
          else this.retryStatus(connection);
        },
      )
      .catch(platform.onError);
  }

  requestStatuses(connections: Iterable<Connection>): void {
    for (const connection of connections) this.requestStatus(connection);
  }

  /** Polls all nodes after an event that suggests a leader change. */
  refreshLeader(): void {
    const now = this.#context.platform.clock.now();
    if (now - this.#refreshedAtMs < REFRESH_COOLDOWN_MS) return;
    this.#refreshedAtMs = now;
    this.requestStatuses(this.#context.nodes.connected());
  }

  /**
   * Polls a node again with backoff, because it is not ready or does not know its cluster ID yet.
   */
  retryStatus(connection: Connection): void {
    connection.statusRetries += 1;
    const retries = connection.statusRetries;
    // Beyond this, regular polling is enough.
    if (retries > STATUS_RETRIES_MAX) return;
    const delayMs = retryDelayMs(retries, this.#context.platform.random());
    this.#context.platform.clock.after(delayMs, () => this.requestStatus(connection));
  }

  requestMembers(connection: Connection): void {
    const { platform, nodes, dispatcher } = this.#context;
    dispatcher
      .submit('members', {}, this.#pollOptions, connection)
      .then((reply) => {
        const { members, index, committed } = reply as MembersResult;
        if (committed === false) return; // An uncommitted change may be rolled back.
        nodes.connections.updateMembers(members, index);
        dispatcher.lifecycle.queue.scheduleFlush();
      })
      .catch((reason: unknown) => {
        // The next status reply triggers another attempt.
        if (!(reason instanceof RaftmqError)) platform.onError(reason);
      });
  }

  /** The long timeout accepts a late reply, whether the node, the link or this process was slow. */
  get #pollOptions(): SubmitOptions {
    return { timeoutMs: this.#context.settings.silenceMs + STATUS_GRACE_MS };
  }
}

/** The parts of the client with which it monitors the nodes. */
export type MonitorContext = {
  readonly platform: Platform;
  readonly settings: ClientSettings;
  readonly nodes: NodePool;
  readonly dispatcher: Dispatcher;
};
