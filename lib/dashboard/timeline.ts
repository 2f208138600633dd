import type { LogEvent, TracedMessage } from '../protocol/dashboard-events.ts';
import { sentence } from '../util/log-messages.ts';
import { begun, count, duration } from './format.ts';
import type { Model } from './model.ts';

export type Leadership = {
  readonly node: number;
  readonly term: number;
  readonly from: number;
  until: number | null;
  end: string | null;
  /** For how long there was no leader before it, in ms; null if there was none before. */
  readonly gapMs: number | null;
};

export type Absence = { readonly node: number; readonly from: number; until: number | null };

export type Item = {
  readonly id: string;
  readonly at: number;
  readonly kind: 'leader' | 'trouble' | 'members' | 'node' | 'snapshot';
  readonly text: string;
  readonly term?: number;
};

export type Past = ReturnType<typeof pastOf>;

type Line = {
  readonly node: number;
  readonly at: number;
  readonly level: LogEvent[2];
  readonly event: string;
  readonly fields: LogEvent[4];
};

/** What several nodes tell within so many ms is one thing. */
const TOGETHER_MS = 5000;

export function pastOf(model: Model) {
  const lines = [...model.nodes.values()]
    .flatMap(({ id, happenings }) => {
      return [...happenings.values()].map(([, at, level, event, fields]): Line => {
        return { node: id, at, level, event, fields };
      });
    })
    .sort((a, b) => a.at - b.at);
  const leaderships = leadershipsIn(lines, model);
  const ids = new Set(model.everybody.map(({ id }) => id));
  // who was removed is gone for good, and that is as it should be
  const absences = absencesIn(lines).filter(({ node }) => ids.has(node));
  const items = [
    ...leaderships.flatMap(tellLeadership),
    ...absences.flatMap(tellAbsence),
    ...itemsOf(lines),
  ];
  return { leaderships, absences, items: items.sort((a, b) => b.at - a.at) };
}

function leadershipsIn(lines: readonly Line[], model: Model): readonly Leadership[] {
  const all: Leadership[] = [];
  for (const { node, term, from } of electionsIn(lines)) {
    const former = all.at(-1);
    const heardAt = former ? lastBeat(model, node, former, from) : null;
    if (former) {
      former.until = Math.max(former.from, heardAt ?? from);
      former.end = whyEnded(former, from, lines, model);
    }
    all.push({ node, term, from, until: null, end: null, gapMs: heardAt && from - heardAt });
  }
  const last = all.at(-1);
  const lost = last && lines.find((line) => isLoss(line, last));
  if (last && lost) {
    last.until = lost.at;
    last.end = whyEnded(last, lost.at + TOGETHER_MS, lines, model);
  }
  return all;
}

/** Who was elected when: as the leader itself has it, or the first to follow it where that one is gone. */
function electionsIn(lines: readonly Line[]) {
  const elections = new Map<number, Pick<Leadership, 'node' | 'term' | 'from'>>();
  const isOwn = ({ event, fields }: Line): boolean =>
    event === 'role' && fields['role'] === 'leader';
  for (const line of [...lines.filter(isOwn), ...lines.filter(({ event }) => event === 'leader')]) {
    const term = Number(line.fields['term']);
    const node = isOwn(line) ? line.node : Number(line.fields['leader']);
    if (!elections.has(term)) elections.set(term, { node, term, from: line.at });
  }
  return [...elections.values()].sort((a, b) => a.term - b.term);
}

/** When the next leader had heard from the former one last, by its own clock. */
function lastBeat(model: Model, by: number, former: Leadership, before: number): number | null {
  const letters = [...(model.nodes.get(by)?.letters.values() ?? [])];
  const isBeat = ([at, way, peer, kind, term]: TracedMessage): boolean => {
    const isFormer = kind === 'Heartbeat' && term === former.term && at <= before;
    return isFormer && (way === 'from' ? peer === former.node : by === former.node);
  };
  return letters.findLast(isBeat)?.[0] ?? null;
}

function isLoss({ node, at, event, fields }: Line, { node: leader, term, from }: Leadership) {
  if (at <= from) return false;
  if (event === 'leader.left') return node === leader && fields['term'] === term;
  return event === 'leader.lost' && fields['former'] === leader && Number(fields['term']) >= term;
}

