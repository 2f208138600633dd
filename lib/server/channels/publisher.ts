import { parseBundleRequest } from '../../protocol/bundles.ts';
import {
  CHANNEL_TOPIC_PREFIX,
  channelTopic,
  PULSE_INTERVAL_MS,
  PULSE_TOPIC,
  parseSyncTopic,
} from '../../protocol/channels.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { listHeader, type MapWriter } from '../../protocol/msgpack/map-writer.ts';
import {
  PRESENCE_TOPIC_PREFIX,
  parsePresenceQuery,
  presenceTopic,
} from '../../protocol/presence.ts';
import { RESTART_HOLD_MS } from '../../protocol/reconnect.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { LinkEvent, RaftNetwork } from '../../transport/network.ts';
import { Timer } from '../common/timer.ts';
import { Bundles } from './bundles.ts';
import type { ChannelMessages, ChannelSend } from './messages.ts';
import { EVENT_BYTES, PacedPort, type PortContext, startEvent } from './paced-port.ts';

const DONE = Promise.resolve();
const NO_VALUES = listHeader(0);
/** Below this many channels, the positions of those without subscribers are simply kept. */
const SWEEP_SIZE_MIN = 10_000;

export type ChannelPublisherContext = PortContext & {
  readonly getStatus: () => Pick<RaftStatus, 'term' | 'leader' | 'configurationIndex'>;
  readonly clusterId: () => number | null;
  readonly isRestart: boolean;
};

type Task = {
  readonly channel: string;
  /** Messages, or the topic of a sync request. */
  readonly content: ChannelMessages | string;
  readonly onDone?: () => void;
};

/**
 * Publishes the messages of channels on the event port (docs/channels.md). Each channel has its own
 * line of tasks, so a channel that waits for a subscriber delays no other channel or event.
 */
export class ChannelPublisher {
  readonly #context: ChannelPublisherContext;
  readonly #positions: ChannelPositions;
  readonly #boot: number;
  readonly #holdUntil: number;
  /** The tasks behind the current one, for each channel that has a current one. */
  readonly #lines = new Map<string, Task[]>();
  readonly #peers = new Set<number>();
  readonly #port: PacedPort;
  readonly #pulseTimer: Timer;
  readonly #bundles: Bundles;

  constructor(context: ChannelPublisherContext) {
    const { clock, network, isRestart } = context;
    this.#context = context;
    this.#positions = new ChannelPositions(network);
    this.#port = new PacedPort(context);
    this.#bundles = new Bundles(context, this.#port);
    this.#pulseTimer = new Timer(clock, () => this.#pulse());
    this.#boot = Math.round(clock.wall());
    this.#holdUntil = isRestart ? clock.now() + RESTART_HOLD_MS : Number.NEGATIVE_INFINITY;
  }

  send(send: ChannelSend): void {
    let remaining = send.messages.length;
    const onDone = (): void => {
      remaining -= 1;
      if (remaining === 0) send.onPublished();
    };
    this.#add(send.messages.map((content) => ({ channel: content.channel, content, onDone })));
  }

  /** Answers the subscription of a sync topic, behind the channel's earlier messages. */
  sync(topic: string): void {
    if (topic === PULSE_TOPIC) {
      if (!this.#pulseTimer.isPending) this.#pulseTimer.start(PULSE_INTERVAL_MS);
      return;
    }
    const request = parseBundleRequest(topic);
    if (request !== null) return this.#bundles.onRequest(request);
    const channel = parseSyncTopic(topic);
    if (channel !== null) this.#add([{ channel, content: topic }]);
  }

  /** A subscriber learns from sync events which other nodes are up, and may be publishing. */
  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#peers.add(peer);
    else this.#peers.delete(peer);
  }

  stop(): void {
    this.#port.stop();
    this.#pulseTimer.stop();
    this.#bundles.stop();
  }

