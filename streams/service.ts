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
import { manageSpace } from './space.ts';

/**
 * The half of a node that applies committed entries and serves clients. It runs either in the Raft
 * thread (`createLocalService`) or in a worker thread (worker/). Both returned streams are shared.
 */
export type ClientService = (
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  snapshots: ServiceSnapshots | null,
) => {
  readonly applied$: Observable<readonly Applied[]>;
  /** Inputs for the Raft core. Completes when a graceful shutdown has drained all requests. */
  readonly serviceInput$: Observable<Input>;
};

/** The snapshot operations that the client service needs. */
export type ServiceSnapshots = Omit<SnapshotStage, 'run'>;

/** Creates a client service that runs in the calling thread. */
export function createLocalService(context: ServiceContext): ClientService {
  return (peerMessage$, link$, output$, snapshots) => {
    const applied$ = applyCommitted(context, output$, snapshots?.install).pipe(share());
    const sources = [peerMessage$, link$, output$, applied$, snapshots] as const;
    const { spaceManager, space$ } = manageSpace(context, ...sources);
    const request$ = serveRequests({ ...context, spaceManager }, ...sources).pipe(share());
    const expiry$ = scheduleExpiry(context, output$, applied$).pipe(untilComplete(request$));
    const serviceInput$ = merge(request$, expiry$, space$.pipe(untilComplete(request$)));
    return { applied$, serviceInput$: serviceInput$.pipe(share()) };
  };
}
