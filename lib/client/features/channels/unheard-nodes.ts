import type { Member } from '../../common/operations.ts';
import { clientError } from '../../common/request.ts';
import { supportsChannels } from '../../compat/versions.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import type { Stall } from '../../time/stalls.ts';
import { EVENTS_PORT_REMEDY } from '../feeds/member-feeds.ts';
import type { ChannelFeed } from './channel-feed.ts';
import { canPublish } from './support.ts';

/**
 * Finds the members that are up, but whose events do not reach this client, as behind a firewall. A
 * member that is down publishes nothing, so it must not cause gaps for as long as it stays down.
 */
export class UnheardNodes {
  readonly #nodes: Coordinator['nodes'];
  readonly #stall: Stall;
  #previous: readonly Member[] = [];

  constructor({ nodes, stalls }: Coordinator) {
    this.#nodes = nodes;
    this.#stall = stalls.track('channel port', 'a subscription to a channel');
  }

  /** Returns whether a member was unheard at this check and the previous one, and warns if that lasts. */
  check(members: readonly Member[], feeds: readonly ChannelFeed[]): boolean {
    const serving = this.#nodes.connected().filter(canPublish);
    const isUp = (member: Member): boolean =>
      serving.some((node) => node.id === member.id) ||
      (supportsChannels(member) && feeds.some(({ peers }) => peers.includes(member.id)));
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

export function isHeard({ id }: Member, feeds: readonly ChannelFeed[]): boolean {
  return feeds.some(({ nodeId }) => nodeId === id);
}
