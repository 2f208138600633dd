import { finalize, merge, type Observable } from 'rxjs';
import type { Input } from '../lib/raft/input.ts';
import { Timer } from '../lib/server/common/timer.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { AddressBook } from '../lib/server/peers/address-book.ts';
import { Handshake } from '../lib/server/peers/handshake.ts';
import type { Changes } from './changes.ts';
import type { Inbound } from './inbound.ts';
import { effect, stage } from './operators/effect.ts';

/** The handshake is sent whenever a link comes up, and repeated at this interval. */
const HANDSHAKE_INTERVAL_MS = 2000;

/**
 * Runs the peer handshake. Emits the inputs with which the leader updates member records, and
 * fails with an `IdentityError` if this node must exit.
 */
export function runHandshake(
  context: RaftContext,
  addressBook: AddressBook,
  sources: Changes & Pick<Inbound, 'raftMessage$' | 'peerMessage$' | 'anyLink$'>,
): Observable<Input> {
  return stage((out) => {
    const handshake = new Handshake(context, addressBook, (input) => out.next(input));
    const tick = (): void => {
      handshake.onInterval();
      timer.start(HANDSHAKE_INTERVAL_MS);
    };
    const timer = new Timer(context.clock, tick);
    tick();
    return merge(
      sources.membership$.pipe(effect(({ status }) => handshake.onMembershipChange(status))),
      sources.change$.pipe(effect(({ status }) => handshake.onStatusChange(status))),
      sources.notice$.pipe(effect((output) => handshake.onNotices(output))),
      sources.raftMessage$.pipe(effect(({ from }) => handshake.onRaftMessage(from))),
      sources.peerMessage$.pipe(effect((message) => handshake.onMessage(message))),
      sources.anyLink$.pipe(effect((link) => handshake.onLink(link))),
    ).pipe(finalize(() => timer.stop()));
  });
}
