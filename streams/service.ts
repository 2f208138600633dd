import { merge, type Observable, share } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { applyCommitted } from './apply.ts';
import { scheduleExpiry } from './expiry.ts';
import { untilComplete } from './operators/effect.ts';
import { serveRequests } from './requests.ts';
import type { SnapshotStage } from './snapshots.ts';

/**
 * Applies what the loop releases, and serves clients: in the thread of the loop (`serviceHere`), or
 * in one of its own (threads/). Both streams may have several subscribers.
 */
export type ClientService = (
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  snapshots: ServiceSnapshots | null,
) => {
  readonly applied$: Observable<readonly Applied[]>;
  /** Inputs for the core. Completes when all has been said after the node was asked to leave. */
  readonly serviceInput$: Observable<Input>;
};

/** What a service needs of the node's snapshots. */
export type ServiceSnapshots = Pick<SnapshotStage, 'install' | 'take'>;

/** The service of a node that is one thread. */
export function createLocalService(context: ServiceContext): ClientService {
  return (peerMessage$, link$, output$, snapshots) => {
    const applied$ = applyCommitted(context, output$, snapshots?.install).pipe(share());
    const request$ = serveRequests(context, peerMessage$, link$, output$, applied$, snapshots).pipe(
      share(),
    );
    const expiry$ = scheduleExpiry(context, output$, applied$).pipe(untilComplete(request$));
    return { applied$, serviceInput$: merge(request$, expiry$).pipe(share()) };
  };
}
