import { channelTopic, parseSyncTopic } from '../../../protocol/channels.ts';
import type { EventHeader } from '../../../protocol/events.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { listHeader, MapWriter } from '../../../protocol/msgpack/map-writer.ts';
import type { LinkEvent } from '../../../transport/network.ts';
import type { RaftContext } from '../../context.ts';
import type { ChannelSend } from './messages.ts';
import { ChannelPositions } from './positions.ts';

/**
 * ZeroMQ limits a subscriber's queue in events. With one event for each this many bytes, that is
 * also a limit in bytes. A larger message is therefore followed by empty events. Otherwise one
 * subscriber that stops reading would make the port reset the connections of all (event-port.ts).
 */
const EVENT_BYTES = 4096;
/** A channel waits this long for a subscriber whose queue is full, and then drops events for it. */
const SUBSCRIBER_WAIT_MS = 250;
const RETRY_MS = 2;
/** After a restart, messages wait this long, so that the subscribers can connect again. */
const RESUBSCRIBE_MS = 500;
/** The number of events after which publishing lets the event loop run. */
const BURST_EVENTS_MAX = 256;
const NO_VALUES = listHeader(0);

export type PublisherContext = Pick<RaftContext, 'network' | 'clock'> & {
  /** Returns the header of the node's next event. */
  readonly nextHeader: () => EventHeader;
  readonly clusterId: () => number | null;
  readonly isRestart: boolean;
  readonly onError: (reason: unknown) => void;
};

/** A send, or the topic of a sync request. */
type Task = ChannelSend | string;

/**
 * Publishes the messages of channels on the event port (docs/channels.md). Each channel has its own
 * line of tasks, so a channel that waits for a subscriber delays no other channel or event.
 */
export class ChannelPublisher {
  readonly #context: PublisherContext;
  readonly #positions: ChannelPositions;
  readonly #boot: number;
  readonly #holdUntil: number;
  /** The tasks behind the current one, for each channel that has a current one. */
  readonly #lines = new Map<string, Task[]>();
  readonly #peers = new Set<number>();
  #burstCount = 0;
  /** Resolves in the next event loop iteration, if the last burst has ended in this one. */
  #nextBurst: Promise<void> | null = null;
  readonly #cancelTimers = new Set<() => void>();

  constructor(context: PublisherContext) {
    const { clock, network, isRestart } = context;
    this.#context = context;
    this.#positions = new ChannelPositions(network);
    this.#boot = Math.round(clock.wall());
    this.#holdUntil = isRestart ? clock.now() + RESUBSCRIBE_MS : Number.NEGATIVE_INFINITY;
  }

  send(send: ChannelSend): void {
    this.#add(send.messages.channel, send);
  }

  /** Answers the subscription of a sync topic, behind the channel's earlier messages. */
  sync(topic: string): void {
    const channel = parseSyncTopic(topic);
    if (channel !== null) this.#add(channel, topic);
  }

  /** A subscriber learns from sync events which other nodes are up, and may be publishing. */
  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#peers.add(peer);
    else this.#peers.delete(peer);
  }

  stop(): void {
    for (const cancel of this.#cancelTimers) cancel();
  }

  #add(channel: string, task: Task): void {
    const line = this.#lines.get(channel);
    if (line) line.push(task);
    else this.#run(channel, task).catch(this.#context.onError);
  }

  async #run(channel: string, first: Task): Promise<void> {
    const line: Task[] = [];
    const topic = channelTopic(channel);
    this.#lines.set(channel, line);
    for (let tasks = [first]; tasks.length > 0; tasks = line.splice(0)) {
      for (const task of tasks)
        await (typeof task === 'string' ? this.#sync(topic, task) : this.#send(topic, task));
    }
    this.#lines.delete(channel);
  }

  async #send(topic: string, { messages, onPublished }: ChannelSend): Promise<void> {
    const { network, clock } = this.#context;
    if (clock.now() < this.#holdUntil) await this.#sleep(this.#holdUntil - clock.now());
    let { sender, number, moved } = messages;
    if (!network.hasSubscriber(topic)) {
      // Using up a `seq` shows the gap to a subscriber that returns.
      this.#context.nextHeader();
      this.#positions.forget(topic);
      return onPublished();
    }
    for (const { values, count } of messages.parts) {
      if (this.#nextBurst) await this.#nextBurst;
      const event = this.#startEvent(topic, 'values', values).number('sender', sender);
      await this.#publish(topic, event.number('number', number).number('moved', moved));
      for (let bytes = values.length; bytes > EVENT_BYTES; bytes -= EVENT_BYTES) {
        if (this.#nextBurst) await this.#nextBurst;
        await this.#publish(topic, this.#startEvent(topic, 'values', NO_VALUES));
      }
      if (number !== null) number += count;
      moved = null;
    }
    onPublished();
  }

  async #sync(topic: string, replyTopic: string): Promise<void> {
    if (this.#nextBurst) await this.#nextBurst;
    const { network, clusterId } = this.#context;
    const event = this.#startEvent(topic, 'peers', pack([...this.#peers]));
    event.number('drops', network.countDrops()).number('history', clusterId());
    await this.#publish(replyTopic, event);
  }

  #startEvent(topic: string, field: 'values' | 'peers', list: Uint8Array): MapWriter {
    const { node, at, seq } = this.#context.nextHeader();
    const event = new MapWriter(list.length).number('node', node).number('at', at);
    event.number('seq', seq).number('boot', this.#boot);
    event.number('after', this.#positions.after(topic, seq));
    if (field === 'values' && list !== NO_VALUES) this.#positions.advance(topic, seq);
    return event.encoded(field, list);
  }

  async #publish(topic: string, event: MapWriter): Promise<void> {
    const { network } = this.#context;
    const body = event.finish();
    this.#countEvent();
    // Counting retries instead of time keeps a blocked event loop from using up the wait.
    for (let waitedMs = 0; !(await network.offer(topic, body)); waitedMs += RETRY_MS) {
      if (waitedMs >= SUBSCRIBER_WAIT_MS) return network.publish(topic, body);
      await this.#sleep(RETRY_MS);
    }
  }

  #countEvent(): void {
    this.#burstCount += 1;
    if (this.#burstCount < BURST_EVENTS_MAX) return;
    this.#burstCount = 0;
    this.#nextBurst ??= new Promise((resolve) => {
      this.#context.clock.defer(() => {
        this.#nextBurst = null;
        resolve();
      });
    });
  }

  /** It never resolves once the node has stopped. */
  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#context.clock.after(ms, () => {
        this.#cancelTimers.delete(cancel);
        resolve();
      });
      this.#cancelTimers.add(cancel);
    });
  }
}
