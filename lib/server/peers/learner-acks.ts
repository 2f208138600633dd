import { hasFeature } from '../../raft/membership/cluster-version.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import type { Envelope } from '../../raft/message.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/**
 * Keeps a learner from being promoted until it can serve. A leader promotes a learner by its
 * acknowledgements, so each is delayed until the learner has applied the committed entries that it
 * covers, and still has disk space. Raft allows any message to be delayed.
 *
 * Flow control and log compaction must not wait for that, so a copy that is marked `notReady` leaves
 * at once. A cluster of an older version does not understand the mark, and gets no copy.
 */
export class LearnerAcks {
  readonly #context: Pick<RaftContext, 'stateMachine' | 'space'>;
  /** Oldest first. Each waits until `index` is applied. */
  readonly #delayed: { readonly index: Index; readonly envelope: Envelope }[] = [];

  constructor(context: Pick<RaftContext, 'stateMachine' | 'space'>) {
    this.#context = context;
  }

  get hasDelayed(): boolean {
    return this.#delayed.length > 0;
  }

  /** Returns the messages that can be sent now, and keeps the others. */
  filter(envelopes: readonly Envelope[], status: RaftStatus): readonly Envelope[] {
    if (isVoter(status.configuration, status.id)) return envelopes;
    const hasMark = hasFeature(committedVersion(status), 'learnerReadiness');
    return envelopes.flatMap((envelope) => {
      const { message } = envelope;
      if (message.kind !== 'AppendEntriesReply' || message.result !== 'matched') return envelope;
      const index = Math.min(message.index, status.commit);
      if (!this.hasDelayed && index <= this.#readyIndex) return envelope;
      // The leader repeats its probe for as long as it gets no reply. With the mark, flow control
      // does not limit the delayed messages, and the oldest and the newest are enough.
      const isRepeated = this.#delayed.at(-1)?.index === index;
      if (isRepeated || (hasMark && this.#delayed.length > 1)) this.#delayed.pop();
      this.#delayed.push({ index, envelope });
      return hasMark ? { ...envelope, message: { ...message, notReady: true } } : [];
    });
  }

  get #readyIndex(): Index {
    const { stateMachine, space } = this.#context;
    return Math.min(stateMachine.applied, space?.gauges.get('roomAtIndex') ?? Infinity);
  }

  /** Returns the delayed messages that are due. */
  release({ configuration, id }: RaftStatus): readonly Envelope[] {
    const readyIndex = this.#readyIndex;
    const waiting = isVoter(configuration, id)
      ? -1
      : this.#delayed.findIndex(({ index }) => index > readyIndex);
    const due = this.#delayed.splice(0, waiting === -1 ? this.#delayed.length : waiting);
    return due.map(({ envelope }) => envelope);
  }
}
