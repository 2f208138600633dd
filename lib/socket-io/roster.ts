import { randomBytes } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import type { Channel, ChannelSubscription } from '../client/client.ts';
import { type ConnectionPresence, GET_PRESENCE } from '../client/features/channels/presence.ts';
import { clearInterval, monotonicNow, setInterval } from '../util/real-timers.ts';
import { createLossError } from './causal-order.ts';
import { readFrame } from './codec.ts';
import { formatUid, type ProcessHeartbeat } from './frames.ts';
import { HEARTBEAT_CHECKS, SilenceDetector } from './silence-detector.ts';

/** Waits are counted in checks instead of time, so that a blocked event loop does not use them up. */
const CHECK_MS = 1000;
/** The nodes are not asked about a process for this long after a message from it, or a query about it. */
const QUERY_PAUSE_MS = 250;
/** A process sends a heartbeat every five seconds, and is forgotten after this many silent checks. */
const FORGET_CHECKS = 60;
const FORGOTTEN_MAX = 10_000;

/** A namespace, as the roster sees it. */
export type RosterListener = {
  /** It is called once per second after `wake`, until it returns false. */
  check(): boolean;
  onAbsent(processId: string): void;
  /** Returns whether the process had not closed the namespace. */
  onForgotten(processId: string): boolean;
  /** It is called if announcements of namespaces may have been lost. */
  onGap(): void;
};

type Peer = {
  isAbsent: boolean;
  silentChecks: number;
  failures: number;
  /** The time of its last message, or of the last query about it. */
  checkedAtMs: number;
};

/**
 * Tracks which other processes are running, once for all namespaces, so that an idle namespace needs
 * neither a timer nor a heartbeat. A process is absent if it has disconnected from the nodes, or is silent.
 */
export class Roster {
  readonly listeners = new Set<RosterListener>();
  checkCount = 0;
  isStopped = false;
  readonly #id = randomBytes(8).toString('hex');
  readonly #channel: Channel;
  readonly #onError: (error: unknown) => void;
  readonly #presence: ConnectionPresence;
  readonly #unregister: () => void;
  readonly #peers = new Map<string, Peer>();
  /** The processes whose namespaces must be learned again if they return. */
  readonly #forgotten = new LRUCache<string, true>({ max: FORGOTTEN_MAX });
  readonly #awake = new Set<RosterListener>();
  readonly #silence = new SilenceDetector({
    requestEcho: () => this.#sendHeartbeat(),
    onAbsent: (id) => this.#markAbsent(id),
  });
  readonly #timer = setInterval(() => this.check(), CHECK_MS);
  #subscription: ChannelSubscription | null = null;
  #joinCount = 0;
  #leaveCount = 0;
  #failures = 0;

  constructor(channel: Channel, onError: (error: unknown) => void) {
    this.#channel = channel;
    this.#onError = onError;
    this.#presence = channel[GET_PRESENCE]();
    this.#unregister = this.#presence.register(this.#id);
  }

  /** Returns the ID for a new adapter, which must call `leave` when it has closed. */
  join(): string {
    return formatUid(this.#id, ++this.#joinCount);
  }

  leave(): void {
    if (++this.#leaveCount < this.#joinCount) return;
    this.isStopped = true;
    clearInterval(this.#timer);
    this.#subscription?.close();
    this.#unregister();
  }

  wake(listener: RosterListener): void {
    this.#awake.add(listener);
  }

  onSendFailed(): void {
    this.#failures += 1;
  }

  isAbsent(id: string): boolean {
    return this.#peers.get(id)?.isAbsent === true;
  }

  onHeard(id: string, failures?: number): void {
    if (id === this.#id) return;
    const known = this.#peers.get(id)?.failures ?? 0;
    const peer = {
      isAbsent: false,
      silentChecks: 0,
      failures: failures ?? known,
      checkedAtMs: monotonicNow(),
    };
    this.#peers.set(id, peer);
    this.#silence.onHeard(id);
    if (this.#forgotten.delete(id) || peer.failures !== known)
      for (const listener of this.listeners) listener.onGap();
  }

  /** Asks the nodes whether a process has ended. */
  verify(id: string): void {
    const peer = this.#peers.get(id);
    if (peer === undefined || monotonicNow() - peer.checkedAtMs < QUERY_PAUSE_MS) return;
    peer.checkedAtMs = monotonicNow();
    this.#presence
      .hasDisconnected(id)
      .then((hasEnded) => {
        // A message that has arrived meanwhile has replaced the record.
        if (hasEnded && this.#peers.get(id) === peer) this.#markAbsent(id);
      })
      .catch(this.#onError);
  }

  #markAbsent(id: string): void {
    (this.#peers.get(id) as Peer).isAbsent = true;
    this.#silence.forget(id);
    for (const listener of this.listeners) listener.onAbsent(id);
  }

  check(): void {
    // Subscribing here leaves the client's fastest subscriptions to the first namespaces.
    if (this.#subscription === null) void this.#receive();
    if (++this.checkCount % HEARTBEAT_CHECKS === 0) this.#sendHeartbeat();
    this.#silence.check();
    for (const [id, peer] of this.#peers) {
      if (++peer.silentChecks >= FORGET_CHECKS && peer.isAbsent) this.#forget(id);
      // This process is cut off itself, so its requests must keep waiting for the others.
      else if (peer.silentChecks === FORGET_CHECKS) this.#onError(createSilenceError(id));
    }
    for (const listener of this.#awake) if (!listener.check()) this.#awake.delete(listener);
  }

  #forget(id: string): void {
    this.#peers.delete(id);
    this.#forgotten.set(id, true);
    const unclosed = [...this.listeners].filter((listener) => listener.onForgotten(id));
    if (unclosed.length > 0) this.#onError(createSilenceError(id));
  }

  #sendHeartbeat(): void {
    const heartbeat: ProcessHeartbeat = { process: this.#id, failures: this.#failures };
    this.#channel.send(heartbeat).catch((error) => this.isStopped || this.#onError(error));
  }

  async #receive(): Promise<void> {
    try {
      // The next heartbeat replaces a lost one.
      this.#subscription = this.#channel.subscribe({ onGap: () => {} });
      for await (const value of this.#subscription) {
        const { process: id, failures } = readFrame<ProcessHeartbeat>(value);
        if (id === this.#id) this.#silence.onEcho();
        else this.onHeard(id, failures);
      }
    } catch {
      // The namespaces report the same error, and the next check subscribes again.
      this.#subscription = null;
    }
  }
}

function createSilenceError(replica: string): Error {
  return createLossError(
    `has not heard from the replica ${replica} for ${FORGET_CHECKS} s, which is cut off or has ended without io.close()`,
  );
}
