import { isVoter } from '../../raft/membership/quorum.ts';
import type { Envelope } from '../../raft/message.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/**
 * Delays a learner's acknowledgements until it has applied the committed entries that they cover,
 * and still has disk space. A leader promotes a learner by its acknowledgements, so it promotes only
 * a node that can serve. That needs no new message, and holds for leaders of every release.
 *
 * Raft allows any message to be delayed. No commit waits for a learner, and the leader's flow
 * control limits the number of delayed messages.
 */
export class LearnerAcks {
  readonly #context: Pick<RaftContext, 'stateMachine' | 'space'>;
  /** Oldest first. Each waits until `index` is applied. */
  readonly #delayed: { readonly index: Index; envelope: Envelope }[] = [];

  constructor(context: Pick<RaftContext, 'stateMachine' | 'space'>) {
    this.#context = context;
  }

  get hasDelayed(): boolean {
    return this.#delayed.length > 0;
  }

  /** Returns the messages that can be sent now, and keeps the others. */
  filter(envelopes: readonly Envelope[], status: RaftStatus): readonly Envelope[] {
    if (isVoter(status.configuration, status.id)) return envelopes;
    return envelopes.filter((envelope) => {
      const { message } = envelope;
      if (message.kind !== 'AppendEntriesReply' || message.result !== 'matched') return true;
      const index = Math.min(message.index, status.commit);
      const last = this.#delayed.at(-1);
      // The leader repeats its probe for as long as it gets no reply.
      if (last?.index === index) last.envelope = envelope;
      else this.#delayed.push({ index, envelope });
      return false;
    });
  }

  /** Returns the delayed messages that are due. */
  release({ configuration, id }: RaftStatus): readonly Envelope[] {
    const { stateMachine, space } = this.#context;
    const stored = Math.min(stateMachine.applied, space?.gauges.get('roomAtIndex') ?? Infinity);
    const waiting = isVoter(configuration, id)
      ? -1
      : this.#delayed.findIndex(({ index }) => index > stored);
    const due = this.#delayed.splice(0, waiting === -1 ? this.#delayed.length : waiting);
    return due.map(({ envelope }) => envelope);
  }
}
