import { DONE, type ItemStream, PullStream } from '../common/item-stream.ts';
import type { ClientClock } from '../time/clock.ts';

/**
 * The state of a client's connection to its cluster. `unavailable` means that no node with a leader
 * is reachable.
 */
export type ClientState = 'connecting' | 'ready' | 'unavailable' | 'closed';

/** A new client that has found no leader by this time reports `unavailable`. */
const CONNECT_GRACE_MS = 3000;
/** An ordinary failover takes less than this, and does not change the state. */
const FAILOVER_GRACE_MS = 600;
/** A consumer that falls further behind than this misses the oldest outages. */
const BUFFERED_STATES_MAX = 1000;

/** Derives the client's state from whether it can reach a node that has a leader. */
export class StateTracker {
  #state: ClientState = 'connecting';
  readonly #streams = new Set<StateStream>();
  /** Runs from the loss of the leader until the state becomes `unavailable`. */
  #cancelGrace: (() => void) | null = null;
  readonly #clock: ClientClock;

  constructor(clock: ClientClock) {
    this.#clock = clock;
    this.#startGrace(CONNECT_GRACE_MS);
  }

  get state(): ClientState {
    return this.#state;
  }

  update(hasLeader: boolean): void {
    if (hasLeader) this.#enter('ready');
    else if (this.#state === 'ready') this.#startGrace(FAILOVER_GRACE_MS);
  }

  close(): void {
    this.#enter('closed');
    this.#streams.clear();
  }

  openStream(): ItemStream<ClientState> {
    const stream: StateStream = new StateStream(() => this.#streams.delete(stream));
    stream.push(this.#state);
    if (this.#state !== 'closed') this.#streams.add(stream);
    return stream;
  }

  #startGrace(ms: number): void {
    this.#cancelGrace ??= this.#clock.after(ms, () => this.#enter('unavailable'));
  }

  #enter(state: ClientState): void {
    this.#cancelGrace?.();
    this.#cancelGrace = null;
    if (state === this.#state || this.#state === 'closed') return;
    this.#state = state;
    for (const stream of this.#streams) stream.push(state);
  }
}

class StateStream extends PullStream<ClientState> {
  readonly #onClosed: () => void;
  #states: ClientState[] = [];
  #hasEnded = false;

  constructor(onClosed: () => void) {
    super();
    this.#onClosed = onClosed;
  }

  push(state: ClientState): void {
    // Dropping two keeps the states alternating.
    if (this.#states.push(state) > BUFFERED_STATES_MAX) this.#states.splice(1, 2);
    this.#hasEnded = state === 'closed';
    this.wake();
  }

  close(): void {
    this.#states = [];
    this.#hasEnded = true;
    this.#onClosed();
    this.wake();
  }

  protected take(): IteratorResult<ClientState, undefined> | null {
    const value = this.#states.shift();
    if (value !== undefined) return { done: false, value };
    return this.#hasEnded ? DONE : null;
  }
}
