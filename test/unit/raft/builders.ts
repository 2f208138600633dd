import { summarizeState } from '../../../lib/diagnostics/invariants.ts';
import type { Input, Turn } from '../../../lib/raft/input.ts';
import { isUrgent } from '../../../lib/raft/input-priority.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import type { LogState, TermStart } from '../../../lib/raft/log/log.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftSettings } from '../../../lib/raft/settings.ts';
import { extractConfigurations } from '../../../lib/raft/state/configurations.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { step as uncheckedStep } from '../../../lib/raft/step.ts';
import { nextDeadline } from '../../../lib/raft/timeouts.ts';
import {
  type ConfigurationAt,
  type EntryId,
  type Member,
  type NodeId,
  ORIGIN,
  type Term,
} from '../../../lib/raft/types.ts';
import { checkStep } from '../../sim/checkers/turn-invariants.ts';

/**
 * Builders for tests of the Raft core. A log is written as the terms of its entries, as in figure
 * 3.6 of the thesis.
 */

export const SETTINGS: RaftSettings = {
  heartbeatMs: 50,
  electionMsMin: 300,
  electionMsMax: 600,
  leaseMs: 270,
  diskStallMs: 2000,
  inflightMessagesMax: 8,
  inflightBytesMax: 1 << 20,
  messageBytesMax: 1 << 16,
  windowBytesMax: 1 << 20,
  releasesEntries: true,
  uncommittedBytesMax: 1 << 20,
  keepEntries: 0,
};

/** Creates entries with the terms in `log`, starting at index `from`: `entries('1 1 3')`. */
export function entries(log: string, from = 1): readonly Entry[] {
  return parseTerms(log).map((term, i) => makeEntry(from + i, term, 'command', PAYLOAD));
}

/** A command payload for tests in which the content does not matter. */
export const PAYLOAD = new Uint8Array([0x80]);

/** Parses a list of terms such as `1 1 3` or `1,1,3`. */
export function parseTerms(log: string): readonly Term[] {
  return log.split(/[ ,]+/).filter(Boolean).map(Number);
}

/** Formats entry IDs as `index/term`, such as `2/1 3/1`. */
export function formatEntryIds(ids: readonly EntryId[] = []): string {
  return ids.map(({ index, term }) => `${index}/${term}`).join(' ');
}

/** Creates the recovered state of a log with these entries, of which the last `tail` are cached. */
export function createLogState(
  logEntries: readonly Entry[],
  tail = logEntries.length,
  base = ORIGIN,
): LogState {
  const terms: TermStart[] = [];
  for (const { index, term } of logEntries) {
    if (terms.at(-1)?.term !== term) terms.push({ term, first: index });
  }
  const last = logEntries.at(-1);
  return {
    base,
    last: last ? { index: last.index, term: last.term } : base,
    terms,
    tail: logEntries.slice(logEntries.length - tail),
  };
}

/** Returns the configurations in these entries, and throws if one is invalid. */
export function findConfigurations(logEntries: readonly Entry[]): readonly ConfigurationAt[] {
  const configurations = extractConfigurations(logEntries);
  if (typeof configurations === 'string') throw new Error(configurations);
  return configurations;
}

/** Parses an entry ID: `'3/2'` is index 3, term 2. */
export function entryId(text: string): EntryId {
  const [index = 0, term = 0] = text.split('/').map(Number);
  return { index, term };
}

/** The disk contents, membership and settings that a test node starts with. */
export type Recovered = {
  readonly term?: Term;
  readonly vote?: NodeId | null;
  /** The terms of the log entries, such as `'1 1 2'`. */
  readonly log?: string;
  /** The number of cached entries. Defaults to all of them. */
  readonly tail?: number;
  readonly applied?: number;
  readonly voters?: readonly NodeId[];
  readonly outgoing?: readonly NodeId[];
  readonly learners?: readonly NodeId[];
  readonly promoting?: readonly NodeId[];
  readonly members?: readonly Member[];
  readonly settings?: Partial<RaftSettings>;
  readonly seed?: number;
  /** When the node may last have heard from a leader. Defaults to never. */
  readonly lastContactAt?: number;
};

/** Creates the state of a node that starts at time 0 with `recovered` on its disk. */
export function createNode(id: NodeId, recovered: Recovered = {}): RaftState {
  const { log = '', vote = null, voters = [1, 2, 3], outgoing = [], learners = [] } = recovered;
  const { members = [], promoting = [] } = recovered;
  const logEntries = entries(log);
  return createState({
    id,
    configurations: [
      { index: 0, configuration: { voters, outgoing, learners, promoting, members } },
    ],
    settings: { ...SETTINGS, ...recovered.settings },
    seed: recovered.seed ?? id,
    hard: { term: recovered.term ?? logEntries.at(-1)?.term ?? 0, vote },
    log: createLogState(logEntries, recovered.tail),
    applied: recovered.applied ?? 0,
    ...(recovered.lastContactAt !== undefined && { lastContactAt: recovered.lastContactAt }),
  });
}

/**
 * Runs one turn and checks all single-node invariants. It also checks that a non-urgent input has
 * no effects, and freezes the output so that later mutation throws.
 */
export function step(state: RaftState, turn: Turn): Output {
  const before = summarizeState(state);
  const { status } = state;
  const isDeferrable =
    turn.now < nextDeadline(state) && !turn.inputs.some((input) => isUrgent(state, input));
  const output = uncheckedStep(state, turn);
  checkStep(before, output);
  if (turn.inputs.length === 1 && isDeferrable && hasEffects(output, status)) {
    throw new Error(`a non-urgent input had effects: ${JSON.stringify(turn)}`);
  }
  freeze({ ...output, state: null });
  return output;
}

function hasEffects(
  { state, wakeAt, status, ...decisions }: Output,
  previousStatus: RaftStatus,
): boolean {
  const isPresent = (field: unknown) => (Array.isArray(field) ? field.length > 0 : field !== null);
  return status !== previousStatus || Object.values(decisions).some(isPresent);
}

/** Deeply freezes a value, except for byte arrays. */
function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return;
  if (Object.isFrozen(value)) return;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
}

/** Creates a turn that does not advance the clock. */
export function turn(...inputs: readonly Input[]): Turn {
  return { now: 0, inputs };
}

/** Creates the input for a message received from node `id`. */
export function from(id: NodeId, message: Message): Input<'Received'> {
  return { kind: 'Received', from: id, message };
}

/** Creates an AppendEntries: `append(3, '3/1', '3 3')` sends entries 4/3 and 5/3 in term 3. */
export function append(term: Term, prev: string, log = '', commit = 0): Message<'AppendEntries'> {
  const prevId = entryId(prev);
  return {
    kind: 'AppendEntries',
    term,
    prev: prevId,
    entries: entries(log, prevId.index + 1),
    commit,
  };
}

export function heartbeat(term: Term, round: number, commit = '0/0'): Message<'Heartbeat'> {
  return { kind: 'Heartbeat', term, round, commit: entryId(commit) };
}
