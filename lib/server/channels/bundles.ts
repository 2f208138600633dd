import {
  BUNDLE_TOPIC_PREFIX,
  type BundleEntry,
  type BundleRequest,
  bundleTopic,
  encodeEntries,
  measureEntry,
  SHARED_BUNDLE_TOPIC,
} from '../../protocol/bundles.ts';
import { partitionBySize } from '../../protocol/client/multi-request.ts';
import { ListWriter } from '../../protocol/msgpack/map-writer.ts';
import { Timer } from '../common/timer.ts';
import type { ChannelMessages } from './messages.ts';
import {
  EVENT_BYTES,
  PART_BYTES_MAX,
  type PacedPort,
  type PortContext,
  startEvent,
} from './paced-port.ts';

/** The interval at which the bundles of subscribers that have left are removed. */
const SWEEP_MS = 5000;
/** Messages use the shared topic if a copy for each bundle would take more than this. */
const COPIED_BYTES_MAX = 4 << 20;
const NO_ENTRIES = encodeEntries([]);

/** A topic, with the entries that wait for it. */
class Outlet {
  readonly topic: string;
  /** The number of events that have been published. */
  count = 0;
  entries: BundleEntry[] = [];
  /** The answer that waits to be published. */
  confirms: number | null = null;
  /** Resolves once the last flush that was scheduled has ended. */
  flushed: Promise<void> = Promise.resolve();
  isScheduled = false;

  constructor(topic: string) {
    this.topic = topic;
  }
}

class Bundle extends Outlet {
  readonly id: number;
  readonly channels = new Set<string>();
  requestCount = 0;
  hasNewRequest = true;

  constructor(id: number) {
    super(bundleTopic(id));
    this.id = id;
  }
}

/** Tracks the channels of each bundle (lib/protocol/bundles.ts), and publishes their messages. */
export class Bundles {
  readonly #context: PortContext;
  readonly #port: PacedPort;
  readonly #byId = new Map<number, Bundle>();
  readonly #byChannel = new Map<string, readonly Bundle[]>();
  readonly #shared = new Outlet(SHARED_BUNDLE_TOPIC);
  /**
   * The bundles that have had messages since the last shared event. The next one has their counts, so
   * that a loss on one topic is known before a later message arrives on the other.
   */
  readonly #advanced = new Set<Bundle>();
  readonly #sweepTimer: Timer;

  constructor(context: PortContext, port: PacedPort) {
    this.#context = context;
    this.#port = port;
    this.#sweepTimer = new Timer(context.clock, () => this.#sweep());
  }

  stop(): void {
    this.#sweepTimer.stop();
  }

