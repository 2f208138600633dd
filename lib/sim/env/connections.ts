import type { Millis } from '../../raft/types.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';

/** A server's number, or the number of a connection of clients, which come after the servers. */
export type SimAddress = number;
export type SimLink = readonly [SimAddress, SimAddress];

/** @param read called when the receiver has read it: until then it takes up room. */
type Deliver = (onRead: () => void) => void;

/** As ZeroMQ over TCP: messages of a connection arrive in order, and are lost only with it, which the sender learns. */
export class SimConnection {
  readonly from: SimAddress;
  readonly to: SimAddress;
  readonly prng: Prng;
  readonly #connections: SimConnections;
  readonly #onStateChange: (up: boolean) => void;
  /** Counts connections; what was sent over an earlier one is lost. */
  epoch = 0;
  isUp = false;
  #isConnecting = false;
  /** What was sent and has not been delivered; the first `#arrived` wait for the way to be open. */
  #inFlight: Deliver[] = [];
  #arrived = 0;
  #lastArrival: Millis = 0;
  unread = 0;

  /** @param told what the sender learns: its connection was made, or lost. */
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
    this.#connections = connections;
    this.#onStateChange = onStateChange;
  }

  connect(): void {
    if (this.isUp || this.#isConnecting) return;
    const { eventQueue, plan } = this.#connections.sim;
    this.#isConnecting = true;
    eventQueue.after(plan.network.reconnectMs, () => {
      this.#isConnecting = false;
      if (this.isUp || !this.#connections.canConnect(this)) return;
      this.isUp = true;
      this.#onStateChange(true);
    });
  }

  /** All that was under way is lost. */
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

  /** Sends over this connection: arrives after `ms`, and never before what was sent earlier. */
  send(ms: Millis, deliver: Deliver): void {
    const { eventQueue } = this.#connections.sim;
    this.unread += 1;
    this.#inFlight.push(deliver);
    this.#lastArrival = Math.max(this.#lastArrival, eventQueue.now + ms);
    const epoch = this.epoch;
    eventQueue.after(this.#lastArrival - eventQueue.now, () => {
      if (this.epoch !== epoch) return;
      this.#arrived += 1;
      if (!this.#connections.isCut(this.from, this.to)) this.flush();
    });
  }

  /** The way is open: what waited arrives. */
  flush(): void {
    const epoch = this.epoch;
    const onRead = (): void => {
      if (this.epoch === epoch) this.unread -= 1;
    };
    for (; this.#arrived > 0; this.#arrived -= 1) this.#inFlight.shift()?.(onRead);
  }
}

/** Who can reach whom: cuts between parties, and every connection that they concern. */
export class SimConnections {
  readonly sim: Simulation;
  readonly #isRunning: (address: SimAddress) => boolean;
  /** Directions that are cut, each as often as it is. */
  readonly #cuts: string[] = [];
  readonly #connections = new Map<string, SimConnection>();

  /** @param runs false for a server without a process. */
  constructor(sim: Simulation, isRunning: (address: SimAddress) => boolean) {
    this.sim = sim;
    this.#isRunning = isRunning;
  }

  add(
    name: string,
    from: SimAddress,
    to: SimAddress,
    onStateChange: (up: boolean) => void = () => {},
  ): void {
    this.#connections.set(
      `${name} ${from}>${to}`,
      new SimConnection(this, name, from, to, onStateChange),
    );
  }

  find(name: string, from: SimAddress, to: SimAddress): SimConnection | undefined {
    return this.#connections.get(`${name} ${from}>${to}`);
  }

  /** True while nothing gets through in this direction: it waits, or the connection breaks. */
  isCut(from: SimAddress, to: SimAddress): boolean {
    return this.#cuts.length > 0 && this.#cuts.includes(`${from}>${to}`);
  }

  canConnect({ from, to }: SimConnection): boolean {
    const isOpen = !this.isCut(from, to) && !this.isCut(to, from);
    return isOpen && this.#isRunning(from) && this.#isRunning(to);
  }

  #between(a: SimAddress, b: SimAddress): readonly SimConnection[] {
    const ends = [a, b];
    return [...this.#connections.values()].filter(
      ({ from, to }) => ends.includes(from) && ends.includes(to),
    );
  }

  /** Nothing gets through in these directions, and who waits notices in time. @returns what mends them. */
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

  /** Breaks the connections between two parties. @returns false if there was none. */
  reset(a: SimAddress, b: SimAddress): boolean {
    const connections = this.#between(a, b);
    const wasConnected = connections.some(({ isUp }) => isUp);
    for (const connection of connections) {
      connection.break();
      connection.connect();
    }
    return wasConnected;
  }

  /** A process has begun: whatever was connected to the one before it has to connect again. */
  onProcessStart(address: SimAddress): void {
    for (const connection of this.#connections.values()) {
      if (connection.from !== address && connection.to !== address) continue;
      connection.break();
      connection.connect();
    }
  }

  /** A process has ended. What it sent still arrives; its peers notice at once, or only in time. */
  onProcessExit(address: SimAddress, isDetected: boolean): void {
    const { eventQueue, plan } = this.sim;
    const connections = [...this.#connections.values()].filter(({ to }) => to === address);
    const disconnect = (): void => {
      if (!this.#isRunning(address)) for (const connection of connections) connection.break();
    };
    if (isDetected) disconnect();
    else eventQueue.after(plan.network.detectMs, disconnect);
  }
}
