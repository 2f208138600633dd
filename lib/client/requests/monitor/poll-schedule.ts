import { PULSE_INTERVAL_MS } from '../../../protocol/channels.ts';
import { WATCH_STATUS_INTERVAL_MS } from '../../../protocol/events.ts';
import type { Connection } from '../../connections/connection.ts';
import type { MonitorContext, StatusPoller } from './status-poller.ts';

/** The average interval at which an idle client polls one node, to keep its state accurate. */
const IDLE_POLL_MS = 2000;
/** An idle client with a watch polls when its node's next status event is this old. */
const WATCH_STATUS_OVERDUE_MS = 1.5 * WATCH_STATUS_INTERVAL_MS;
const PULSE_OVERDUE_MS = 1.2 * PULSE_INTERVAL_MS;
/** The longest that status events postpone a poll, because they say nothing about the client port. */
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
  readonly #context: MonitorContext;
  readonly #poller: StatusPoller;
  #isClosed = false;
  #cancelPoll: (() => void) | null = null;
  #hasNewRequests = false;
  #isIdle = true;
  #polledAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: MonitorContext, poller: StatusPoller) {
    this.#context = context;
    this.#poller = poller;
    this.#schedulePoll(context.settings.silenceMs);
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
    if (this.#isIdle && this.#context.nodes.isConfirmedBy(pulse))
      this.#onStatusEvent(pulse, PULSE_OVERDUE_MS);
  }

  /** Records a new request, and polls more often if the client was idle. */
  wake(): void {
    this.#hasNewRequests = true;
    if (!this.#isIdle || this.#isClosed) return;
    this.#isIdle = false;
    const { platform, settings } = this.#context;
    const elapsedMs = platform.clock.now() - this.#polledAtMs;
    if (elapsedMs >= settings.silenceMs) this.#poll();
    else this.#schedulePoll(settings.silenceMs - elapsedMs);
  }

  #schedulePoll(ms: number): void {
    this.#cancelPoll?.();
    // This timer keeps the process alive until the client is closed.
    if (!this.#isClosed)
      this.#cancelPoll = this.#context.platform.clock.after(ms, () => this.#poll(), true);
  }

  /** Postpones the next poll if a status event makes it unnecessary, and otherwise ends the delay. */
  #onStatusEvent(status: StatusEvent, overdueMs: number): void {
    const { platform, settings, nodes, dispatcher } = this.#context;
    const elapsedMs = platform.clock.now() - this.#polledAtMs;
    const isBusy = this.#hasNewRequests || dispatcher.isBusy;
    const canWait = !isBusy && elapsedMs < POLL_POSTPONED_MS_MAX && nodes.isConfirmedBy(status);
    const dueMs = settings.silenceMs - elapsedMs;
    this.#schedulePoll(Math.max(dueMs, canWait ? overdueMs : 0));
  }

  #poll(): void {
    const { platform, nodes, dispatcher } = this.#context;
    const { silenceMs } = this.#context.settings;
    const isBusy = this.#hasNewRequests || dispatcher.isBusy || this.isWatching();
    this.#polledAtMs = platform.clock.now();
    this.#hasNewRequests = false;
    this.#isIdle = !isBusy;
    // Jitter keeps clients that started together from polling in lockstep.
    const idleMs = Math.max(silenceMs, IDLE_POLL_MS * (0.75 + platform.random() / 2));
    this.#schedulePoll(isBusy ? silenceMs : idleMs);
    nodes.connections.checkAddresses();
    const isServed = nodes.choose()?.isReady === true;
    const pollsAll = !isServed || (isBusy && nodes.leaderId === null);
    this.#poller.requestStatuses(pollsAll ? nodes.connected() : this.#nodesToPoll());
  }

  /** Returns the preferred node, the nodes with requests in flight, and the unverified nodes. */
  #nodesToPoll(): Iterable<Connection> {
    const { nodes, dispatcher } = this.#context;
    const preferred = nodes.choose() ?? [];
    return new Set([preferred, dispatcher.connectionsInUse(), nodes.unverified()].flat());
  }
}
