import { merge, type Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { Feed } from '../lib/server/events/publisher.ts';
import type { SnapshotNews } from '../lib/server/snapshots/events.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';

/** Connects the event publisher to the streams that it reports on. */
export function publishEvents(
  feed: Feed,
  decided$: Observable<Output>,
  applied$: Observable<readonly Applied[]>,
  link$: Observable<LinkEvent>,
  news$: Observable<SnapshotNews>,
  shutdown$: Observable<void>,
): Observable<never> {
  return merge(
    decided$.pipe(effect((outcome) => feed.onDecided(outcome))),
    applied$.pipe(effect((batch) => feed.onApplied(batch))),
    link$.pipe(effect((link) => feed.onLink(link))),
    news$.pipe(effect((news) => feed.onSnapshot(news))),
    shutdown$.pipe(effect(() => feed.onLeaving())),
  );
}
