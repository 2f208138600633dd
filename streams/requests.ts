import { finalize, merge, type Observable } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceContext } from '../lib/server/context.ts';
import type { OutputSummary } from '../lib/server/output-summary.ts';
import type { Intake } from '../lib/server/requests/intake-queue.ts';
import { RequestHandler } from '../lib/server/requests/request-handler.ts';
import type { RequestContext } from '../lib/server/requests/responder.ts';
import { Timer } from '../lib/server/timer.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { ClientMessage, LinkEvent } from '../lib/transport/network.ts';
import { bufferBurst } from './operators/buffer-burst.ts';
import { effect, stage } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';
import { fromSocket, totalBytes } from './operators/from-socket.ts';
import { paceIntake } from './operators/pace-intake.ts';

/** The interval at which request deadlines are checked. */
const DEADLINE_CHECK_INTERVAL_MS = 50;
/** During a shutdown, the node waits this long for pending requests to finish. */
const DRAIN_TIMEOUT_MS = 2000;
/**
 * After draining, the node keeps rejecting late requests for up to this long, so they get a reply.
 */
const LINGER_MS = 250;
/** The client socket is read much faster than requests are admitted, so that it stays empty. */
const READ_BYTES_MAX = 64 << 20;

/**
 * Serves client requests. Emits inputs for the Raft core, and sends replies as a side effect.
 * Completes when a shutdown has been requested and no request is pending.
 */
export function serveRequests(
  context: ServiceContext & Pick<RequestContext, 'spaceManager'>,
  peerMessage$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  output$: Observable<OutputSummary>,
  applied$: Observable<readonly Applied[]>,
  snapshotter: RequestContext['snapshotter'],
): Observable<Input> {
  return stage((out) => {
    const handler = new RequestHandler(context, {
      submit: (input) => out.next(input),
      snapshotter,
      spaceManager: context.spaceManager,
    });
    const { clock } = context;
    const intake$ = readClients(context);
    let shutdownAt = Number.POSITIVE_INFINITY;
    let drainedAt = Number.POSITIVE_INFINITY;
    /** True if no client message has arrived since the last tick or the start of the shutdown. */
    let isQuiet = true;

    /** Ticks only while requests are waiting or during a shutdown, to save idle CPU time. */
    const scheduleTick = (): void => {
      const isShuttingDown = shutdownAt < Number.POSITIVE_INFINITY;
      if (timer.isPending || (handler.isIdle && !handler.hasBacklog && !isShuttingDown)) return;
      timer.start(DEADLINE_CHECK_INTERVAL_MS);
    };
    const tick = (): void => {
      const now = clock.now();
      handler.onTick();
      if (now >= shutdownAt + DRAIN_TIMEOUT_MS) handler.failAll();
      handler.flush();
      if (shutdownAt <= now && handler.isIdle) {
        drainedAt = Math.min(drainedAt, now);
        if (isQuiet || now >= drainedAt + LINGER_MS) return out.complete();
      }
      isQuiet = true;
      scheduleTick();
    };
    const timer = new Timer(clock, tick);
    const handle = <T>(source$: Observable<T>, action: (value: T) => void): Observable<never> =>
      source$.pipe(
        effect((value) => {
          action(value);
          handler.flush();
          scheduleTick();
        }),
      );

    return merge(
      handle(output$, (output) => handler.onOutput(output)),
      handle(applied$, (batch) => handler.onApplied(batch)),
      handle(intake$, ({ burst, rejected }) => {
        isQuiet = false;
        if (rejected.length > 0) handler.rejectClientMessages(rejected);
        if (burst.length > 0) handler.onClientMessages(burst);
      }),
      handle(peerMessage$, (message) => handler.onPeerMessage(message)),
      handle(link$, (link) => handler.onLink(link)),
      handle(fromShutdown(context.shutdown), () => {
        handler.close();
        shutdownAt = clock.now();
        isQuiet = true;
      }),
    ).pipe(
      finalize(() => {
        timer.stop();
        handler.stop();
      }),
    );
  });
}

function readClients({ network, clock }: ServiceContext): Observable<Intake> {
  const bytesOf = ({ frames }: ClientMessage): number => totalBytes(frames);
  return fromSocket(network.fromClients, clock, undefined, bytesOf, READ_BYTES_MAX).pipe(
    bufferBurst(clock),
    paceIntake(clock),
  );
}
