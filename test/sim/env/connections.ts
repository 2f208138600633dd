import type { Millis } from '../../../lib/raft/types.ts';
import {
  type Deliver,
  SimConnection,
  SimConnections,
  type SimLink,
} from '../../../lib/sim/env/connections.ts';
import type { SimAddress } from '../../../lib/sim/identity.ts';
import { Bottleneck, type LinkSpeed } from './bottleneck.ts';

/**
 * How a blocked connection fails:
 *
 * - `reject`: it is reset at once.
 * - `drop`: its packets are dropped, so it breaks after the failure detection time.
 * - `blackhole`: a proxy accepts its data and does not pass it on, so it never breaks.
 */
export type BlockMode = 'reject' | 'drop' | 'blackhole';

/** A connection that can be blocked, stall, or pass a bottleneck. */
export class FullConnection extends SimConnection {
  declare protected readonly connections: FullConnections;
  /**
   * A larger peer message stalls the connection until it breaks, as on a path that drops full-size
   * packets. The connection can then be established again.
   */
  messageBytesMax = Number.POSITIVE_INFINITY;
  /** The number of active blocks. */
  #blocks = 0;
  #isStalled = false;

  override get canConnect(): boolean {
    return this.#blocks === 0 && super.canConnect;
  }

  /** A very slow link makes the pings time out. */
  override isResponsive(timeoutMs: Millis): boolean {
    const getDelayMs = (from: SimAddress, to: SimAddress): Millis =>
      this.connections.findBottleneck(from, to)?.delayMs ?? 0;
    const roundTripMs = getDelayMs(this.from, this.to) + getDelayMs(this.to, this.from);
    return roundTripMs < timeoutMs && super.isResponsive(timeoutMs);
  }

  override break(): void {
    if (this.isUp) this.#isStalled = false;
    super.break();
  }

  /** Blocks only this connection. Returns a function that lifts the block. */
  block(mode: BlockMode): () => void {
    const { eventQueue, plan } = this.connections.sim;
    let isActive = true;
    this.#blocks += 1;
    if (mode === 'reject') this.break();
    if (mode === 'drop') eventQueue.after(plan.network.detectMs, () => isActive && this.break());
    return () => {
      isActive = false;
      this.#blocks -= 1;
      this.flush();
      this.connect();
    };
  }

  #stall(): void {
    const { eventQueue, plan } = this.connections.sim;
    const { epoch } = this;
    this.#isStalled = true;
    eventQueue.after(plan.network.detectMs, () => {
      if (this.epoch !== epoch) return;
      this.break();
      this.connect();
    });
  }

  override send(ms: Millis, deliver: Deliver, bytes = 0): void {
    if (bytes > this.messageBytesMax) this.#stall();
    super.send(ms, deliver, bytes);
  }

  protected override passOn(arrive: () => void, bytes: number): void {
    const bottleneck = this.connections.findBottleneck(this.from, this.to);
    if (bottleneck) bottleneck.send(bytes, arrive);
    else arrive();
  }

  override flush(): void {
    if (this.#blocks === 0 && !this.#isStalled) super.flush();
  }
}

/** The connections of a run whose links can be slow, and whose clients can close theirs. */
export class FullConnections extends SimConnections {
  #slowLinks: readonly { readonly link: SimLink; readonly bottleneck: Bottleneck }[] = [];

  protected override create(...args: ConstructorParameters<typeof SimConnection>): FullConnection {
    return new FullConnection(...args);
  }

  override add(...args: Parameters<SimConnections['add']>): FullConnection {
    return super.add(...args) as FullConnection;
  }

  override find(name: string, from: SimAddress, to: SimAddress): FullConnection | undefined {
    return super.find(name, from, to) as FullConnection | undefined;
  }

  remove(connection: SimConnection): void {
    for (const [key, it] of this.connections) if (it === connection) this.connections.delete(key);
  }

  /** Returns the bottleneck of this direction. Of several, the latest applies. */
  findBottleneck(from: SimAddress, to: SimAddress): Bottleneck | undefined {
    return this.#slowLinks.findLast(({ link }) => link[0] === from && link[1] === to)?.bottleneck;
  }

  /** Slows down these directions. Returns a function that restores their speed. */
  slowDown(links: readonly SimLink[], speed: LinkSpeed): () => void {
    const { eventQueue } = this.sim;
    const added = links.map((link) => ({ link, bottleneck: new Bottleneck(eventQueue, speed) }));
    this.#slowLinks = [...this.#slowLinks, ...added];
    return () => {
      this.#slowLinks = this.#slowLinks.filter((slow) => !added.includes(slow));
      for (const { bottleneck } of added) bottleneck.drain();
    };
  }
}
