import { finalize, merge, mergeMap, Observable, take } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { Intake } from '../lib/server/admission/intake-queue.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import type { WallClocks } from '../lib/server/peers/peer-clocks.ts';
import type { RequestContext } from '../lib/server/requests/responder.ts';
import type { ApplyDemand } from '../lib/server/service/apply-demand.ts';
import { RequestHandler } from '../lib/server/service/request-handler.ts';
import { RequestService } from '../lib/server/service/request-service.ts';
import type { OutputSummary } from '../lib/server/turns/output-summary.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { ClientMessage, LinkEvent } from '../lib/transport/network.ts';
import { totalLength } from '../lib/transport/retained-bytes.ts';
import { bufferBurst } from './operators/buffer-burst.ts';
import { effect, keepRunningIf, stage } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';
import { fromSocket } from './operators/from-socket.ts';
import { paceIntake } from './operators/pace-intake.ts';

/** The client socket is read much faster than requests are admitted, so that it stays empty. */
const READ_BYTES_MAX = 64 << 20;

/** The streams from which the client service learns what the rest of the node has done. */
export type ServiceSources = {
  /** The peer messages that are not for the Raft core. */
  readonly peerMessage$: Observable<PeerMessage>;
  readonly link$: Observable<LinkEvent>;
  readonly output$: Observable<OutputSummary>;
  readonly applied$: Observable<readonly Applied[]>;
};

/**
 * Serves client requests. Emits inputs for the Raft core, and sends replies as a side effect.
 * Completes when a shutdown has been requested and no request is pending. It then rejects requests
 * until the socket closes, which a final snapshot or a stalled client can delay for seconds.
 */
export function serveRequests(
  context: ServiceContext,
  { peerMessage$, link$, output$, applied$ }: ServiceSources,
  managers: Pick<RequestContext, 'snapshotter' | 'spaceManager' | 'publish' | 'connectedPeers'> & {
    readonly clocks: WallClocks;
  },
  demand: ApplyDemand,
): Observable<Input> {
  return stage((out) => {
    const handler = new RequestHandler(context, {
      ...managers,
      submit: (input) => out.next(input),
      fail: (reason) => out.error(reason),
    });
    const service = new RequestService(handler, context.clock, () => out.complete());
    demand.hasWaitingRequests = () => handler.hasWaitingRequests;
    const handle = <T>(source$: Observable<T>, action: (value: T) => void): Observable<never> =>
      source$.pipe(
        effect((value) => {
          action(value);
          service.flush();
        }),
      );
    // Until the first turn, the node knows neither the cluster's version nor its ID, which requests are checked against.
    const intake$ = output$.pipe(
      take(1),
      mergeMap(() => readClients(context)),
    );
    return merge(
      handle(output$, (output) => handler.onOutput(output)),
      handle(applied$, (batch) => handler.onApplied(batch)),
      handle(intake$, (intake) => {
        if (!out.closed) demand.onClientMessages();
        // A failure to apply has stopped the node, whose database may be in any state.
        if (!out.closed || service.hasDrained) service.onIntake(intake);
      }).pipe(keepRunningIf(() => service.hasDrained)),
      handle(peerMessage$, (message) => handler.onPeerMessage(message)),
      handle(link$, (link) => handler.onLink(link)),
      handle(fromShutdown(context.shutdown), () => service.onShutdown()),
    ).pipe(finalize(() => service.stop()));
  });
}

function readClients({ network, clock }: ServiceContext): Observable<Intake> {
  const bytesOf = ({ frames }: ClientMessage): number => totalLength(frames);
  const socket$ = fromSocket(network.fromClients, clock, undefined, bytesOf, READ_BYTES_MAX);
  // The private link joins the socket's messages, and ends with them.
  return new Observable<ClientMessage>((out) => {
    network.readPrivateClients?.((message) => out.next(message));
    return socket$.subscribe(out);
  }).pipe(bufferBurst(clock), paceIntake(clock));
}
