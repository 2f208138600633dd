import { PULSE_INTERVAL_MS } from '../../../protocol/channels.ts';
import { WATCH_STATUS_INTERVAL_MS } from '../../../protocol/events.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { Connection } from '../../connections/connection.ts';
import type { NodePool } from '../../connections/nodes.ts';
import type { Platform } from '../../platform/platform.ts';
import type { Dispatcher } from '../dispatcher.ts';

import type { MonitorContext } from './context.ts';
import type { StatusPoller } from './status-poller.ts';

/** The average interval at which an idle client polls one node, to keep its state accurate. */
const IDLE_POLL_MS = 2000;
/** An idle client with a watch polls when its node's next status event is this old. */
const WATCH_STATUS_OVERDUE_MS = 1.5 * WATCH_STATUS_INTERVAL_MS;
const PULSE_OVERDUE_MS = 1.2 * PULSE_INTERVAL_MS;
/** Status events say nothing about the client port, so they postpone a poll at most this long. */
const POLL_POSTPONED_MS_MAX = 30_000;

/** An event in which a node reports its state. Its fields have not been validated. */
type StatusEvent = Readonly<Record<string, unknown>>;

/**
 * Polls the nodes in use at regular intervals. An idle client polls less often, and hardly at all while
 * the status events of its watches or subscriptions confirm what it knows.
 */
export class PollSchedule {
  /** Returns whether a watch is open. Watches need recent statuses, even without any request. */
  isWatching = (): boolean => false;
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #dispatcher: Dispatcher;
  readonly #poller: StatusPoller;
  #isClosed = false;
  #cancelPoll: (() => void) | null = null;
  #hasNewRequests = false;
  #isIdle = true;
  #polledAtMs = Number.NEGATIVE_INFINITY;

  constructor({ platform, settings, nodes, dispatcher }: MonitorContext, poller: StatusPoller) {
    this.#platform = platform;
    this.#settings = settings;
    this.#nodes = nodes;
    this.#dispatcher = dispatcher;
    this.#poller = poller;
    this.#schedulePoll(settings.silenceMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPoll?.();
  }

  onWatchStatus(status: StatusEvent): void {
    this.#onStatusEvent(status, WATCH_STATUS_OVERDUE_MS);
  }

  onPulse(pulse: StatusEvent): void {
    // A new request ends the delay only for an idle client.
    if (this.#isIdle && this.#nodes.isConfirmedBy(pulse))
      this.#onStatusEvent(pulse, PULSE_OVERDUE_MS);
  }

  /** Records a new request, and polls more often if the client was idle. */
  wake(): void {
    this.#hasNewRequests = true;
    if (!this.#isIdle || this.#isClosed) return;
    this.#isIdle = false;
    const elapsedMs = this.#platform.clock.now() - this.#polledAtMs;
    if (elapsedMs >= this.#settings.silenceMs) this.#poll();
    else this.#schedulePoll(this.#settings.silenceMs - elapsedMs);
  }

  #schedulePoll(ms: number): void {
    this.#cancelPoll?.();
    // This timer keeps the process alive until the client is closed.
    if (!this.#isClosed)
      this.#cancelPoll = this.#platform.clock.after(ms, () => this.#poll(), true);
  }

  /** Postpones the next poll if a status event makes it unnecessary, and otherwise ends the delay. */
  #onStatusEvent(status: StatusEvent, overdueMs: number): void {
    const elapsedMs = this.#platform.clock.now() - this.#polledAtMs;
    const isBusy = this.#hasNewRequests || this.#dispatcher.isBusy;
    const canWait =
      !isBusy && elapsedMs < POLL_POSTPONED_MS_MAX && this.#nodes.isConfirmedBy(status);
    const dueMs = this.#settings.silenceMs - elapsedMs;
    this.#schedulePoll(Math.max(dueMs, canWait ? overdueMs : 0));
  }

  #poll(): void {
    const { silenceMs } = this.#settings;
    const isBusy = this.#hasNewRequests || this.#dispatcher.isBusy || this.isWatching();
    this.#polledAtMs = this.#platform.clock.now();
    this.#hasNewRequests = false;
    this.#isIdle = !isBusy;
    // Jitter keeps clients that started together from polling in lockstep.
    const idleMs = Math.max(silenceMs, IDLE_POLL_MS * (0.75 + this.#platform.random() / 2));
    this.#schedulePoll(isBusy ? silenceMs : idleMs);
    this.#nodes.connections.checkAddresses();
    const isServed = this.#nodes.choose()?.isReady === true;
    const pollsAll = !isServed || (isBusy && this.#nodes.leaderId === null);
    this.#poller.requestStatuses(pollsAll ? this.#nodes.connected() : this.#nodesToPoll());
  }

  /** Returns the preferred node, the nodes with requests in flight, and the unverified nodes. */
  #nodesToPoll(): Iterable<Connection> {
    const preferred = this.#nodes.choose() ?? [];
    return new Set(
      [preferred, this.#dispatcher.connectionsInUse(), this.#nodes.unverified()].flat(),
    );
  }
}
