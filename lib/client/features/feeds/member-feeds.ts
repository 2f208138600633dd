import { TIMEOUT_MS_DEFAULT } from '../../../protocol/client/request.ts';
import { validateEndpoint } from '../../../util/endpoint.ts';
import type { RaftmqError } from '../../common/error.ts';
import { isFatal } from '../../common/error-policy.ts';
import type { Member, MembersResult } from '../../common/operations.ts';
import { clientError } from '../../common/request.ts';
import { isAvailable } from '../../connections/node-choice.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { every, SOCKET_CLOSE_MS_MAX, waitAtMost } from '../../time/clock.ts';
import { DetectorClock } from '../../time/detector-clock.ts';
import type { Stall } from '../../time/stalls.ts';
import { CHECK_MS, type NodeFeed } from './node-feed.ts';
import { SharedEndpoints } from './shared-endpoints.ts';

/** A node that is down may have moved. The members are fetched at this many checks, and then that many apart. */
const MEMBER_POLL_CHECKS = 5;

/** The advice for a silent events port. It starts with the command that finds the cause. */
export const EVENTS_PORT_REMEDY =
  "raftmq health shows whether a node has stopped responding, or cannot use this client's key file. " +
  'Otherwise, open the events port of every node to this host, or list the addresses at which this ' +
  'host reaches them (--event-endpoints LIST, or the eventEndpoints option of connect)';

/**
 * Keeps one feed connected to every member. The feeds outlast the last subscription, so that the next one
 * need not find out again which nodes are down.
 */
export abstract class MemberFeeds<Feed extends NodeFeed> {
  protected readonly coordinator: Coordinator;
  /** By advertised endpoint, or by a key of `SharedEndpoints.slots`. */
  protected readonly feeds = new Map<string, Feed>();
  protected members: readonly Member[] = [];
  readonly #op: string;
  readonly #stall: Stall;
  readonly #shared: SharedEndpoints;
  #membersIndex = -1;
  #isFetching = false;
  #mustFetch = true;
  /** The numbers of consecutive checks at which some feeds, and all feeds, were unconfirmed. */
  #incompleteChecks = 0;
  #unreachableChecks = 0;
  #stopChecks: (() => void) | null = null;
  #released: Promise<unknown> = Promise.resolve();

  /** @param subject Names a subscription in a warning. */
  constructor(coordinator: Coordinator, op: string, subject: string) {
    this.coordinator = coordinator;
    this.#op = op;
    this.#shared = new SharedEndpoints(coordinator.settings.eventEndpoints);
    this.#stall = coordinator.stalls.track(op, subject);
  }

  protected abstract get isIdle(): boolean;
  protected abstract createFeed(endpoint: string): Feed;
  protected abstract listStreams(): Iterable<{ close(): void; fail(reason: unknown): void }>;
  /** Resolves `ready` for the subscriptions that no longer wait for any feed. */
  abstract checkReady(): void;
  /** Rejects each pending `ready`, because the cluster answers but none of its events ports does. */
  protected abstract onUnreachable(reason: RaftmqError): void;
  protected onChecked?(): void;
  protected onRemoved?(feed: Feed): void;
  /** Called for a feed that was closed because another one has its node. No event is lost by that. */
  protected onDuplicate?(feed: Feed): void;

