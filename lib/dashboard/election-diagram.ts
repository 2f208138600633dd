import type { TracedMessage, TracedMessageKind } from '../protocol/dashboard-events.ts';
import type { Model } from './model.ts';
import type { Leadership } from './timeline.ts';

/** A message on its way: null for when nobody knows that it left, or when it never came. */
export type Flight = {
  readonly from: number;
  readonly to: number;
  readonly kind: TracedMessageKind;
  readonly term: number;
  readonly detail: number;
  readonly sentAt: number | null;
  readonly at: number | null;
};

export type Scene = ReturnType<typeof sceneOf>;

/** What is drawn before the last beat of the former leader, and after the election, in ms. */
const BEFORE_MS = 160;
const AFTER_MS = 200;
const LONGEST_MS = 5000;

/** A change of leader, message by message. Times are those of the clock of the node that leads then. */
export function sceneOf(model: Model, leadership: Leadership, former: Leadership | null) {
  const { node, term, from: elected, gapMs } = leadership;
  const asked = [...(model.nodes.get(node)?.letters.values() ?? [])].find(([, way, , kind, of]) => {
    return way === 'to' && of === term && kind !== 'Heartbeat';
  });
  const began = gapMs === null ? (asked?.[0] ?? elected) : elected - gapMs;
  const from = Math.max(began, elected - LONGEST_MS) - (gapMs === null ? BEFORE_MS / 4 : BEFORE_MS);
  const to = elected + AFTER_MS;
  const ids = model.everybody.map(({ id }) => id);
  const notes = new Map(ids.map((id) => [id, [...(model.nodes.get(id)?.letters.values() ?? [])]]));
  const shifts = shiftsTo(leadership.node, ids, notes, from - LONGEST_MS, to + LONGEST_MS);
  for (const [id, shift] of shifts) {
    const own = notes.get(id) ?? [];
    notes.set(
      id,
      own.map(([at, ...rest]): TracedMessage => [at + shift, ...rest]),
    );
  }
  const flights = flightsIn(ids, notes).filter(({ sentAt, at }) => {
    const moment = sentAt ?? at ?? 0;
    return moment >= from && moment <= to;
  });
  return { from, to, leadership, former, flights };
}

type Notes = ReadonlyMap<number, readonly TracedMessage[]>;

/** Every message once: the n-th that one has sent of a kind is the n-th that the other has got of it. */
function flightsIn(ids: readonly number[], notes: Notes): readonly Flight[] {
  return ids.flatMap((from) =>
    ids.filter((to) => to !== from).flatMap((to) => flightsBetween(from, to, notes)),
  );
}

function flightsBetween(from: number, to: number, notes: Notes): readonly Flight[] {
  const left = (notes.get(from) ?? []).filter(([, way, peer]) => {
    return way === 'to' && (peer === to || peer === 0);
  });
  const came = (notes.get(to) ?? []).filter(([, way, peer]) => way === 'from' && peer === from);
  const waiting = new Map<string, number[]>();
  for (const letter of came) {
    const name = nameOf(letter);
    waiting.set(name, [...(waiting.get(name) ?? []), letter[0]]);
  }
  const sent = left.flatMap((letter): Flight[] => {
    const [sentAt, , , kind, term, detail] = letter;
    const at = waiting.get(nameOf(letter))?.shift() ?? null;
    // a beat that its receiver has not kept was not lost for that
    const isKept = kind !== 'Heartbeat' || at !== null || came.some((one) => isLater(one, letter));
    return isKept ? [{ from, to, kind, term, detail, sentAt, at }] : [];
  });
  // who sent the others has ended since, and what it knew with it
  const others = came.filter((letter) => waiting.get(nameOf(letter))?.includes(letter[0]));
  return [
    ...sent,
    ...others.map(([at, , , kind, term, detail]): Flight => {
      return { from, to, kind, term, detail, sentAt: null, at };
    }),
  ];
}

function isLater(
  [, , , kind, term, round]: TracedMessage,
  [, , , , ofTerm, ofRound]: TracedMessage,
): boolean {
  return kind === 'Heartbeat' && term === ofTerm && round > ofRound;
}

function nameOf([, , , kind, term, detail]: TracedMessage): string {
  return `${kind} ${term} ${detail}`;
}

/** Mail goes both ways, and none comes before it left: halfway between the two is as good as it gets. */
function shiftsTo(
  reference: number,
  ids: readonly number[],
  notes: Notes,
  from: number,
  to: number,
): ReadonlyMap<number, number> {
  const quickest = (sender: number, receiver: number): number => {
    const known = flightsBetween(sender, receiver, notes).flatMap(({ sentAt, at }) => {
      return sentAt !== null && at !== null && sentAt > from && at < to ? [at - sentAt] : [];
    });
    return Math.min(...known);
  };
  return new Map(
    ids.map((id) => {
      const [there, back] = [quickest(reference, id), quickest(id, reference)];
      const shift = (back - there) / 2;
      return [id, id !== reference && Number.isFinite(shift) ? shift : 0];
    }),
  );
}
