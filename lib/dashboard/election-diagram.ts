import type { TracedMessage, TracedMessageKind } from '../protocol/dashboard-events.ts';
import type { DashboardModel } from './model.ts';
import type { Leadership } from './timeline.ts';

/**
 * One message in the diagram. `sentAt` is null if the sender has no record of it, and `receivedAt`
 * is null if the receiver has none.
 */
export type MessageArrow = {
  readonly from: number;
  readonly to: number;
  readonly kind: TracedMessageKind;
  readonly term: number;
  /** 1 if a vote was granted and 0 otherwise, or the round of a heartbeat. */
  readonly detail: number;
  readonly sentAt: number | null;
  readonly receivedAt: number | null;
};

export type ElectionDiagram = ReturnType<typeof buildElectionDiagram>;

/** The margins shown before the previous leader's last heartbeat and after the election, in ms. */
const MARGIN_BEFORE_MS = 160;
const MARGIN_AFTER_MS = 200;
/** The longest period without a leader that the diagram shows. */
const MAX_GAP_MS = 5000;

/** Builds the sequence diagram of an election. All times are on the new leader's clock. */
export function buildElectionDiagram(
  model: DashboardModel,
  leadership: Leadership,
  previous: Leadership | null,
) {
  const { node, term, from: electedAt, gapMs } = leadership;
  const firstRequest = model.listMessages(node).find(([, direction, , kind, messageTerm]) => {
    return direction === 'to' && messageTerm === term && kind !== 'Heartbeat';
  });
  const startedAt = gapMs === null ? (firstRequest?.[0] ?? electedAt) : electedAt - gapMs;
  const from =
    Math.max(startedAt, electedAt - MAX_GAP_MS) -
    (gapMs === null ? MARGIN_BEFORE_MS / 4 : MARGIN_BEFORE_MS);
  const to = electedAt + MARGIN_AFTER_MS;
  const ids = model.memberNodes.map(({ id }) => id);
  const messages = new Map(ids.map((id) => [id, model.listMessages(id)]));
  const offsets = estimateClockOffsets(node, ids, messages, from - MAX_GAP_MS, to + MAX_GAP_MS);
  for (const [id, offset] of offsets) {
    const shift = ([at, ...rest]: TracedMessage): TracedMessage => [at + offset, ...rest];
    messages.set(id, model.listMessages(id).map(shift));
  }
  const matched = ids.flatMap((sender) =>
    ids.filter((id) => id !== sender).flatMap((id) => matchMessages(sender, id, messages)),
  );
  const arrows = matched.filter(({ sentAt, receivedAt }) => {
    const moment = sentAt ?? receivedAt ?? 0;
    return moment >= from && moment <= to;
  });
  return { from, to, leadership, previous, arrows };
}

type MessagesByNode = ReadonlyMap<number, readonly TracedMessage[]>;

/**
 * Pairs sent and received records: the n-th message of a kind that one node sent is the n-th of
 * that kind that the other node received.
 */
function matchMessages(
  from: number,
  to: number,
  messages: MessagesByNode,
): readonly MessageArrow[] {
  // Peer 0 marks a broadcast.
  const outgoing = (messages.get(from) ?? []).filter(([, direction, peer]) => {
    return direction === 'to' && (peer === to || peer === 0);
  });
  const incoming = (messages.get(to) ?? []).filter(
    ([, direction, peer]) => direction === 'from' && peer === from,
  );
  const unmatched = new Map<string, number[]>();
  for (const message of incoming) {
    const key = matchKey(message);
    unmatched.set(key, [...(unmatched.get(key) ?? []), message[0]]);
  }
  const sent = outgoing.flatMap((message): MessageArrow[] => {
    const [sentAt, , , kind, term, detail] = message;
    const receivedAt = unmatched.get(matchKey(message))?.shift() ?? null;
    // Nodes retain only a few heartbeats, so an unmatched one counts as lost only if a later one
    // arrived.
    const isShown =
      kind !== 'Heartbeat' ||
      receivedAt !== null ||
      incoming.some((other) => isLaterHeartbeat(other, message));
    return isShown ? [{ from, to, kind, term, detail, sentAt, receivedAt }] : [];
  });
  // These messages have no send record, because their sender has exited and lost its records.
  const receivedOnly = incoming.filter((message) =>
    unmatched.get(matchKey(message))?.includes(message[0]),
  );
  return [
    ...sent,
    ...receivedOnly.map(([receivedAt, , , kind, term, detail]): MessageArrow => {
      return { from, to, kind, term, detail, sentAt: null, receivedAt };
    }),
  ];
}

/** Whether the first message is a heartbeat from a later round of the same term as the second. */
function isLaterHeartbeat(
  [, , , kind, term, round]: TracedMessage,
  [, , , , otherTerm, otherRound]: TracedMessage,
): boolean {
  return kind === 'Heartbeat' && term === otherTerm && round > otherRound;
}

function matchKey([, , , kind, term, detail]: TracedMessage): string {
  return `${kind} ${term} ${detail}`;
}

/**
 * Estimates each node's clock offset from the reference node. Like NTP, this assumes that the
 * fastest message takes equally long in both directions.
 */
function estimateClockOffsets(
  reference: number,
  ids: readonly number[],
  messages: MessagesByNode,
  from: number,
  to: number,
): ReadonlyMap<number, number> {
  const minDelay = (sender: number, receiver: number): number => {
    const delays = matchMessages(sender, receiver, messages).flatMap(({ sentAt, receivedAt }) => {
      return sentAt !== null && receivedAt !== null && sentAt > from && receivedAt < to
        ? [receivedAt - sentAt]
        : [];
    });
    return Math.min(...delays);
  };
  return new Map(
    ids.map((id) => {
      const [outbound, inbound] = [minDelay(reference, id), minDelay(id, reference)];
      const offset = (inbound - outbound) / 2;
      return [id, id !== reference && Number.isFinite(offset) ? offset : 0];
    }),
  );
}
