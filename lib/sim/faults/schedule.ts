import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import { isSpare, SPARES } from '../identity.ts';
import type { Chance } from '../prng.ts';
import type { Fault } from './kinds.ts';

/** Whom it strikes: whoever leads then, or `id` if nobody does or it was not meant for the leader. */
export type Whom = { readonly id: NodeId; readonly leader: boolean };

/** One thing that goes wrong at a moment of a run. Times in simulated ms. */
export type Action = { readonly at: number; readonly whom: Whom } & {
  [F in ScriptedFault]: { readonly fault: F } & ReturnType<(typeof SCRIPTED)[F]['details']>;
}[ScriptedFault];

type Drawing = {
  readonly chance: Chance;
  readonly size: number;
  readonly someone: () => NodeId;
  readonly around: (least: number, most: number) => number;
  /** How long a server that ends is down, and what a power failure leaves of its last writes. */
  readonly crash: { readonly downMs: number; readonly kept: number; readonly torn: number };
};

function drawn<Details>(weight: number, details: (drawing: Drawing) => Readonly<Details>) {
  return { weight, details };
}

/** How often each fault comes compared with the others, and its details. */
const SCRIPTED = {
  kill: drawn(4, ({ crash: { downMs } }) => ({ downMs })),
  boundary: drawn(4, ({ chance, crash: { downMs } }) => ({
    /** Ends before so many operations of the disk from now. */
    operations: chance.whole(0, 12),
    downMs,
    losesPower: chance.happens(0.5),
  })),
  power: drawn(3, ({ crash }) => crash),
  blackout: drawn(1, ({ crash }) => crash),
  leave: drawn(1, () => ({})),
  transfer: drawn(3, ({ chance, someone }) => ({ to: chance.happens(0.3) ? null : someone() })),
  pause: drawn(3, shortly),
  cut: drawn(7, drawPartition),
  /** Lasts long enough for the other nodes to elect a leader. */
  commitCut: drawn(6, ({ around }) => ({ ms: around(1.5, 3) })),
  oneWay: drawn(3, drawPartition),
  partial: drawn(3, ({ chance, size, around }) => {
    return { links: drawLinks(chance, size), ms: around(0.5, 6) };
  }),
  clog: drawn(1, shortly),
  clientCut: drawn(1, ({ chance, around }) => {
    return { ms: around(0.5, 3), repliesOnly: chance.happens(0.5) };
  }),
  reset: drawn(2, ({ someone }) => ({ peer: someone() })),
  stranger: drawn(2, ({ chance, someone }) => ({ peer: someone(), kind: chance.whole(0, 999) })),
  jump: drawn(1, ({ around }) => ({ ms: around(0.1, 4) })),
  stall: drawn(2, shortly),
  ioError: drawn(1, drawFailure),
  lie: drawn(1, drawFailure),
  full: drawn(1, shortly),
  rot: drawn(1, ({ chance }) => ({ place: chance.between(0, 1), bit: chance.whole(0, 7) })),
  wipe: drawn(2, ({ chance, crash: { downMs } }) => ({ place: chance.between(0, 1), downMs })),
  /** The program that comes back speaks up to this version of the cluster: now and then an older one. */
  upgrade: drawn(2, ({ chance, crash: { downMs } }) => {
    return { version: chance.happens(0.8) ? NEWEST_VERSION : OLDEST_VERSION, downMs };
  }),
  reconfigure: drawn(6, ({ chance, size }) => ({ changes: drawVoteChanges(chance, size) })),
  join: drawn(3, () => ({})),
  remove: drawn(4, () => ({})),
};

type ScriptedFault = keyof typeof SCRIPTED;

function shortly({ around }: Drawing) {
  return { ms: around(0.1, 3) };
}

function drawFailure({ chance, crash: { downMs } }: Drawing) {
  return { operations: chance.whole(0, 8), downMs };
}

/** A partition isolates one server, or splits the cluster somewhere. */
function drawPartition({ chance, size, around }: Drawing) {
  return {
    side: chance.happens(0.4) ? [] : chance.some(idsUpTo(size), size / 2),
    ms: around(0.1, 4),
  };
}

/** About every third link is gone, so that hardly anybody sees what the others see. */
function drawLinks(chance: Chance, size: number): readonly (readonly [NodeId, NodeId])[] {
  return idsUpTo(size)
    .flatMap((b) => idsUpTo(b - 1).map((a) => [a, b] as const))
    .filter(() => chance.happens(0.35));
}

/** Only of servers whose disks may rot: among those that vote, a majority must be able to come back whatever happens. */
function drawVoteChanges(chance: Chance, size: number) {
  const ids = new Set([1, 2].map(() => chance.whole(1, fewOf(size))));
  return [...ids].map((id) => ({ op: chance.happens(0.6) ? 'demote' : 'promote', id }));
}

function idsUpTo(last: NodeId): readonly NodeId[] {
  return Array.from({ length: last }, (_, i) => i + 1);
}

/** So many servers, the first of all, may be lost for good, and the others still decide. */
export function fewOf(size: number): number {
  return Math.ceil(size / 2) - 1;
}

type ScriptOptions = {
  readonly size: number;
  readonly troubleMs: number;
  readonly electionMsMax: number;
  readonly actions: number;
  readonly without: readonly Fault[];
};

/** How often what strikes a server is meant for one that may be added. */
const SPARE_PART = 0.15;

/** Draws the whole misfortune of a run in advance, so that parts of it can be left out. */
export function drawScript(chance: Chance, options: ScriptOptions): readonly Action[] {
  const { size, actions, without } = options;
  const left: readonly Fault[] = fewOf(size) > 0 ? without : [...without, 'reconfigure'];
  const often = (Object.keys(SCRIPTED) as ScriptedFault[]).flatMap((fault) =>
    Array<ScriptedFault>(left.includes(fault) ? 0 : SCRIPTED[fault].weight).fill(fault),
  );
  const all = Array.from({ length: often.length > 0 ? actions : 0 }, () =>
    drawAction(chance, chance.pick(often), options),
  ).sort((a, b) => a.at - b.at);
  // whoever never comes is struck by nothing
  const coming = all.filter(({ fault }) => fault === 'join').map(({ whom }) => whom.id);
  return all.filter(({ whom: { id } }) => !isSpare(id) || coming.includes(id));
}

function drawAction(
  chance: Chance,
  fault: ScriptedFault,
  { size, troubleMs, electionMsMax }: ScriptOptions,
): Action {
  const someone = (): NodeId => chance.whole(1, size);
  const around = (least: number, most: number): number =>
    chance.between(least, most) * electionMsMax;
  const at = chance.between(0, troubleMs);
  const isOfSpares = fault === 'join' || fault === 'remove' || chance.happens(SPARE_PART);
  const whom = isOfSpares
    ? { id: chance.pick(SPARES), leader: false }
    : { id: someone(), leader: fault !== 'upgrade' && chance.happens(0.5) };
  const crash = {
    downMs: around(0, 2),
    kept: chance.pick([0, 0.5, 0.9]),
    torn: chance.pick([0, 0.3]),
  };
  const details = SCRIPTED[fault].details({ chance, size, someone, around, crash });
  return { at, whom, fault, ...details } as Action;
}

/** What the script does to a server: the class of fault (faults.ts), and with what. */
export function tellStrike({ at: _, whom: __, fault, ...rest }: Action): string {
  const details = Object.entries(rest).map(([name, value]) => {
    const text = typeof value === 'number' ? Math.round(value * 100) / 100 : JSON.stringify(value);
    return ` ${name}=${text}`;
  });
  return `is struck: ${fault}${details.join('')}`;
}