  /** Publishes `PULSE_TOPIC`, and repeats that for as long as it has a subscriber. */
  #pulse(): void {
    const { network, nextHeader, getStatus } = this.#context;
    if (network.listSubscriptions(PULSE_TOPIC).length === 0) return;
    const { term, leader, configurationIndex } = getStatus();
    const event = startEvent(nextHeader(), 0).number('term', term).number('leader', leader);
    event.number('membersIndex', configurationIndex).number('drops', network.countDrops());
    network.publish(PULSE_TOPIC, event.finish());
    this.#pulseTimer.start(PULSE_INTERVAL_MS);
  }

  #add(tasks: readonly Task[]): void {
    const first: Task[] = [];
    for (const task of tasks) {
      const line = this.#lines.get(task.channel);
      (line ?? first).push(task);
      if (!line) this.#lines.set(task.channel, []);
    }
    this.#start(first);
  }

  /** The messages for one bundle end together, so they share a promise and its callback. */
  #start(tasks: readonly Task[]): void {
    if (tasks.length === 0) return;
    const holdMs = this.#holdUntil - this.#context.clock.now();
    const byResult = new Map<Promise<unknown>, Task[]>();
    for (const task of tasks) {
      const result = this.#run(task, holdMs);
      if (!byResult.get(result)?.push(task)) byResult.set(result, [task]);
    }
    for (const [result, started] of byResult)
      result.then(() => this.#finish(started)).catch(this.#context.onError);
  }

  #finish(tasks: readonly Task[]): void {
    const following: Task[] = [];
    for (const { channel, onDone } of tasks) {
      onDone?.();
      const next = this.#lines.get(channel)?.shift();
      if (next) following.push(next);
      else this.#lines.delete(channel);
    }
    this.#start(following);
  }

  #run({ channel, content }: Task, holdMs: number): Promise<unknown> {
    const topic = channelTopic(channel);
    if (typeof content === 'string') return this.#sync(channel, content);
    if (holdMs > 0) return this.#port.sleep(holdMs).then(() => this.#send(topic, content));
    return this.#send(topic, content);
  }

  #send(topic: string, messages: ChannelMessages): Promise<unknown> {
    const bundled = this.#bundles.publish(messages);
    if (this.#context.network.hasSubscriber(topic)) {
      const direct = this.#publishDirectly(topic, messages);
      return bundled ? Promise.all([bundled, direct]) : direct;
    }
    // Using up a `seq` shows the gap to a subscriber that returns.
    this.#context.nextHeader();
    this.#positions.forget(topic);
    return bundled ?? DONE;
  }

  async #publishDirectly(topic: string, messages: ChannelMessages): Promise<void> {
    let { sender, number, moved } = messages;
    for (const { values, count } of messages.parts) {
      if (this.#port.nextBurst) await this.#port.nextBurst;
      const event = this.#startEvent(topic, 'values', values).number('sender', sender);
      await this.#port.publish(topic, event.number('number', number).number('moved', moved));
      for (let bytes = values.length; bytes > EVENT_BYTES; bytes -= EVENT_BYTES) {
        if (this.#port.nextBurst) await this.#port.nextBurst;
        await this.#port.publish(topic, this.#startEvent(topic, 'values', NO_VALUES));
      }
      if (number !== null) number += count;
      moved = null;
    }
  }

  async #sync(channel: string, replyTopic: string): Promise<void> {
    if (this.#port.nextBurst) await this.#port.nextBurst;
    const { network, clusterId } = this.#context;
    const event = this.#startEvent(channelTopic(channel), 'peers', pack([...this.#peers]));
    event.number('drops', network.countDrops()).number('history', clusterId());
    const id = parsePresenceQuery(channel);
    if (id !== null) {
      const topics = network.listSubscriptions(PRESENCE_TOPIC_PREFIX);
      event.number('present', topics.includes(presenceTopic(id)) ? 1 : 0);
    }
    await this.#port.publish(replyTopic, event.flag('bundles', true));
  }

  #startEvent(topic: string, field: 'values' | 'peers', list: Uint8Array): MapWriter {
    const header = this.#context.nextHeader();
    const { seq } = header;
    const event = startEvent(header, list.length).number('boot', this.#boot);
    event.number('after', this.#positions.after(topic, seq));
    if (field === 'values' && list !== NO_VALUES) this.#positions.advance(topic, seq);
    return event.encoded(field, list);
  }
}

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
