import { merge, type Observable } from 'rxjs';
import { encodeRaftMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { Envelope } from '../lib/raft/message.ts';
import type { Output } from '../lib/raft/output.ts';
import { committedVersion } from '../lib/raft/state/configurations.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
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
  decided$: Observable<Output>,
  durable$: Observable<readonly Durable<Output>[]>,
): Observable<Input> {
  const { identity, network } = world;
  return station((out) => {
    const send = (mail: readonly Envelope[], view: RaftStatus): void => {
      if (mail.length === 0) return;
      const version = committedVersion(view);
      const lost = new Set<NodeId>();
      for (const envelope of mail) {
        const isTaken = network.toPeer(envelope.to, encodeRaftMessage(envelope, identity, version));
        if (!isTaken) lost.add(envelope.to);
      }
      for (const peer of lost) out.next({ kind: 'Unreachable', peer });
    };
    return merge(
      decided$.pipe(
        effect(({ messages, heartbeat, status }) => {
          send(messages, status);
          if (heartbeat) feed.beat(heartbeat);
        }),
      ),
      durable$.pipe(
        effect((outcomes) => {
          for (const { messagesAfterSync, status } of outcomes) send(messagesAfterSync, status);
        }),
      ),
    );
  });
}
