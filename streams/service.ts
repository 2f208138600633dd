import { merge, type Observable, share } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceWorld } from '../lib/server/context.ts';
import type { Decided } from '../lib/server/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { applyReleased } from './apply.ts';
import { logTime } from './expiry.ts';
import { untilComplete } from './operators/effect.ts';
import { serve } from './requests.ts';
import type { Snapshots } from './snapshots.ts';

/**
 * Applies what the loop releases, and serves clients: in the thread of the loop (`serviceHere`), or
 * in one of its own (threads/). Both streams may have several subscribers.
 */
export type Service = (
  mail$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  decided$: Observable<Decided>,
  snapshots: ServiceSnapshots | null,
) => {
  readonly applied$: Observable<readonly Applied[]>;
  /** Inputs for the core. Completes when all has been said after the node was asked to leave. */
  readonly served$: Observable<Input>;
};

/** What a service needs of the node's snapshots. */
export type ServiceSnapshots = Pick<Snapshots, 'install' | 'take'>;

/** The service of a node that is one thread. */
export function serviceHere(world: ServiceWorld): Service {
  return (mail$, link$, decided$, snapshots) => {
    const applied$ = applyReleased(world, decided$, snapshots?.install).pipe(share());
    const answered$ = serve(world, mail$, link$, decided$, applied$, snapshots).pipe(share());
    const elapsed$ = logTime(world, decided$, applied$).pipe(untilComplete(answered$));
    return { applied$, served$: merge(answered$, elapsed$).pipe(share()) };
  };
}
