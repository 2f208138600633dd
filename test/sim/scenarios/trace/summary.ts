import { explainChanges } from '../../../../lib/diagnostics/explain.ts';
import { formatOutput } from '../../../../lib/diagnostics/format.ts';
import { type StateSummary, summarizeState } from '../../../../lib/diagnostics/invariants.ts';
import type { Turn } from '../../../../lib/raft/input.ts';
import type { Output } from '../../../../lib/raft/output.ts';
import type { RaftState } from '../../../../lib/raft/state/state.ts';
import type { Index, Millis, NodeId } from '../../../../lib/raft/types.ts';
import type { Tracer } from '../../../../lib/sim/tracer.ts';
import type { Violation } from '../../../../lib/sim/violation.ts';
import { formatRoleChange } from './recording.ts';
import { TranscriptTracer } from './transcript.ts';

/** The number of recent lines to keep, separately for details and for other lines. */
const KEPT_LINES_MAX = 4000;
/**
 * The fractions of a summary's lines that are reserved for details related to the violation, and
 * for the full transcript of the last events.
 */
const RELATED_SHARE = 0.4;
const TAIL_SHARE = 0.25;
const TAIL_LINES_MAX = 40;
const LINE_WIDTH = 150;
/** Fewer client replies than this do not get a progress line of their own. */
const MIN_REPLIES_TO_REPORT = 10;

/** The importance of a line. A `detail` is shown only if it is related to the violation. */
type Importance = 'event' | 'step' | 'detail';

type SummaryLine = {
  readonly at: Millis;
  readonly order: number;
  readonly importance: Importance;
  readonly text: string;
};

/**
 * Summarizes how a run reached its end: faults, role and term changes with their reasons, votes,
 * and overwritten entries. Routine events are only counted. The summary is formatted after the run,
 * when it is known which entries and requests are involved in the violation.
 */
