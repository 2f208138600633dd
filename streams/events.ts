import { merge, type Observable } from 'rxjs';
import type { Output } from '../lib/raft/output.ts';
import type { EventPublisher } from '../lib/server/events/publisher.ts';
import type { ShutdownSource } from '../lib/server/shutdown-signal.ts';
import type { SnapshotEvent } from '../lib/server/snapshots/events.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';

/** Connects the event publisher to the streams that it reports on. */
export function publishEvents(
  publisher: EventPublisher,
  output$: Observable<Output>,
  applied$: Observable<readonly Applied[]>,
  link$: Observable<LinkEvent>,
  snapshotEvent$: Observable<SnapshotEvent>,
  shutdown: ShutdownSource,
): Observable<never> {
  return merge(
    output$.pipe(effect((output) => publisher.onOutput(output))),
    applied$.pipe(effect((batch) => publisher.onApplied(batch))),
    link$.pipe(effect((link) => publisher.onLink(link))),
    snapshotEvent$.pipe(effect((event) => publisher.onSnapshot(event))),
    fromShutdown(shutdown).pipe(effect(() => publisher.onShutdown())),
  );
}
