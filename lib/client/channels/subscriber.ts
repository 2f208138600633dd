import type { ChannelEvent } from '../../protocol/channels.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { every, SOCKET_CLOSE_MS_MAX, waitAtMost } from '../clock.ts';
import { RaftmqError } from '../error.ts';
import { isFatal } from '../error-policy.ts';
import type { Member, MembersResult } from '../operations.ts';
import type { Stall } from '../stalls.ts';
import { type ChannelContext, DISCOVERY_MS, UNSUPPORTED } from './context.ts';
import { Inbox } from './inbox.ts';
import { type FeedListener, NodeFeed } from './node-feed.ts';
import type { ActiveSubscription } from './subscription.ts';
import { isHeard, UnheardNodes } from './unheard-nodes.ts';

const CHECK_MS = 1000;

type OnReceived = (channel: string, event: ChannelEvent) => void;

/** Keeps a client's subscriptions connected to every member, with one socket for each. */
export class ChannelSubscriber implements FeedListener {
  readonly #context: ChannelContext;
  readonly #onReceived: OnReceived;
  readonly #stall: Stall;
  readonly #unheard: UnheardNodes;
  readonly #inboxes = new Map<string, Inbox>();
  /** The inboxes that are not ready, with the number of checks at which no node had channels. */
  readonly #unready = new Map<Inbox, number>();
  /** By event endpoint. */
  readonly #feeds = new Map<string, NodeFeed>();
  #members: readonly Member[] = [];
  #membersIndex = -1;
  #isFetching = false;
  #mustFetch = true;
  #stopChecks: (() => void) | null = null;
  #released: Promise<unknown> = Promise.resolve();

  constructor(context: ChannelContext, onReceived: OnReceived) {
    this.#onReceived = onReceived;
    this.#context = context;
    this.#stall = context.stalls.track('channel', 'a subscription to a channel');
    this.#unheard = new UnheardNodes(context);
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
      for (const feed of this.#feeds.values()) feed.unsubscribe(channel);
    };
  }

  async close(): Promise<void> {
    this.#disconnect();
    for (const { subscriptions } of this.#inboxes.values())
      for (const it of subscriptions) it.close();
    await waitAtMost(this.#context.platform.clock, SOCKET_CLOSE_MS_MAX, this.#released);
  }

  isListening(channel: string, node: number | null): boolean {
    if (node === null || !this.#inboxes.get(channel)?.isReady) return false;
    for (const feed of this.#feeds.values()) if (feed.nodeId === node) return !feed.isUnavailable;
    return false;
  }

  channels(): Iterable<string> {
    return this.#inboxes.keys();
  }

  onEvent(feed: NodeFeed, channel: string, event: ChannelEvent): void {
    const inbox = this.#inboxes.get(channel);
    this.#onReceived(channel, event);
    inbox?.onEvent(feed, event);
    if (inbox && !inbox.isReady) this.#checkReady(inbox);
  }

  onUnavailable(feed: NodeFeed, wasConfirmed: boolean): void {
    if (wasConfirmed) for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, false);
    for (const inbox of this.#unready.keys()) this.#checkReady(inbox);
  }

  onMembersChanged(): void {
    this.#mustFetch = true;
    this.#fetchMembers().catch(this.#context.platform.onError);
  }

  #open(channel: string): Inbox {
    const inbox = new Inbox(this.#context.platform.clock);
    this.#inboxes.set(channel, inbox);
    this.#unready.set(inbox, 0);
    for (const feed of this.#feeds.values()) feed.subscribe(channel);
    if (this.#stopChecks === null) {
      this.#stopChecks = every(this.#context.platform.clock, CHECK_MS, () => this.#check());
      this.onMembersChanged();
    }
    return inbox;
  }

  #checkReady(inbox: Inbox): void {
    inbox.checkReady(this.#feeds.values());
    if (inbox.isReady) this.#unready.delete(inbox);
  }

  /** The sockets outlast the last subscription until here, in case another one follows. */
  #check(): void {
    if (this.#inboxes.size === 0) return this.#disconnect();
    const feeds = [...this.#feeds.values()];
    const isAnyUnheard = !this.#members.every((member) => isHeard(member, feeds));
    for (const feed of feeds) feed.check(isAnyUnheard);
    for (const inbox of this.#unready.keys()) this.#checkUnready(inbox);
    if (this.#unheard.check(this.#members, feeds))
      for (const inbox of this.#inboxes.values()) inbox.reportGap();
    // The event that announces a change can be lost, or come before the answering node knows of it.
    const isOutdated = this.#context.nodes.membersIndex > this.#membersIndex;
    if (this.#mustFetch || isOutdated || feeds.some(({ nodeId }) => nodeId === null))
      this.onMembersChanged();
  }

  #checkUnready(inbox: Inbox): void {
    const unsupported = this.#context.nodes.lacksChannels ? (this.#unready.get(inbox) ?? 0) + 1 : 0;
    this.#unready.set(inbox, unsupported);
    if (unsupported * CHECK_MS > DISCOVERY_MS)
      return this.#fail([inbox], new RaftmqError('subscribe', UNSUPPORTED));
    this.#checkReady(inbox);
  }

  async #fetchMembers(): Promise<void> {
    if (this.#isFetching) return;
    this.#isFetching = true;
    try {
      while (this.#mustFetch && this.#stopChecks !== null) {
        this.#mustFetch = false;
        // The request also establishes the cluster ID, against which the nodes are checked.
        const reply = await this.#context.submit('members', {}, { isUpkeep: true });
        this.#stall.onProgress();
        if (this.#stopChecks !== null) this.#follow(reply as MembersResult);
      }
    } catch (reason) {
      this.#mustFetch = true;
      if (isFatal(reason)) this.#fail(this.#inboxes.values(), reason);
      else this.#stall.onFailure(reason);
    } finally {
      this.#isFetching = false;
    }
  }

  #follow({ members, index }: MembersResult): void {
    const endpoints = this.#context.settings.eventEndpoints ?? members.map(({ events }) => events);
    this.#members = members;
    this.#membersIndex = index;
    for (const endpoint of endpoints) {
      if (this.#feeds.has(endpoint) || validateEndpoint(endpoint) !== null) continue;
      this.#feeds.set(endpoint, new NodeFeed(this.#context, endpoint, this));
    }
    for (const [endpoint, feed] of this.#feeds) {
      // A removed node may publish until it exits.
      if (endpoints.includes(endpoint) || feed.nodeId !== null) continue;
      this.#remove(endpoint, feed);
      for (const inbox of this.#inboxes.values()) inbox.onFeedLost(feed, true);
    }
    for (const inbox of this.#unready.keys()) this.#checkReady(inbox);
  }

  #fail(inboxes: Iterable<Inbox>, reason: unknown): void {
    for (const { subscriptions } of inboxes) for (const it of subscriptions) it.fail(reason);
  }

  #remove(endpoint: string, feed: NodeFeed): void {
    this.#feeds.delete(endpoint);
    this.#released = Promise.all([this.#released, feed.close()]).then(() => {});
  }

  #disconnect(): void {
    this.#stopChecks?.();
    this.#stopChecks = null;
    this.#stall.onProgress();
    this.#unheard.check([], []);
    for (const [endpoint, feed] of this.#feeds) this.#remove(endpoint, feed);
  }
}
