import { finalize, merge, type Observable } from 'rxjs';
import type { Input } from '../../lib/core/turn/input.ts';
import type { Outcome } from '../../lib/core/turn/outcome.ts';
import type { Link } from '../../lib/net/network.ts';
import type { Mail } from '../../lib/wire/peer.ts';
import { effect, station } from '../effect.ts';
import { Timer } from '../timer.ts';
import type { LoopWorld } from '../world.ts';
import { Handshake } from './handshake.ts';
import type { Peers } from './peers.ts';

/** The handshake is sent whenever a link comes up, and repeated at this interval. */
const HANDSHAKE_INTERVAL_MS = 2000;

/**
 * Runs the peer handshake. Emits the inputs with which the leader updates member records, and
 * fails with an `IdentityError` if this node must exit.
 */
export function introduceNodes(
  world: LoopWorld,
  peers: Peers,
  mail$: Observable<Mail>,
  link$: Observable<Link>,
  decided$: Observable<Outcome>,
): Observable<Input> {
  return station((out) => {
    const handshake = new Handshake(world, peers, (input) => out.next(input));
    const tick = (): void => {
      handshake.onInterval();
      timer.start(HANDSHAKE_INTERVAL_MS);
    };
    const timer = new Timer(world.clock, tick);
    tick();
    return merge(
      decided$.pipe(effect((output) => handshake.onOutput(output))),
      mail$.pipe(effect((message) => handshake.onMessage(message))),
      link$.pipe(effect((link) => handshake.onLink(link))),
    ).pipe(finalize(() => timer.stop()));
  });
}