  /** Call it for each new subscription. */
  protected start(): void {
    if (this.#stopChecks !== null) return;
    const { clock } = this.coordinator.platform;
    const checks = new DetectorClock(CHECK_MS, clock.now());
    this.#stopChecks = every(clock, CHECK_MS, () => this.#check(checks.tick(clock.now())));
    this.#refresh();
  }

  async close(): Promise<void> {
    this.stop();
    // Disconnecting first avoids cancelling each subscription separately.
    for (const [endpoint, feed] of this.feeds) this.#remove(endpoint, feed);
    for (const stream of this.listStreams()) stream.close();
    await waitAtMost(this.coordinator.platform.clock, SOCKET_CLOSE_MS_MAX, this.#released);
  }

  protected stop(): void {
    this.#stopChecks?.();
    this.#stopChecks = null;
    this.#incompleteChecks = 0;
    this.#unreachableChecks = 0;
    this.#stall.onProgress();
  }

  #check(elapsedMs: number): void {
    if (this.isIdle) return this.stop();
    const feeds = [...this.feeds.values()];
    for (const feed of feeds) feed.check(elapsedMs);
    this.checkReady();
    this.onChecked?.();
    this.#checkReachable(feeds);
    this.#shared.onCheck();
    this.#fillSlots();
    const checks = feeds.every((it) => it.isConfirmed) ? 0 : this.#incompleteChecks + 1;
    this.#incompleteChecks = checks;
    const isDue = checks > 0 && (checks < MEMBER_POLL_CHECKS || checks % MEMBER_POLL_CHECKS === 0);
    // The event that announces a change can be lost, or come before the answering node knows of it.
    const isOutdated = this.coordinator.nodes.connections.membersIndex > this.#membersIndex;
    if (this.#mustFetch || isOutdated || isDue || this.#unreachableChecks > 0) this.#refresh();
  }

  /** The client ports can be reachable while the events ports are not, as through a forwarded port. */
  #checkReachable(feeds: readonly Feed[]): void {
    const { nodes, settings } = this.coordinator;
    const isDeaf = feeds.length > 0 && !feeds.some((it) => it.isConfirmed);
    if (!isDeaf || !nodes.connected().some(isAvailable)) {
      this.#unreachableChecks = 0;
      return;
    }
    this.#unreachableChecks += 1;
    // The first check may come right after the node has started.
    if (this.#unreachableChecks === 1) return;
    const endpoints = [...new Set(feeds.map(({ endpoint }) => endpoint))].join(', ');
    const message = `no node sends events at ${endpoints}; ${EVENTS_PORT_REMEDY}`;
    const reason = clientError(this.#op, 'UNREACHABLE', message);
    this.#stall.onFailure(reason);
    if (this.#unreachableChecks * CHECK_MS >= (settings.timeoutMs ?? TIMEOUT_MS_DEFAULT))
      this.onUnreachable(reason);
  }

  #refresh(): void {
    this.#mustFetch = true;
    if (!this.#isFetching) this.#fetchMembers().catch(this.coordinator.platform.onError);
  }

  async #fetchMembers(): Promise<void> {
    this.#isFetching = true;
    try {
      while (this.#mustFetch && this.#stopChecks !== null) {
        this.#mustFetch = false;
        // The request also establishes the cluster ID, against which the nodes are checked.
        const reply = await this.coordinator.submit('members', {}, { isUpkeep: true });
        if (this.#unreachableChecks === 0) this.#stall.onProgress();
        if (this.#stopChecks !== null) this.#follow(reply as MembersResult);
      }
    } catch (reason) {
      this.#mustFetch = true;
      if (isFatal(reason)) for (const stream of this.listStreams()) stream.fail(reason);
      else this.#stall.onFailure(reason);
    } finally {
      this.#isFetching = false;
    }
  }

  #follow({ members, index }: MembersResult): void {
    const { settings, nodes } = this.coordinator;
    const endpoints = settings.eventEndpoints ?? members.map(({ events }) => events);
    this.members = members;
    this.#membersIndex = index;
    this.#shared.onMembers(members);
    this.#fillSlots();
    const { slots } = this.#shared;
    for (const [i, endpoint] of endpoints.entries()) {
      if (slots.has(endpoint) || validateEndpoint(endpoint) !== null) continue;
      const target = settings.eventEndpoints
        ? endpoint
        : nodes.connections.locateEvents(members[i] as Member);
      const feed = this.feeds.get(endpoint);
      if (feed?.isConfirmed || feed?.endpoint === target) continue;
      // The target changes when a seed turns out to be this member.
      if (feed !== undefined) this.#remove(endpoint, feed);
      this.#open(endpoint, target);
      if (feed !== undefined) this.onRemoved?.(feed);
    }
    for (const [endpoint, feed] of this.feeds) {
      // A removed node may publish until it exits.
      if (endpoints.includes(endpoint) || slots.has(endpoint) || feed.isConfirmed) continue;
      this.#remove(endpoint, feed);
      this.onRemoved?.(feed);
    }
    this.checkReady();
  }

  #open(key: string, endpoint: string): void {
    const feed = this.createFeed(endpoint);
    feed.onMembersChanged = () => (this.#stopChecks ? this.#refresh() : this.start());
    feed.claimNode = (id) => this.#claimNode(key, feed, id);
    this.feeds.set(key, feed);
  }

  #fillSlots(): void {
    if (!this.#shared.mayDial) return;
    for (const [key, endpoint] of this.#shared.slots)
      if (!this.feeds.has(key)) this.#open(key, endpoint);
  }

  /** Replaces a feed that has reached the same node as another, which would repeat its events. */
  #claimNode(key: string, feed: Feed, id: number | null): boolean {
    if (this.#shared.slots.size === 0) return true;
    if (![...this.feeds.values()].some(({ nodeId }) => nodeId === id)) {
      this.#shared.onNewNode(id);
      return true;
    }
    this.#shared.onDuplicate();
    this.#remove(key, feed);
    this.onDuplicate?.(feed);
    this.#fillSlots();
    this.checkReady();
    return false;
  }

  #remove(endpoint: string, feed: Feed): void {
    this.feeds.delete(endpoint);
    this.#released = Promise.all([this.#released, feed.close()]).then(() => {});
  }
}
