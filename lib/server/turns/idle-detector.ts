import { DASHBOARD_TOPIC_PREFIX } from '../../protocol/dashboard-events.ts';
import { HEARTBEAT_TOPIC } from '../../protocol/events.ts';
import { isIdleAndAlone } from '../../raft/input-priority.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis } from '../../raft/types.ts';
import type { Subscribers } from '../../transport/network.ts';

/** Turns continue this long after a change, so that every periodic event has caught up with it. */
const SETTLE_MS = 300;
/** The events that turns publish while nothing changes. */
const PERIODIC_TOPICS = [HEARTBEAT_TOPIC, DASHBOARD_TOPIC_PREFIX];

/**
 * Detects that the only member of a cluster needs no turn until an input or a subscriber arrives.
 * Its heartbeats, and the periodic events that depend on their turns, would reach nobody.
 */
export class IdleDetector {
  readonly #subscribers: Subscribers | undefined;
  #status: RaftStatus | null = null;
  #changedAt: Millis = 0;
  /** The result for the latest turn. */
  isIdle = false;
  #onWake = (): void => {};

  constructor(subscribers: Subscribers | undefined) {
    this.#subscribers = subscribers;
  }

  /** The caller must pass the output of every turn. */
  isIdleAfter(output: Output): boolean {
    const wasIdle = this.isIdle;
    this.isIdle = this.#judge(output);
    if (wasIdle && !this.isIdle) this.#onWake();
    return this.isIdle;
  }

  /** Sets the function that is called for the first turn after which the node is no longer idle. */
  onWake(listener: () => void): void {
    this.#onWake = listener;
  }

  #judge({ state, status }: Output): boolean {
    if (status !== this.#status) {
      this.#status = status;
      this.#changedAt = state.now;
    }
    if (state.now - this.#changedAt < SETTLE_MS) return false;
    const subscribers = this.#subscribers;
    if (!subscribers || !isIdleAndAlone(state)) return false;
    return !PERIODIC_TOPICS.some((topic) => subscribers.hasAnyUnder(topic));
  }

  onSubscriber(listener: () => void): void {
    this.#subscribers?.onChange(listener);
  }
}
