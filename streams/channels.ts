import { finalize, merge, type Observable } from 'rxjs';
import { parseWatchBundleRequest } from '../lib/protocol/watch-bundles.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { ChannelSend } from '../lib/server/channels/messages.ts';
import { ChannelPublisher } from '../lib/server/channels/publisher.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { EventPublisher } from '../lib/server/events/publisher.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect, stage } from './operators/effect.ts';
import { fromSocket } from './operators/from-socket.ts';

/**
 * Publishes the messages that clients send to channels, and answers subscribers that ask for a
 * channel's position. Nothing here passes through the Raft core, so it needs no leader and no disk.
 */
export function publishChannels(
  { network, clock, identity }: RaftContext,
  events: Pick<EventPublisher, 'nextHeader' | 'onBundleRequest'>,
  { channelSend$, link$ }: { channelSend$: Observable<ChannelSend>; link$: Observable<LinkEvent> },
  getStatus: () => RaftStatus,
): Observable<never> {
  return stage<never>((out) => {
    const publisher = new ChannelPublisher({
      network,
      clock,
      nextHeader: () => events.nextHeader(),
      clusterId: () => getStatus().configuration.history ?? identity.clusterId ?? null,
      getStatus,
      isRestart: getStatus().term > 0,
      onError: (reason) => out.error(reason),
    });
    // The requests of watch bundles arrive in the same queue as those of channels.
    const onSyncRequest = (topic: string): void => {
      const request = parseWatchBundleRequest(topic);
      if (request) events.onBundleRequest(request);
      else publisher.sync(topic);
    };
    return merge(
      channelSend$.pipe(effect((send) => publisher.send(send))),
      link$.pipe(effect((link) => publisher.onLink(link))),
      fromSocket(network.syncRequests, clock).pipe(effect(onSyncRequest)),
    ).pipe(finalize(() => publisher.stop()));
  });
}
