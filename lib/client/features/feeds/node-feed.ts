import { PULSE_INTERVAL_MS, PULSE_TOPIC } from '../../../protocol/channels.ts';
import { type DecodedEvent, decodeEvent } from '../../../protocol/events.ts';
import { RECONNECT_MS_MAX } from '../../../protocol/reconnect.ts';
import type { Subscription } from '../../platform/platform.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { TRANSFER_MS_MAX } from '../../time/clock.ts';
import { SideFeed } from './side-feed.ts';

const MEMBERS_TOPIC = 'raft.members';

/** The interval of `check`. The limits below lie between two checks, because a timer can fire slightly early. */
export const CHECK_MS = 1000;
/** A node that owes an answer counts as unavailable after this long without any. */
const UNANSWERED_MS_MAX = 2500;
/** A feed probes its node after this long without an event. */
const PROBE_AFTER_MS = 2 * PULSE_INTERVAL_MS - CHECK_MS / 2;
/** The silence after which a feed redials. It allows TCP five retransmissions of the probe, which take over 6 s. */
const REDIAL_AFTER_MS = PROBE_AFTER_MS + 7000;
const SILENT_MS_MAX = TRANSFER_MS_MAX - CHECK_MS / 2;

/**
 * The connection to the events port of one node. A subclass supplies the probe, whose answer verifies
 * the node's cluster. Only an event proves that the connection works, because a proxy acknowledges
 * TCP's keepalives even when it has lost the node. One large event on a slow link is silence too, so
 * the feed keeps waiting while a `SideFeed` shows that its probes reach the node.
 */
export abstract class NodeFeed {
  /** Whether the node has answered on this connection, and is in the client's cluster. */
  isConfirmed = false;
  /** Whether the node is down, silent or in another cluster, so that `ready` does not wait for it. */
  isUnavailable = false;
  /** The node's ID, while it is confirmed. */
  nodeId: number | null = null;
  /** Returns whether the feed may use the node that has answered. Otherwise its owner closes it. */
  claimNode = (_id: number | null): boolean => true;
  onMembersChanged = (): void => {};
  protected readonly coordinator: Coordinator;
  protected isUp = false;
  readonly endpoint: string;
  /** The number of users of each topic. */
  readonly #topics = new Map([
    [MEMBERS_TOPIC, 1],
    [PULSE_TOPIC, 1],
  ]);
  readonly #noncePrefix: string;
  #nonceCount = 0;
  #source: Subscription;
  #released: Promise<unknown> = Promise.resolve();
  #unansweredMs = 0;
  #silentMs = 0;
  /** The value of `#silentMs` at the last answer on the side feed. */
  #explainedMs = 0;
  #side: SideFeed | null = null;

  constructor(coordinator: Coordinator, endpoint: string) {
    this.coordinator = coordinator;
    this.endpoint = endpoint;
    this.#noncePrefix = Math.floor(coordinator.platform.random() * 2 ** 52).toString(36);
    this.#source = this.#dial();
  }

  /** Whether the node owes an answer. */
  protected abstract get isWaiting(): boolean;
  /** Whether the next check must probe the node even if it is not silent. */
  protected abstract get needsProbe(): boolean;
  protected abstract probe(): void;
  protected abstract onEvent(topic: string, body: Buffer): void;
  /** Called when the connection has ended, or leads to another cluster. */
  protected abstract onLost(wasConfirmed: boolean): void;
  protected onPulse?(pulse: DecodedEvent['event']): void;

  /** @param elapsedMs The time since the previous check, from a `DetectorClock`. */
  check(elapsedMs: number): void {
    this.#silentMs += elapsedMs;
    if (!this.isConfirmed || this.isWaiting) this.#unansweredMs += elapsedMs;
    if (this.#unansweredMs >= UNANSWERED_MS_MAX) this.isUnavailable = true;
    if (!this.isUp) return;
    const isBroken = this.#silentMs - this.#explainedMs >= REDIAL_AFTER_MS;
    if (isBroken || this.#silentMs >= SILENT_MS_MAX) return this.#redial();
    if (this.needsProbe || this.#silentMs >= PROBE_AFTER_MS) this.probe();
    if (this.#side !== null) this.#side.probe();
    else if (this.isConfirmed && this.#silentMs >= PROBE_AFTER_MS + CHECK_MS) this.#openSide();
  }

  #openSide(): void {
    const main = { endpoint: this.endpoint, source: this.#source, nonce: this.createNonce() };
    this.#side = new SideFeed(this.coordinator, main, () => {
      this.#explainedMs = this.#silentMs;
    });
  }

  #closeSide(): void {
    if (this.#side === null) return;
    this.#released = Promise.all([this.#released, this.#side.close()]).then(() => {});
    this.#side = null;
    this.#explainedMs = 0;
  }

  async close(): Promise<void> {
    this.#closeSide();
    await Promise.all([this.#released, this.#source.close()]);
  }

  addTopic(topic: string): void {
    const count = this.#topics.get(topic) ?? 0;
    this.#topics.set(topic, count + 1);
    if (count === 0) this.#source.subscribe([topic]);
  }

  removeTopic(topic: string): void {
    const count = this.#topics.get(topic) ?? 0;
    if (count > 1) this.#topics.set(topic, count - 1);
    else if (this.#topics.delete(topic)) this.#source.unsubscribe([topic]);
  }

  /** Makes the topic of a probe unique, because a node sees only the first subscriber of a topic. */
  protected createNonce(): string {
    this.#nonceCount += 1;
    return `${this.#noncePrefix}-${this.#nonceCount}`;
  }

  protected confirm(): void {
    this.isConfirmed = true;
    this.isUnavailable = false;
    this.#unansweredMs = 0;
    this.#silentMs = 0;
    this.#closeSide();
  }

  protected lose(): void {
    const wasConfirmed = this.isConfirmed;
    this.isConfirmed = false;
    this.nodeId = null;
    this.isUnavailable = true;
    this.#closeSide();
    this.onLost(wasConfirmed);
  }

  #dial(): Subscription {
    return this.coordinator.platform.subscribe({
      endpoint: this.endpoint,
      auth: this.coordinator.auth,
      topics: [...this.#topics.keys()],
      reconnectMsMax: RECONNECT_MS_MAX,
      onMessage: ([topic, body]) => topic && body && this.#onMessage(topic.toString(), body),
      onUp: () => {
        this.isUp = true;
        this.#silentMs = 0;
        this.probe();
      },
      onDisconnected: () => this.#onDisconnected(),
    });
  }

  #redial(): void {
    this.#onDisconnected();
    this.#released = this.close();
    this.#source = this.#dial();
  }

  /** Handles the end of a connection, and also each failed attempt to connect. */
  #onDisconnected(): void {
    if (!this.isUp && this.isUnavailable) return;
    this.isUp = false;
    this.lose();
  }

  #readPulse(body: Buffer): void {
    const decoded = decodeEvent(Buffer.from(PULSE_TOPIC), body);
    if (typeof decoded === 'string') return;
    // A pulse does not show that the node receives subscriptions.
    if (!this.isWaiting) this.confirm();
    this.onPulse?.(decoded.event);
    this.coordinator.monitor.schedule.onPulse(decoded.event);
  }

  #onMessage(topic: string, body: Buffer): void {
    if (this.isConfirmed && topic === PULSE_TOPIC) this.#readPulse(body);
    else if (this.isConfirmed) this.confirm();
    if (topic === MEMBERS_TOPIC) this.onMembersChanged();
    this.onEvent(topic, body);
  }
}
