import { finalize, merge, type Observable } from 'rxjs';
import type { PeerMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { ServiceWorld } from '../lib/server/context.ts';
import type { Decided } from '../lib/server/output-summary.ts';
import { Desk } from '../lib/server/requests/request-handler.ts';
import type { DeskWorld } from '../lib/server/requests/responder.ts';
import { Timer } from '../lib/server/timer.ts';
import type { Applied } from '../lib/storage/state-machine.ts';
import type { LinkEvent } from '../lib/transport/network.ts';
import { effect, station } from './operators/effect.ts';
import { fromShutdown } from './operators/from-shutdown.ts';
import { bytesIn, readAll } from './operators/from-socket.ts';

/** How exactly deadlines of requests are kept, in ms. */
const CLOCK_TICK_MS = 50;
/** How long a node that leaves waits for what is under way, in ms. */
const FAREWELL_MS = 2000;
/** How long it goes on refusing what clients had sent before they knew, in ms. */
const STRAGGLERS_MS = 250;

/**
 * Serves clients: requests in, inputs for the core out, replies sent as a side effect. Completes
 * when the node was asked to leave and nobody waits for an answer any more.
 */
export function serve(
  world: ServiceWorld,
  mail$: Observable<PeerMessage>,
  link$: Observable<LinkEvent>,
  decided$: Observable<Decided>,
  applied$: Observable<readonly Applied[]>,
  snapshotter: DeskWorld['snapshotter'],
): Observable<Input> {
  return station((out) => {
    const desk = new Desk(world, { submit: (input) => out.next(input), snapshotter });
    const { network, clock } = world;
    const message$ = readAll(network.fromClients, clock, undefined, (one) => bytesIn(one.frames));
    let leaveAt = Number.POSITIVE_INFINITY;
    let doneAt = Number.POSITIVE_INFINITY;
    let isQuiet = true;

    /** The clock ticks while somebody waits: a node that nobody asks sleeps as long as Raft lets it. */
    const wake = (): void => {
      const isLeaving = leaveAt < Number.POSITIVE_INFINITY;
      if (timer.isPending || (desk.isDone && !desk.isHeld && !isLeaving)) return;
      timer.start(CLOCK_TICK_MS);
    };
    const tick = (): void => {
      const now = clock.now();
      desk.onTime();
      if (now >= leaveAt + FAREWELL_MS) desk.giveUp();
      desk.flush();
      if (leaveAt <= now && desk.isDone) {
        doneAt = Math.min(doneAt, now);
        if (isQuiet || now >= doneAt + STRAGGLERS_MS) return out.complete();
      }
      isQuiet = true;
      wake();
    };
    const timer = new Timer(clock, tick);
    const on = <T>(source$: Observable<T>, act: (value: T) => void): Observable<never> =>
      source$.pipe(
        effect((value) => {
          act(value);
          desk.flush();
          wake();
        }),
      );

    return merge(
      on(decided$, (decided) => desk.onDecided(decided)),
      on(applied$, (batch) => desk.onApplied(batch)),
      on(message$, (message) => {
        isQuiet = false;
        desk.onMessage(message);
      }),
      on(mail$, (mail) => desk.onMail(mail)),
      on(link$, (link) => desk.onLink(link)),
      on(fromShutdown(world.shutdown), () => {
        desk.close();
        leaveAt = clock.now();
        isQuiet = true;
      }),
    ).pipe(finalize(() => timer.stop()));
  });
}
