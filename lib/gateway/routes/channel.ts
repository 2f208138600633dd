import { authorize } from '../access/authorize.ts';
import { isEventSource } from '../responder.ts';
import { encodeBlocks } from '../streams/backlog.ts';
import { EventStream, interruptOnOutage } from '../streams/event-stream.ts';
import { GAP_EVENT } from '../streams/feed.ts';
import type { RouteRequest, Services } from './context.ts';

const KEEP_ALIVE = ': subscribed\n\n';
const ID = 'id: 0\n';

/** `GET /v1/channels/NAME`: one event for each message, and a `gap` where some may be missing. */
export async function serveChannel(
  { client, streams }: Services,
  { call, name, isTyped }: RouteRequest,
): Promise<void> {
  const channel = client.channel(name);
  authorize(call.token, [{ kind: 'name', action: 'subscribe', name }]);
  // A subscription would wait for an unreachable cluster without saying so.
  await client.status();
  // A channel needs no leader, so any node that answers is enough.
  interruptOnOutage(call, client, () => client.status());
  let events: EventStream | null = null;
  let endsWithGap = false;
  // The package `eventsource` ignores an ID without data, so the first event repeats it.
  let needsId = isEventSource(call.responder.request);
  const feed = streams.openChannel(channel, isTyped);
  feed.join(call, (blocks) => {
    if (events === null) return;
    const { isFull } = events;
    // The gap stays queued while the stream is full, so the caller reads it after the last loss.
    if (!isFull) events.write(needsId ? [...encodeBlocks(ID), ...blocks] : blocks);
    else if (!endsWithGap) events.write(encodeBlocks(GAP_EVENT));
    endsWithGap = isFull;
    needsId &&= isFull;
  });
  try {
    await call.waitFor(feed.ready);
    events = new EventStream(call.responder, streams.backlog, () => KEEP_ALIVE);
    // A channel cannot resume. Its ID only reveals a reconnection, before which messages may be missing.
    const isReconnection = Boolean(call.responder.request.headers['last-event-id']);
    events.write(encodeBlocks(KEEP_ALIVE + (isReconnection ? ID + GAP_EVENT : `:\n${ID}\n`)));
    await call.waitFor();
  } finally {
    feed.leave(call);
    await events?.finish();
  }
}
