import type { BundledMessages } from '../../../protocol/bundles.ts';
import type { ChannelEvent, NumberedValues } from '../../../protocol/channels.ts';
import { presenceTopic } from '../../../protocol/presence.ts';
import { RaftmqError } from '../../common/error.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { MemberFeeds } from '../feeds/member-feeds.ts';
import { CHECK_MS } from '../feeds/node-feed.ts';
import { ChannelFeed, type FeedListener } from './channel-feed.ts';
import { Inbox } from './inbox.ts';
import type { ConnectionPresence } from './presence.ts';
import type { ActiveSubscription } from './subscription.ts';
import { DISCOVERY_MS, UNSUPPORTED } from './support.ts';
import { isHeard, UnheardNodes } from './unheard-nodes.ts';

type OnReceived = (channel: string, node: number | null, values: NumberedValues) => void;

/** Connects a client's subscriptions to every member. */
export class ChannelSubscriber
  extends MemberFeeds<ChannelFeed>
  implements FeedListener, ConnectionPresence
{
  readonly #onReceived: OnReceived;
  readonly #unheard: UnheardNodes;
  readonly #presenceTopics = new Set<string>();
  readonly #inboxes = new Map<string, Inbox>();
  /** The inboxes that are not ready, with the number of checks at which no node had channels. */
  readonly #unready = new Map<Inbox, number>();

  constructor(coordinator: Coordinator, onReceived: OnReceived) {
    super(coordinator, 'subscribe', 'a subscription to a channel');
    this.#onReceived = onReceived;
    this.#unheard = new UnheardNodes(coordinator);
  }

  add(channel: string, subscription: ActiveSubscription): void {
    const inbox = this.#inboxes.get(channel) ?? this.#open(channel);
    inbox.subscriptions.add(subscription);
    if (inbox.isReady) subscription.resolveReady();
    subscription.onEnded = () => {
      inbox.subscriptions.delete(subscription);
      if (inbox.subscriptions.size > 0) return;
      this.#inboxes.delete(channel);
      this.#unready.delete(inbox);
      for (const feed of this.feeds.values()) feed.unsubscribe(channel);
    };
  }

  register(id: string): () => void {
    const topic = presenceTopic(id);
    this.#presenceTopics.add(topic);
    for (const feed of this.feeds.values()) feed.addTopic(topic);
    return () => {
      this.#presenceTopics.delete(topic);
      for (const feed of this.feeds.values()) feed.removeTopic(topic);
    };
  }

  async hasDisconnected(id: string): Promise<boolean> {
    const answers = await Promise.all([...this.feeds.values()].map((it) => it.queryPresence(id)));
    return answers.includes(false) && !answers.includes(true);
  }

  isListening(channel: string, node: number | null): boolean {
    if (node === null || !this.#inboxes.get(channel)?.isReady) return false;
    for (const feed of this.feeds.values()) if (feed.nodeId === node) return !feed.isUnavailable;
    return false;
  }

  get needsPeers(): boolean {
    const feeds = [...this.feeds.values()];
    return !this.members.every((member) => isHeard(member, feeds));
  }

  channels(): Iterable<string> {
    return this.#inboxes.keys();
  }

  onEvent(feed: ChannelFeed, channel: string, event: ChannelEvent): void {
    const inbox = this.#inboxes.get(channel);
    this.#onReceived(channel, event.node, event);
    inbox?.onEvent(feed, event);
    if (inbox && !inbox.isReady) this.#checkReady(inbox);
  }

  onBundled(feed: ChannelFeed, channel: string): void {
    const inbox = this.#inboxes.get(channel);
    inbox?.onBundled(feed);
    if (inbox && !inbox.isReady) this.#checkReady(inbox);
  }

  onBundledMessages(feed: ChannelFeed, messages: BundledMessages): void {
    this.#onReceived(messages.channel, feed.nodeId, messages);
    this.#inboxes.get(messages.channel)?.deliver(messages, messages.values);
  }

  onGap(channel: string): void {
    this.#inboxes.get(channel)?.reportGap();
  }

  onUnavailable(feed: ChannelFeed, wasConfirmed: boolean): void {
    if (wasConfirmed) for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, false);
    this.checkReady();
  }

  checkReady(): void {
    for (const inbox of this.#unready.keys()) this.#checkReady(inbox);
  }

  protected get isIdle(): boolean {
    return this.#inboxes.size === 0;
  }

  protected createFeed(endpoint: string): ChannelFeed {
    const feed = new ChannelFeed(this.coordinator, endpoint, this);
    for (const topic of this.#presenceTopics) feed.addTopic(topic);
    return feed;
  }

  protected *listStreams(): Iterable<ActiveSubscription> {
    for (const { subscriptions } of this.#inboxes.values()) yield* subscriptions;
  }

  protected onUnreachable(reason: unknown): void {
    if (this.coordinator.nodes.lacksChannels) return;
    for (const { subscriptions } of this.#unready.keys())
      for (const subscription of subscriptions) subscription.rejectReady(reason);
  }

  protected override onRemoved(feed: ChannelFeed): void {
    for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, true);
  }

  protected override onDuplicate(feed: ChannelFeed): void {
    for (const inbox of this.#inboxes.values()) inbox.forget(feed);
  }

  protected override onChecked(): void {
    const { lacksChannels } = this.coordinator.nodes;
    for (const [inbox, previous] of this.#unready) {
      const checks = lacksChannels ? previous + 1 : 0;
      this.#unready.set(inbox, checks);
      if (checks * CHECK_MS <= DISCOVERY_MS) continue;
      for (const it of inbox.subscriptions) it.fail(new RaftmqError('subscribe', UNSUPPORTED));
    }
    if (this.#unheard.check(this.members, [...this.feeds.values()]))
      for (const inbox of this.#inboxes.values()) inbox.reportGap();
  }

  protected override stop(): void {
    super.stop();
    this.#unheard.check([], []);
  }

  #open(channel: string): Inbox {
    const inbox = new Inbox(this.coordinator.platform.clock);
    this.#inboxes.set(channel, inbox);
    this.#unready.set(inbox, 0);
    for (const feed of this.feeds.values()) feed.subscribe(channel);
    this.start();
    return inbox;
  }

  #checkReady(inbox: Inbox): void {
    inbox.checkReady(this.feeds.values());
    if (inbox.isReady) this.#unready.delete(inbox);
  }
}
