import { merge, type Observable } from 'rxjs';
import { encodeMail } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { Envelope } from '../lib/raft/message.ts';
import type { Outcome } from '../lib/raft/output.ts';
import { committedVersion } from '../lib/raft/state/configurations.ts';
import type { View } from '../lib/raft/state/status.ts';
import type { NodeId } from '../lib/raft/types.ts';
import type { LoopWorld } from '../lib/server/context.ts';
import type { Feed } from '../lib/server/events/publisher.ts';
import { effect, station } from './operators/effect.ts';
import type { Durable } from './persist.ts';

/**
 * Sends the core's mail and beats: free mail as soon as it is decided, sworn mail once the disk has
 * what it rests on. The compiler keeps the second from leaving early: only `groupCommit` makes a
 * Durable. Mail that is not taken comes back as `Unreachable`, so that the core does not count on it.
 */
export function post(
  world: LoopWorld,
  feed: Feed,
  decided$: Observable<Outcome>,
  durable$: Observable<readonly Durable<Outcome>[]>,
): Observable<Input> {
  const { identity, network } = world;
  return station((out) => {
    const send = (mail: readonly Envelope[], view: View): void => {
      if (mail.length === 0) return;
      const version = committedVersion(view);
      const lost = new Set<NodeId>();
      for (const envelope of mail) {
        const isTaken = network.toPeer(envelope.to, encodeMail(envelope, identity, version));
        if (!isTaken) lost.add(envelope.to);
      }
      for (const peer of lost) out.next({ kind: 'Unreachable', peer });
    };
    return merge(
      decided$.pipe(
        effect(({ free, beat, view }) => {
          send(free, view);
          if (beat) feed.beat(beat);
        }),
      ),
      durable$.pipe(
        effect((outcomes) => {
          for (const { sworn, view } of outcomes) send(sworn, view);
        }),
      ),
    );
  });
}