export class RunSummary implements Tracer {
  readonly #lines: SummaryLine[] = [];
  readonly #details: SummaryLine[] = [];
  #order = 0;
  readonly #previous = new Map<NodeId, StateSummary>();
  /**
   * The progress since the last line: each leader's commit index, and the number of client replies.
   */
  readonly #commits = new Map<NodeId, Index>();
  #replies = 0;
  readonly #tail: string[] = [];
  /** Collects the last events. The caller must register it as a tracer too. */
  readonly transcript = new TranscriptTracer((line) =>
    pushBounded(this.#tail, line, TAIL_LINES_MAX),
  );

  onStart(at: Millis, id: NodeId, state: RaftState): void {
    const { hard, log } = state;
    const { term, vote } = hard;
    const { index } = log.last;
    this.#previous.set(id, summarizeState(state));
    const voted = vote === null ? 'no vote' : `a vote for n${vote}`;
    const holds = index === 0 ? 'an empty log' : `a log that ends at ${index}/${log.last.term}`;
    this.#addLine(at, 'event', `n${id} starts in term ${term} with ${voted} and ${holds}`);
  }

  onStop(at: Millis, id: NodeId): void {
    this.#previous.delete(id);
    this.#addLine(at, 'event', `n${id} is down`);
  }

  onNote(at: Millis, id: NodeId, line: string): void {
    this.#addLine(at, 'event', `n${id} ${line}`);
  }

  onTurn(at: Millis, id: NodeId, turn: Turn, output: Output): void {
    const before = this.#previous.get(id);
    this.#previous.set(id, summarizeState(output.state));
    if (!before) return;
    const { status, state, protocolErrors } = output;
    const { role, term, commit } = status;
    const isLeader = role === 'leader';
    const isNew = role !== before.role || term !== before.hard.term;
    const isEvent = isLeader !== (before.role === 'leader') || state.log.epoch > before.epoch;
    const label = isNew ? formatRoleChange({ at, id, role, term }) : `n${id}`;
    const reasons = explainChanges(before, turn, output);
    for (const reason of reasons)
      this.#addLine(at, isEvent ? 'event' : 'step', `${label}: ${reason}`);
    for (const error of protocolErrors)
      this.#addLine(at, 'event', `n${id} reports a protocol error: ${error}`);
    for (const line of formatOutput(output)) {
      // Heartbeats only repeat what other lines say about the entries.
      if (!line.includes('Heartbeat')) this.#addLine(at, 'detail', `n${id} ${line}`);
    }
    if (isLeader && commit > before.commit) this.#commits.set(id, commit);
  }

  onClient(at: Millis, client: number, node: NodeId, text: () => string): void {
    const description = text();
    this.#addLine(at, 'detail', `client ${client} ${description}, at n${node}`);
    if (description.startsWith('receives reply')) this.#replies += 1;
  }

  /**
   * Returns the summary in chronological order, followed by the last events in full.
   *
   * @param linesMax the maximum number of lines.
   * @param violation if given, details about the entries and requests that it mentions are
   * included.
   */
  format(linesMax: number, violation: Violation | null = null): readonly string[] {
    const lastMax = Math.min(TAIL_LINES_MAX, Math.floor(linesMax * TAIL_SHARE));
    const last = lastMax === 0 ? [] : this.#tail.slice(-lastMax);
    const budget = Math.max(1, linesMax - last.length - 2);
    const mentioned = extractNumbers(violation?.message.split('\n')[0] ?? '');
    // The text after a colon is the content of a request, whose numbers are irrelevant.
    const isMentioned = ({ text }: SummaryLine): boolean =>
      extractNumbers(text.split(': ')[0] ?? '').some((item) => mentioned.includes(item));
    const related = this.#details.filter(isMentioned).slice(-Math.floor(budget * RELATED_SHARE));
    const rank = ({ importance }: SummaryLine): number =>
      ['detail', 'event', 'step'].indexOf(importance);
    const ranked = [...this.#lines, ...related].sort(
      (a, b) => rank(a) - rank(b) || b.order - a.order,
    );
    const selected = ranked.slice(0, budget).sort((a, b) => a.order - b.order);
    const omitted = ranked.length - selected.length;
    return [
      ...(omitted > 0 ? [`(${omitted} less important lines omitted)`] : []),
      ...selected.map(({ at, text }) => `${at.toFixed(2).padStart(9)}  ${text}`),
      ...(last.length > 0 ? ['last events in full:'] : []),
      ...last.map((line) => `  ${line}`),
    ].map((line) => (line.length > LINE_WIDTH ? `${line.slice(0, LINE_WIDTH - 1)}…` : line));
  }

  #addLine(at: Millis, importance: Importance, text: string): void {
    this.#order += 1;
    if (importance === 'detail')
      return pushBounded(this.#details, { at, importance, text, order: this.#order });
    this.#flushProgress(at);
    pushBounded(this.#lines, { at, importance, text, order: this.#order });
  }

  #flushProgress(at: Millis): void {
    if (this.#commits.size === 0 && this.#replies < MIN_REPLIES_TO_REPORT) return;
    const commits = [...this.#commits].map(([id, index]) => `n${id} commits up to ${index}; `);
    const text = `meanwhile ${commits.join('')}${this.#replies} replies to clients`;
    pushBounded(this.#lines, { at, importance: 'step', text, order: this.#order - 0.5 });
    this.#commits.clear();
    this.#replies = 0;
  }
}

function pushBounded<T>(list: T[], item: T, limit = KEPT_LINES_MAX): void {
  list.push(item);
  if (list.length > 2 * limit) list.splice(0, limit);
}

/** Returns the entry indexes and request IDs in `text`. A range such as `4..7` is expanded. */
function extractNumbers(text: string): readonly number[] {
  const rest = text.replaceAll(/\b(?:client|term|round)[ =]\d+|\/\d+/g, '');
  return [...rest.matchAll(/(?<![\w.])(\d+)(?:\.\.(\d+))?/g)].flatMap(([, first, last]) => {
    const from = Number(first);
    const count = Math.min(KEPT_LINES_MAX, Number(last ?? first) - from + 1);
    return Array.from({ length: count }, (_, i) => from + i);
  });
}
