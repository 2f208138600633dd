import type { BundledMessages } from '../../../protocol/bundles.ts';
import type { ChannelEvent, NumberedValues } from '../../../protocol/channels.ts';
import { presenceTopic } from '../../../protocol/presence.ts';
import { RaftmqError } from '../../common/error.ts';
import type { Member } from '../../common/operations.ts';
import { clientError } from '../../common/request.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import type { Stall } from '../../time/stalls.ts';
import { EVENTS_PORT_REMEDY, MemberFeeds } from '../feeds/member-feeds.ts';
import { CHECK_MS } from '../feeds/node-feed.ts';
import { type FeedListener, NodeChannelFeed } from './channel-feed.ts';
import { Inbox } from './inbox.ts';
import type { ConnectionPresence } from './presence.ts';
import type { ActiveSubscription } from './subscription.ts';
import { canPublish, DISCOVERY_MS, UNSUPPORTED } from './support.ts';

type OnReceived = (channel: string, node: number | null, values: NumberedValues) => void;

/** Connects a client's subscriptions to every member. */
export class ChannelSubscriber
  extends MemberFeeds<NodeChannelFeed>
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

  onEvent(feed: NodeChannelFeed, channel: string, event: ChannelEvent): void {
    const inbox = this.#inboxes.get(channel);
    this.#onReceived(channel, event.node, event);
    inbox?.onEvent(feed, event);
    if (inbox && !inbox.isReady) this.#checkReady(inbox);
  }

  onBundled(feed: NodeChannelFeed, channel: string): void {
    const inbox = this.#inboxes.get(channel);
    inbox?.onBundled(feed);
    if (inbox && !inbox.isReady) this.#checkReady(inbox);
  }

  onBundledMessages(feed: NodeChannelFeed, messages: BundledMessages): void {
    this.#onReceived(messages.channel, feed.nodeId, messages);
    this.#inboxes.get(messages.channel)?.deliver(messages, messages.values);
  }

  onGap(channel: string): void {
    this.#inboxes.get(channel)?.reportGap();
  }

  onUnavailable(feed: NodeChannelFeed, wasConfirmed: boolean): void {
    if (wasConfirmed) for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, false);
    this.checkReady();
  }

  checkReady(): void {
    for (const inbox of this.#unready.keys()) this.#checkReady(inbox);
  }

  protected get isIdle(): boolean {
    return this.#inboxes.size === 0;
  }

  protected createFeed(endpoint: string): NodeChannelFeed {
    const feed = new NodeChannelFeed(this.coordinator, endpoint, this);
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

  protected override onRemoved(feed: NodeChannelFeed): void {
    for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, true);
  }

  protected override onDuplicate(feed: NodeChannelFeed): void {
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

/**
 * Finds the members that are up, but whose events do not reach this client, as behind a firewall. A
 * member that is down publishes nothing, so it must not cause gaps for as long as it stays down.
 */
class UnheardNodes {
  readonly #nodes: Coordinator['nodes'];
  readonly #stall: Stall;
  #previous: readonly Member[] = [];

  constructor({ nodes, stalls }: Coordinator) {
    this.#nodes = nodes;
    this.#stall = stalls.track('channel port', 'a subscription to a channel');
  }

  /** Returns whether a member was unheard at this check and the previous one, and warns if that lasts. */
  check(members: readonly Member[], feeds: readonly NodeChannelFeed[]): boolean {
    const serving = this.#nodes.connected().filter(canPublish);
    const isUp = (member: Member): boolean =>
      serving.some((node) => node.id === member.id) ||
      feeds.some(({ peers }) => peers.includes(member.id));
    const unheard = members.filter((member) => !isHeard(member, feeds) && isUp(member));
    const lasting = unheard.filter(({ id }) => this.#previous.some((it) => it.id === id));
    this.#previous = unheard;
    if (lasting.length === 0) {
      this.#stall.onProgress();
      return false;
    }
    const ports = lasting.map(({ id, events }) => `node ${id} (${events})`).join(', ');
    const message = `the messages that are sent through ${ports} do not arrive; ${EVENTS_PORT_REMEDY}`;
    this.#stall.onFailure(clientError('subscribe', 'UNREACHABLE', message));
    return true;
  }
}

function isHeard({ id }: Member, feeds: readonly NodeChannelFeed[]): boolean {
  return feeds.some(({ nodeId }) => nodeId === id);
}
