/**
 * Lets a client ask whether another process is still connected to a node. That process subscribes to a
 * topic of its own. The kernel closes its connections when it ends, but not while it is only blocked.
 */

export const PRESENCE_TOPIC_PREFIX = 'presence.';
/** No name of a channel has a control character. */
const QUERY_PREFIX = '\t';

export function presenceTopic(id: string): string {
  return `${PRESENCE_TOPIC_PREFIX}${id}\0`;
}

/** Returns what a sync request names in place of a channel, so that its answer has the field `present`. */
export function presenceQuery(id: string): string {
  return `${QUERY_PREFIX}${id}`;
}

export function parsePresenceQuery(channel: string): string | null {
  return channel.startsWith(QUERY_PREFIX) ? channel.slice(QUERY_PREFIX.length) : null;
}
