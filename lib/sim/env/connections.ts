import type { Millis } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import type { SimAddress } from '../identity.ts';
import { derivePrng, type Prng } from '../prng.ts';

export type SimLink = readonly [SimAddress, SimAddress];

// The name of a connection seeds its random numbers. With other names, a seed that a user has
// saved would produce a different run.
export const PEER_LINK = 'mail';
export const HEARTBEAT_LINK = 'beats';

/**
 * @param onRead is called when the receiver reads the message. Until then it occupies the queue.
 */
export type Deliver = (onRead: () => void) => void;

/**
 * A one-way connection that behaves like ZeroMQ over TCP. Messages arrive in order and are lost
 * only when the connection breaks, which the sender is notified of.
 */
export class SimConnection {
  readonly from: SimAddress;
  readonly to: SimAddress;
  readonly prng: Prng;
  protected readonly connections: SimConnections;
  readonly #onStateChange: (up: boolean) => void;
  /** Incremented on every disconnect. Messages that were sent in an earlier epoch are lost. */
  epoch = 0;
  isUp = false;
  #isConnecting = false;
  /** Undelivered messages. The first `#arrived` of them are waiting for a partition to heal. */
  #inFlight: Deliver[] = [];
  #arrived = 0;
  #lastArrival: Millis = 0;
  /** The number of messages that were sent but that the receiver has not read yet. */
  unread = 0;
  /** The bandwidth for peer messages. */
  bytesPerMs = Number.POSITIVE_INFINITY;

  /** @param onStateChange notifies the sender when the connection is established or lost. */
  constructor(
    connections: SimConnections,
    name: string,
    from: SimAddress,
    to: SimAddress,
    onStateChange: (up: boolean) => void,
  ) {
    this.from = from;
    this.to = to;
    this.prng = derivePrng(connections.sim.plan.seed, name, from, to);
    this.connections = connections;
    this.#onStateChange = onStateChange;
  }

  get canConnect(): boolean {
    return this.connections.canConnect(this);
  }

  /** Returns whether the other side would answer a ping in time, if its process runs. */
  isResponsive(_timeoutMs: Millis): boolean {
    return this.canConnect;
  }

