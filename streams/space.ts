import { defer, finalize, merge, NEVER, type Observable, Subject } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import { type SpaceContext, SpaceManager } from '../lib/server/space/manager.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';

/**
 * Watches the node's disk space. Returns the manager, which the request handler consults, and a
 * stream that runs it and fails if reclaiming space hits a disk error.
 */
export function manageSpace(
  context: ServiceContext,
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  applied$: Observable<readonly Applied[]>,
  snapshotter: SpaceContext['snapshotter'],
): { readonly spaceManager?: SpaceManager; readonly space$: Observable<never> } {
  const { space } = context;
  if (!space) return { space$: NEVER };
  const failure$ = new Subject<never>();
  const onError = (reason: unknown): void => failure$.error(reason);
  const spaceManager = new SpaceManager({ ...context, space, snapshotter, onError });
  const space$ = defer(() => {
    spaceManager.check();
    return merge(
      failure$,
      output$.pipe(effect((output) => spaceManager.onOutput(output))),
      applied$.pipe(effect(() => spaceManager.checkSoon())),
      peerMessage$.pipe(effect((message) => spaceManager.onPeerMessage(message))),
      link$.pipe(effect((link) => spaceManager.onLink(link))),
    );
  }).pipe(finalize(() => spaceManager.stop()));
  return { spaceManager, space$ };
}
