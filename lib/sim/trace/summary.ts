import { explainChanges } from '../../diagnostics/explain.ts';
import { formatOutput } from '../../diagnostics/format.ts';
import { type StateSummary, summarizeState } from '../../diagnostics/invariants.ts';
import type { Turn } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { Violation } from '../violation.ts';
import { tellStand } from './recording.ts';
import { Transcript, type Watcher } from './tracer.ts';

/** Lines that are kept, of details and of all else: a story looks back so far. */
const KEPT_MAX = 4000;
/** Part of a story that details of what went wrong may take, and the last moments in full. */
const NAMED_PART = 0.4;
const LAST_PART = 0.25;
const LAST_MAX = 40;
const WIDTH = 150;
/** Fewer answers than this are no news by themselves. */
const NEWS = 10;

/** How much a line matters: `detail` only where it is about what went wrong. */
type Weight = 'event' | 'step' | 'detail';

type Line = {
  readonly at: Millis;
  readonly order: number;
  readonly weight: Weight;
  readonly text: string;
};

/**
 * Keeps of a run what matters to a person who wants to know how it came to its end: faults, roles
 * and terms with their reasons, votes, replaced entries. Routine is counted. It is told afterwards,
 * when it is known which entries and requests went wrong.
 */
export class Story implements Watcher {
  readonly #lines: Line[] = [];
  readonly #details: Line[] = [];
  #order = 0;
  readonly #pasts = new Map<NodeId, StateSummary>();
  /** What went on since the last line: how far leaders have committed, and answers to clients. */
  readonly #commits = new Map<NodeId, Index>();
  #answers = 0;
  readonly #last: string[] = [];
  /** Has to watch as well. */
  readonly transcript = new Transcript((line) => keep(this.#last, line, LAST_MAX));

  began(at: Millis, id: NodeId, state: RaftState): void {
    const { hard, log } = state;
    const { term, vote } = hard;
    const { index } = log.last;
    this.#pasts.set(id, summarizeState(state));
    const voted = vote === null ? 'no vote' : `a vote for n${vote}`;
    const holds = index === 0 ? 'an empty log' : `a log that ends at ${index}/${log.last.term}`;
    this.#tell(at, 'event', `n${id} begins in term ${term} with ${voted} and ${holds}`);
  }

  ended(at: Millis, id: NodeId): void {
    this.#pasts.delete(id);
    this.#tell(at, 'event', `n${id} is down`);
  }

  noted(at: Millis, id: NodeId, line: string): void {
    this.#tell(at, 'event', `n${id} ${line}`);
  }

  turn(at: Millis, id: NodeId, turn: Turn, outcome: Output): void {
    const before = this.#pasts.get(id);
    this.#pasts.set(id, summarizeState(outcome.state));
    if (!before) return;
    const { status, state, protocolErrors } = outcome;
    const { role, term, commit } = status;
    const hasOffice = role === 'leader';
    const isNew = role !== before.role || term !== before.hard.term;
    const isEvent = hasOffice !== (before.role === 'leader') || state.log.epoch > before.epoch;
    const who = isNew ? tellStand({ at, id, role, term }) : `n${id}`;
    const news = explainChanges(before, turn, outcome);
    for (const why of news) this.#tell(at, isEvent ? 'event' : 'step', `${who}: ${why}`);
    for (const alarm of protocolErrors) this.#tell(at, 'event', `n${id} is alarmed: ${alarm}`);
    for (const line of formatOutput(outcome)) {
      // beats repeat what is said of entries elsewhere
      if (!line.includes('Heartbeat')) this.#tell(at, 'detail', `n${id} ${line}`);
    }
    if (hasOffice && commit > before.commit) this.#commits.set(id, commit);
  }

  asked(at: Millis, client: number, server: NodeId, text: () => string): void {
    const said = text();
    this.#tell(at, 'detail', `client ${client} ${said}, at n${server}`);
    if (said.startsWith('has answer')) this.#answers += 1;
  }

  /**
   * The story, oldest first; then the last moments in full detail.
   *
   * @param linesMax how many lines there is room for.
   * @param violation what the run ended with: details of what it names are told as well.
   */
  tell(linesMax: number, violation: Violation | null = null): readonly string[] {
    const lastMax = Math.min(LAST_MAX, Math.floor(linesMax * LAST_PART));
    const last = lastMax === 0 ? [] : this.#last.slice(-lastMax);
    const room = Math.max(1, linesMax - last.length - 2);
    const named = numbersIn(violation?.message.split('\n')[0] ?? '');
    // what follows a colon is what a request holds
    const isNamed = ({ text }: Line): boolean =>
      numbersIn(text.split(': ')[0] ?? '').some((one) => named.includes(one));
    const close = this.#details.filter(isNamed).slice(-Math.floor(room * NAMED_PART));
    const rank = ({ weight }: Line): number => ['detail', 'event', 'step'].indexOf(weight);
    const ranked = [...this.#lines, ...close].sort(
      (a, b) => rank(a) - rank(b) || b.order - a.order,
    );
    const told = ranked.slice(0, room).sort((a, b) => a.order - b.order);
    const left = ranked.length - told.length;
    return [
      ...(left > 0 ? [`(${left} lines that matter less are left out)`] : []),
      ...told.map(({ at, text }) => `${at.toFixed(2).padStart(9)}  ${text}`),
      ...(last.length > 0 ? ['the last moments in full:'] : []),
      ...last.map((line) => `  ${line}`),
    ].map((line) => (line.length > WIDTH ? `${line.slice(0, WIDTH - 1)}…` : line));
  }

  #tell(at: Millis, weight: Weight, text: string): void {
    this.#order += 1;
    if (weight === 'detail') return keep(this.#details, { at, weight, text, order: this.#order });
    this.#tellMeanwhile(at);
    keep(this.#lines, { at, weight, text, order: this.#order });
  }

  #tellMeanwhile(at: Millis): void {
    if (this.#commits.size === 0 && this.#answers < NEWS) return;
    const commits = [...this.#commits].map(([id, index]) => `n${id} commits up to ${index}; `);
    const text = `meanwhile ${commits.join('')}${this.#answers} answers to clients`;
    keep(this.#lines, { at, weight: 'step', text, order: this.#order - 0.5 });
    this.#commits.clear();
    this.#answers = 0;
  }
}

function keep<T>(list: T[], one: T, most = KEPT_MAX): void {
  list.push(one);
  if (list.length > 2 * most) list.splice(0, most);
}

/** Entries and requests that a sentence names; of `4..7`, all that lie between. */
function numbersIn(sentence: string): readonly number[] {
  const rest = sentence.replaceAll(/\b(?:client|term|round)[ =]\d+|\/\d+/g, '');
  return [...rest.matchAll(/(?<![\w.])(\d+)(?:\.\.(\d+))?/g)].flatMap(([, first, last]) => {
    const from = Number(first);
    const count = Math.min(KEPT_MAX, Number(last ?? first) - from + 1);
    return Array.from({ length: count }, (_, i) => from + i);
  });
}