  connect(): void {
    if (this.isUp || this.#isConnecting) return;
    const { eventQueue, plan } = this.connections.sim;
    this.#isConnecting = true;
    eventQueue.after(plan.network.reconnectMs, () => {
      this.#isConnecting = false;
      if (this.isUp || !this.canConnect) return;
      this.isUp = true;
      this.#onStateChange(true);
    });
  }

  /** Breaks the connection and drops all messages in flight. */
  break(): void {
    if (!this.isUp) return;
    this.isUp = false;
    this.epoch += 1;
    this.#inFlight = [];
    this.#arrived = 0;
    this.unread = 0;
    this.#lastArrival = 0;
    this.#onStateChange(false);
  }

  reconnect(): void {
    this.break();
    this.connect();
  }

  /** Sends a message that arrives after `ms`, but never before an earlier message. */
  send(ms: Millis, deliver: Deliver, bytes = 0): void {
    const { eventQueue } = this.connections.sim;
    this.unread += 1;
    this.#inFlight.push(deliver);
    this.#lastArrival = Math.max(this.#lastArrival, eventQueue.now + ms) + bytes / this.bytesPerMs;
    const epoch = this.epoch;
    const arrive = (): void => {
      if (this.epoch !== epoch) return;
      this.#arrived += 1;
      this.flush();
    };
    eventQueue.after(this.#lastArrival - eventQueue.now, () => this.passOn(arrive, bytes));
  }

  protected passOn(arrive: () => void, _bytes: number): void {
    arrive();
  }

  /** Delivers the messages that have arrived, unless a fault holds them back. */
  flush(): void {
    if (this.connections.isCut(this.from, this.to)) return;
    const epoch = this.epoch;
    const onRead = (): void => {
      if (this.epoch === epoch) this.unread -= 1;
    };
    for (; this.#arrived > 0; this.#arrived -= 1) this.#inFlight.shift()?.(onRead);
  }
}

/** All connections of a run, and the partitions that affect them. */
export class SimConnections {
  readonly sim: SimContext;
  readonly #isRunning: (address: SimAddress) => boolean;
  /** The directions that are cut. Overlapping partitions each add their own entry. */
  readonly #cuts: string[] = [];
  protected readonly connections = new Map<string, SimConnection>();

  /** @param isRunning returns false for a node that has no running process. */
  constructor(sim: SimContext, isRunning: (address: SimAddress) => boolean) {
    this.sim = sim;
    this.#isRunning = isRunning;
  }

  add(
    name: string,
    from: SimAddress,
    to: SimAddress,
    onStateChange: (up: boolean) => void = () => {},
  ): SimConnection {
    const connection = this.create(this, name, from, to, onStateChange);
    this.connections.set(`${name} ${from}>${to}`, connection);
    return connection;
  }

  protected create(...args: ConstructorParameters<typeof SimConnection>): SimConnection {
    return new SimConnection(...args);
  }

  find(name: string, from: SimAddress, to: SimAddress): SimConnection | undefined {
    return this.connections.get(`${name} ${from}>${to}`);
  }

  /**
   * Returns true if this direction is cut. Messages wait until it heals or the connection breaks.
   */
  isCut(from: SimAddress, to: SimAddress): boolean {
    return this.#cuts.length > 0 && this.#cuts.includes(`${from}>${to}`);
  }

  canConnect({ from, to }: SimConnection): boolean {
    const isOpen = !this.isCut(from, to) && !this.isCut(to, from);
    return isOpen && this.#isRunning(from) && this.#isRunning(to);
  }

  #between(a: SimAddress, b: SimAddress): readonly SimConnection[] {
    const ends = [a, b];
    return [...this.connections.values()].filter(
      ({ from, to }) => ends.includes(from) && ends.includes(to),
    );
  }

  /**
   * Cuts these directions. The connections break after the failure detection time.
   *
   * @returns a function that heals the partition.
   */
  cut(links: readonly SimLink[]): () => void {
    const { eventQueue, plan } = this.sim;
    for (const [from, to] of links) {
      this.#cuts.push(`${from}>${to}`);
      eventQueue.after(plan.network.detectMs, () => {
        if (this.isCut(from, to) || this.isCut(to, from)) this.reset(from, to);
      });
    }
    return () => {
      for (const [from, to] of links) this.#heal(from, to);
    };
  }

  #heal(from: SimAddress, to: SimAddress): void {
    this.#cuts.splice(this.#cuts.indexOf(`${from}>${to}`), 1);
    if (this.isCut(from, to)) return;
    for (const connection of this.#between(from, to)) {
      connection.flush();
      connection.connect();
    }
  }

  /** Breaks the connections between two addresses. Returns false if none was up. */
  reset(a: SimAddress, b: SimAddress): boolean {
    const connections = this.#between(a, b);
    const wasConnected = connections.some(({ isUp }) => isUp);
    for (const connection of connections) connection.reconnect();
    return wasConnected;
  }

  /** Reconnects all connections of a process that has just started. */
  onProcessStart(address: SimAddress): void {
    for (const connection of this.connections.values())
      if (connection.from === address || connection.to === address) connection.reconnect();
  }

  /**
   * Breaks the connections to a process that exited, either immediately or after the failure
   * detection time. Messages that it already sent still arrive.
   */
  onProcessExit(address: SimAddress, isDetected: boolean): void {
    const { eventQueue, plan } = this.sim;
    const connections = [...this.connections.values()].filter(({ to }) => to === address);
    const disconnect = (): void => {
      if (!this.#isRunning(address)) for (const connection of connections) connection.break();
    };
    if (isDetected) disconnect();
    else eventQueue.after(plan.network.detectMs, disconnect);
  }
}