function whyEnded(
  { node, from, until }: Leadership,
  next: number,
  lines: readonly Line[],
  model: Model,
): string {
  const begin = Math.max(from, (until ?? from) - TOGETHER_MS);
  const isNear = (at: number): boolean => at > begin && at <= next;
  const near = lines.filter(({ at }) => isNear(at));
  const letters = [...(model.nodes.get(node)?.letters.values() ?? [])];
  const sentTimeoutNow = letters.some(([at, way, , kind]) => {
    return kind === 'TimeoutNow' && way === 'to' && isNear(at);
  });
  if (near.some((line) => line.event === 'stopping' && line.node === node)) {
    return 'it was stopped, and handed over';
  }
  if (sentTimeoutNow) return 'it handed over';
  const left = near.find((line) => line.event === 'leader.left' && line.node === node);
  const own = LEFT[String(left?.fields['why'])];
  if (own) return own;
  const lost = near.filter(({ event, fields }) => {
    return event === 'leader.lost' && fields['former'] === node;
  });
  const reasons = lost.map(({ fields }) => fields['why']);
  // whoever saw most of it
  const told = ['gone', 'silent', 'paused'].find((why) => reasons.includes(why));
  return LOST[told ?? ''] ?? 'others had not heard it in time';
}

/** What a leader says itself, and what others say of it (`why` in their logs). */
const LEFT: Readonly<Record<string, string>> = {
  disk: 'its disk had stalled',
  gone: 'it was cut off from the majority',
  paused: 'its process had stood still',
};
const LOST: Readonly<Record<string, string>> = {
  gone: 'its process or its machine ended, and all connections to it broke',
  silent: 'it was connected but silent: busy or stopped, or its disk was',
  paused: 'another node had stood still itself, and so not heard it',
};

function tellLeadership({ node, term, from, until, end, gapMs }: Leadership): readonly Item[] {
  const gap = gapMs === null ? '' : `, after ${duration(gapMs)} without a leader`;
  const text = `Node ${node} leads term ${term}${gap}`;
  const began: Item = { id: `leads ${term}`, at: from, kind: 'leader', text, term };
  if (until === null) return [began];
  const told = `Node ${node} leads no longer, after ${duration(until - from)}: ${end}`;
  return [began, { id: `left ${term}`, at: until, kind: 'trouble', text: told }];
}

/** From when a node is out of reach for another one until it is back for one, or starts again. */
function absencesIn(lines: readonly Line[]): readonly Absence[] {
  const all: Absence[] = [];
  const open = new Map<unknown, Absence>();
  for (const { node, at, event, fields } of lines) {
    const { peer } = fields;
    if (event === 'peer.down' && !open.has(peer)) {
      const absence: Absence = { node: Number(peer), from: at, until: null };
      open.set(peer, absence);
      all.push(absence);
    }
    const back = event === 'peer.up' ? peer : event === 'node.start' ? node : null;
    const absence = open.get(back);
    if (!absence) continue;
    absence.until = at;
    open.delete(back);
  }
  return all;
}

function tellAbsence({ node, from, until }: Absence): readonly Item[] {
  const id = `${node} ${from}`;
  const text = `Node ${node} cannot be reached`;
  const gone: Item = { id: `gone ${id}`, at: from, kind: 'trouble', text };
  if (until === null) return [gone];
  const told = `Node ${node} can be reached again, after ${duration(until - from)}`;
  return [gone, { id: `back ${id}`, at: until, kind: 'node', text: told }];
}

/** What is told of leaders and links already, or with another line. */
const UNTOLD = ['role', 'leader', 'leader.lost', 'leader.left', 'peer.up', 'peer.down', 'stopped'];

/** Of which kind an event is that is no trouble, and the field that several nodes have in common that tell the same. */
const TOLD: Readonly<Record<string, readonly [kind: Item['kind'], of?: string]>> = {
  'node.start': ['node'],
  stopping: ['node'],
  members: ['members', 'index'],
  'cluster.version': ['members', 'to'],
  'snapshot.taken': ['snapshot'],
  'snapshot.sent': ['snapshot'],
};

/** Each thing once, in the words of the log. */
function itemsOf(lines: readonly Line[]): readonly Item[] {
  const items = new Map<string, Item>();
  for (const { node, at, level, event, fields } of lines) {
    const [kind, of] = TOLD[event] ?? [level === 'info' ? null : 'trouble'];
    if (!kind || UNTOLD.includes(event)) continue;
    const id = of ? `${event} ${fields[of]}` : `${event} ${node} ${at}`;
    // nodes keep to themselves where that is
    const { text } = sentence(event, { data: 'its directory', ...fields });
    const told = of ? begun(text) : `Node ${node}${kind === 'trouble' ? ':' : ''} ${text}`;
    if (!items.has(id)) items.set(id, { id, at, kind, text: told });
  }
  return [...items.values()];
}

export function partOf(some: number, all: number): string {
  return some === all ? `all ${count(all, 'node')}` : `${some} of ${count(all, 'node')}`;
}
