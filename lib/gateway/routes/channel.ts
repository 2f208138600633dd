import { authorize } from '../access/authorize.ts';
import { closeOnInterrupt, EventStream, interruptOnOutage } from '../event-stream.ts';
import { formatValue } from '../json.ts';
import type { RouteRequest, Services } from './context.ts';

const GAP = 'event: gap\ndata: null\n\n';

/** `GET /v1/channels/NAME`: one event for each message, and a `gap` where some may be missing. */
export async function serveChannel(
  { client }: Services,
  { call, name, isTyped }: RouteRequest,
): Promise<void> {
  const channel = client.channel(name);
  authorize(call.token, [{ kind: 'name', action: 'subscribe', name }]);
  // A subscription would wait for an unreachable cluster without saying so.
  await client.status();
  // A channel needs no leader, so any node that answers is enough.
  interruptOnOutage(call, client, () => client.status());
  let events: EventStream | null = null;
  for (;;) {
    const subscription = channel.subscribe({ onGap: () => events?.mark(GAP) });
    closeOnInterrupt(call, subscription);
    await subscription.ready.catch((error: unknown) => {
      subscription.close(); // It would keep trying after a timeout.
      throw call.interruption ?? error;
    });
    // The previous subscription ended because the caller was too slow.
    events?.mark(GAP);
    const stream: EventStream = events ?? new EventStream(call, () => ': subscribed\n\n');
    events = stream;
    await stream.forward(subscription, (value) =>
      stream.tryWrite(`data: ${formatValue(value, isTyped)}\n\n`),
    );
  }
}
