import { CHANNEL_TOPIC_PREFIX } from '../../protocol/channels.ts';
import type { RaftNetwork } from '../../transport/network.ts';

/** Below this many channels, the positions of those without subscribers are simply kept. */
const SWEEP_SIZE_MIN = 10_000;

/** Remembers the `seq` of the last message of each subscribed channel, by topic. */
export class ChannelPositions {
  readonly #network: Pick<RaftNetwork, 'listSubscriptions'>;
  #positions = new Map<string, number>();
  #sweepSize = SWEEP_SIZE_MIN;

  constructor(network: Pick<RaftNetwork, 'listSubscriptions'>) {
    this.#network = network;
  }

  /** Returns the `after` of the event `seq`. For an unknown channel, that claims nothing. */
  after(topic: string, seq: number): number {
    const known = this.#positions.get(topic);
    if (known !== undefined) return known;
    if (this.#positions.size >= this.#sweepSize) this.#sweep();
    this.#positions.set(topic, seq - 1);
    return seq - 1;
  }

  /** Records a message. Call `after` first. */
  advance(topic: string, seq: number): void {
    this.#positions.set(topic, seq);
  }

  forget(topic: string): void {
    this.#positions.delete(topic);
  }

  /** Keeps only exact subscriptions, because a subscriber of all channels matches any number. */
  #sweep(): void {
    const kept = new Map<string, number>();
    for (const topic of this.#network.listSubscriptions(CHANNEL_TOPIC_PREFIX)) {
      const position = this.#positions.get(topic);
      if (position !== undefined) kept.set(topic, position);
    }
    this.#positions = kept;
    this.#sweepSize = Math.max(SWEEP_SIZE_MIN, 2 * kept.size);
  }
}
