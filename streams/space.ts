import { defer, finalize, merge, NEVER, type Observable, Subject } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import { type SpaceContext, SpaceManager } from '../lib/server/space/manager.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect } from './operators/effect.ts';

/**
 * Watches the node's disk space. Returns the manager, which the request handler consults, and a
 * stream that runs it. That emits inputs for the Raft core, and fails if reclaiming space hits a
 * disk error.
 */
export function manageSpace(
  context: ServiceContext,
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  applied$: Observable<readonly Applied[]>,
  snapshotter: SpaceContext['snapshotter'],
): { readonly spaceManager?: SpaceManager; readonly space$: Observable<Input> } {
  const { space } = context;
  if (!space) return { space$: NEVER };
  const input$ = new Subject<Input>();
  const submit = (input: Input): void => input$.next(input);
  const onError = (reason: unknown): void => input$.error(reason);
  const spaceManager = new SpaceManager({ ...context, space, snapshotter, submit, onError });
  const space$ = defer(() => {
    spaceManager.check();
    return merge(
      input$,
      output$.pipe(effect((output) => spaceManager.onOutput(output))),
      applied$.pipe(effect(() => spaceManager.checkSoon())),
      peerMessage$.pipe(effect((message) => spaceManager.onPeerMessage(message))),
      link$.pipe(effect((link) => spaceManager.onLink(link))),
    );
  }).pipe(finalize(() => spaceManager.stop()));
  return { spaceManager, space$ };
}
