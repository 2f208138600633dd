import { OFFERED_OPERATIONS } from '../../../lib/gateway/operation.ts';
import { TXN_OPERATIONS } from '../../../lib/protocol/client/arguments.ts';
import {
  type Argument,
  type ArgumentTable,
  CONDITION,
} from '../../../lib/protocol/client/operations.ts';
import type { Prng } from '../../../lib/sim/prng.ts';

/** These lie at the edges of each other's ranges. UTF-8 and UTF-16 order the last two differently. */
export const KEYS = [
  'a',
  'a.',
  'a/',
  'a/\0',
  'a/b',
  'a/b/c',
  'a/😀',
  'a0',
  'b',
  'b/a/',
  '\uffff',
  '😀',
];
export const NAMES = ['q', 'qa', 'q*', 'r', 'a/'];

/** What a caller may know or guess. */
export type Knowledge = { random: Prng; leases: unknown[]; claims: number[]; ids: number[] };

/** Generates mostly valid requests from the table of operations, so that a new row is covered. */
export function generateRequest(knowledge: Knowledge): readonly [string, Record<string, unknown>] {
  const { random } = knowledge;
  const op = random.pick(
    random.happens(0.4) ? ['txn', 'txn', 'range', 'delete.range'] : [...OFFERED_OPERATIONS.keys()],
  );
  return [op, generateArguments(OFFERED_OPERATIONS.get(op) ?? {}, knowledge)];
}

/** These would make a request wait, or change the state after its reply. */
const OMITTED = ['wait', 'atLeast', 'timeout', 'repeat', 'keepDead', 'keepCompleted'];
const USUAL = ['lease', 'serial', 'prefix', 'from', 'to', 'if', 'then', 'else', 'job', 'ids'];

function generateArguments(table: ArgumentTable, knowledge: Knowledge): Record<string, unknown> {
  const isPresent = (name: string) =>
    !OMITTED.includes(name) && knowledge.random.happens(USUAL.includes(name) ? 0.55 : 0.1);
  const present = Object.entries(table).filter(
    ([name, { optional }]) => !optional || isPresent(name),
  );
  return Object.fromEntries(
    present.map(([name, argument]) => [name, generateArgument(name, argument, knowledge)]),
  );
}

function generateArgument(name: string, { type }: Argument, knowledge: Knowledge): unknown {
  const { random, leases, claims, ids } = knowledge;
  if (type === 'conditions') return [generateArguments(CONDITION, knowledge)];
  if (type === 'steps') {
    const steps = Array.from({ length: random.pick([1, 1, 2]) }, () =>
      random.pick([...TXN_OPERATIONS]),
    );
    return steps.map(([op, { args }]) => ({ op, ...generateArguments(args, knowledge) }));
  }
  const byName: Record<string, readonly unknown[]> = {
    lease: leases,
    claim: claims,
    job: ids,
    ttl: [3_600_000],
    since: [0],
  };
  const byType: Partial<Record<Argument['type'], readonly unknown[]>> = {
    key: KEYS,
    bound: ['', null, ...KEYS],
    queue: NAMES,
    values: [[1]],
    valueSpans: [[1]],
    labels: [[null], ...KEYS.map((key) => [key])],
    ids: [ids],
    boolean: [true, false],
    expect: [{ absent: true }, { value: 1 }, { rev: 1 }],
    mode: ['stale'],
    reason: ['reason'],
    releaseKind: ['dead', 'unused'],
    jobState: ['ready', 'running'],
  };
  return random.pick(byName[name] ?? byType[type] ?? [1, 2, 9]);
}