  onRequest({ id, number, added, removed }: BundleRequest): void {
    const bundle = this.#byId.get(id) ?? new Bundle(id);
    if (number === bundle.requestCount + 1) {
      this.#byId.set(id, bundle);
      bundle.requestCount = number;
      bundle.hasNewRequest = true;
      for (const channel of added) this.#add(bundle, channel);
      for (const channel of removed) this.#remove(bundle, channel);
      if (!this.#sweepTimer.isPending) this.#sweepTimer.start(SWEEP_MS);
    } else this.#forget(bundle);
    bundle.confirms = bundle.requestCount;
    void this.#schedule(bundle);
  }

  /** Returns null if no bundle has the channel. Its next messages must wait for the result. */
  publish(messages: ChannelMessages): Promise<unknown> | null {
    const bundles = this.#byChannel.get(messages.channel);
    if (bundles === undefined) return null;
    if (bundles.length === 1) return this.#enqueue(bundles[0] as Bundle, messages);
    const bytes = messages.parts.reduce((sum, { values }) => sum + values.length, 0);
    if (2 * bundles.length > this.#byId.size || bundles.length * bytes > COPIED_BYTES_MAX)
      return this.#enqueue(this.#shared, messages);
    return Promise.all(bundles.map((bundle) => this.#enqueue(bundle, messages)));
  }

  #enqueue(outlet: Outlet, messages: ChannelMessages): Promise<void> {
    let { channel, sender, number, moved } = messages;
    for (const { values, count } of messages.parts) {
      outlet.entries.push({ channel, sender, number, moved, values });
      if (number !== null) number += count;
      moved = null;
    }
    return this.#schedule(outlet);
  }

  /** The flush starts asynchronously, so the channels of one request share events. */
  #schedule(outlet: Outlet): Promise<void> {
    if (!outlet.isScheduled)
      outlet.flushed = outlet.flushed.then(() => this.#flush(outlet)).catch(this.#context.onError);
    outlet.isScheduled = true;
    return outlet.flushed;
  }

  async #flush(outlet: Outlet): Promise<void> {
    const { entries, confirms } = outlet;
    outlet.entries = [];
    outlet.confirms = null;
    outlet.isScheduled = false;
    if (confirms !== null) await this.#publishEvent(outlet, NO_ENTRIES, confirms);
    if (entries.length === 0) return;
    for (const part of partitionBySize(entries, PART_BYTES_MAX, measureEntry)) {
      const list = encodeEntries(part);
      await this.#publishEvent(outlet, list, null);
      for (let bytes = list.length; bytes > EVENT_BYTES; bytes -= EVENT_BYTES)
        await this.#publishEvent(outlet, NO_ENTRIES, null);
    }
    if (outlet instanceof Bundle && outlet.requestCount > 0) this.#advanced.add(outlet);
  }

  async #publishEvent(outlet: Outlet, list: Uint8Array, confirms: number | null): Promise<void> {
    if (this.#port.nextBurst) await this.#port.nextBurst;
    const counts = encodeCounts(outlet instanceof Bundle ? [outlet] : [...this.#advanced]);
    if (outlet === this.#shared) this.#advanced.clear();
    const event = startEvent(this.#context.nextHeader(), counts.length + list.length);
    event.number('shared', this.#shared.count).number('confirms', confirms);
    await this.#port.publish(
      outlet.topic,
      event.encoded('counts', counts).encoded('messages', list),
    );
    outlet.count += 1;
  }

  #add(bundle: Bundle, name: string): void {
    if (bundle.channels.has(name)) return;
    // The copy keeps a name from retaining the whole request of which it is a slice.
    const channel = Buffer.from(name).toString();
    bundle.channels.add(channel);
    this.#byChannel.set(channel, this.#byChannel.get(channel)?.concat(bundle) ?? [bundle]);
  }

  #remove(bundle: Bundle, channel: string): void {
    if (!bundle.channels.delete(channel)) return;
    const bundles = this.#byChannel.get(channel) as readonly Bundle[];
    if (bundles.length === 1) this.#byChannel.delete(channel);
    else this.#byChannel.set(channel, bundles.toSpliced(bundles.indexOf(bundle), 1));
  }

  #forget(bundle: Bundle): void {
    for (const channel of bundle.channels) this.#remove(bundle, channel);
    bundle.requestCount = 0;
    this.#byId.delete(bundle.id);
    this.#advanced.delete(bundle);
  }

  /** A recent request also keeps a bundle, because a port that was reset lists new topics late. */
  #sweep(): void {
    const subscribed = new Set(this.#context.network.listSubscriptions(BUNDLE_TOPIC_PREFIX));
    for (const bundle of this.#byId.values()) {
      if (!bundle.hasNewRequest && !subscribed.has(bundle.topic)) this.#forget(bundle);
      bundle.hasNewRequest = false;
    }
    if (this.#byId.size > 0) this.#sweepTimer.start(SWEEP_MS);
  }
}

function encodeCounts(bundles: readonly Bundle[]): Uint8Array {
  const list = new ListWriter(2 * bundles.length, 2 * bundles.length * ListWriter.ITEM_BYTES_MAX);
  for (const { id, count } of bundles) list.number(id).number(count);
  return list.finish();
}
