import { merge, type Observable } from 'rxjs';
import { encodeRaftMessage } from '../lib/protocol/peer/envelope.ts';
import type { Input } from '../lib/raft/input.ts';
import type { Envelope } from '../lib/raft/message.ts';
import type { Output } from '../lib/raft/output.ts';
import { committedVersion } from '../lib/raft/state/configurations.ts';
import type { RaftStatus } from '../lib/raft/state/status.ts';
import type { NodeId } from '../lib/raft/types.ts';
import type { RaftContext } from '../lib/server/context.ts';
import type { EventPublisher } from '../lib/server/events/publisher.ts';
import { effect, stage } from './operators/effect.ts';
import type { Durable } from './persist.ts';

/**
 * Sends the core's messages. `messages` and heartbeats leave immediately, and `messagesAfterSync`
 * leave once their output is durable. If a message cannot be queued, this stage emits `Unreachable`
 * so that the core does not assume that it was delivered.
 */
export function sendMessages(
  context: RaftContext,
  publisher: EventPublisher,
  output$: Observable<Output>,
  durable$: Observable<readonly Durable<Output>[]>,
): Observable<Input> {
  const { identity, network, reporter } = context;
  return stage((out) => {
    const send = (envelopes: readonly Envelope[], status: RaftStatus): void => {
      if (envelopes.length === 0) return;
      const version = committedVersion(status);
      let unreachable: Set<NodeId> | undefined;
      for (const envelope of envelopes) {
        const { to, message } = envelope;
        const isQueued = network.toPeer(to, encodeRaftMessage(envelope, identity, version));
        if (!isQueued) unreachable = (unreachable ?? new Set()).add(to);
        reporter?.recentEvents.onMessageSent(to, message);
      }
      if (unreachable) for (const peer of unreachable) out.next({ kind: 'Unreachable', peer });
    };
    return merge(
      output$.pipe(
        effect(({ messages, heartbeat, status }) => {
          send(messages, status);
          if (heartbeat) publisher.publishHeartbeat(heartbeat, status);
        }),
      ),
      durable$.pipe(
        effect((outputs) => {
          for (const { messagesAfterSync, status } of outputs) send(messagesAfterSync, status);
        }),
      ),
    );
  });
}
