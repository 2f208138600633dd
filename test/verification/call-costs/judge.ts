import {
  addInherentWaits,
  countUpdateRetries,
  listRequests,
  listRoundTrips,
  type Requests,
  type Timing,
} from './allowances.ts';
import { describeCall } from './describe.ts';
import { findDisorder } from './order.ts';
import { type Call, type Fields, isRead, type Program } from './program.ts';
import { type Outcome, ROUND_TRIPS_MAX, type Run } from './run.ts';

export type Rule = 'program' | 'call' | 'entries' | 'writes' | 'failures' | 'order';
export type Violation = { readonly rule: Rule; readonly message: string };

const limitRoundTrips = (expected: number): number => 1.5 * expected + 2;

/**
 * Returns the limits that a run has exceeded.
 *
 * @param reference The run of the same program on the reference build. A call that did not succeed
 * there is compared with the slowest one that did. Without a reference, each request that a call makes
 * by design counts as one round trip.
 */
export function judge(
  program: Program,
  run: Run,
  reference: Run | null,
  promisesOrder: boolean,
): Violation[] {
  const requests = listRequests(program);
  const designed = listRoundTrips(program, requests);
  const succeeded = reference?.outcomes.filter(({ result }) => result !== null) ?? [];
  const slowest = Math.max(0, ...succeeded.map((it) => it.endedAt - it.startedAt));
  const baseline = run.outcomes.map(({ startedAt }, i): Timing => {
    const outcome = reference?.outcomes[i];
    const measured = outcome?.result ? outcome.endedAt - startedAt : slowest;
    // A call of several requests can be shorter on the reference, if it has raced with a deletion.
    return { startedAt, roundTrips: Math.max(measured, designed[i] as number) };
  });
  const results = run.outcomes.map(({ result }) => result);
  const isComparable = promisesOrder && !results.includes(null);
  const messages: Record<Rule, string | null> = {
    ...checkRoundTrips(program, run, baseline),
    ...checkTraffic(program, run, requests),
    failures: checkFailures(program, run),
    order: isComparable ? findDisorder(program, results as Fields[], run.contents) : null,
  };
  return Object.entries(messages).flatMap(([rule, message]) =>
    message === null ? [] : { rule: rule as Rule, message },
  );
}

/** A call that was pending when the run was stopped counts as having ended then. */
const endOf = ({ endedAt }: Outcome): number => Math.min(endedAt, ROUND_TRIPS_MAX);

export function countRoundTrips({ outcomes }: Run): number {
  return Math.max(...outcomes.map(endOf)) - (outcomes[0] as Outcome).startedAt;
}

function checkRoundTrips(program: Program, run: Run, baseline: readonly Timing[]) {
  const expected = addInherentWaits(program, baseline);
  const calls = run.outcomes.map((outcome, i) => ({
    i,
    startedAt: outcome.startedAt,
    isPending: outcome.endedAt === Infinity,
    actual: endOf(outcome) - outcome.startedAt,
    baseline: (baseline[i] as Timing).roundTrips,
    expected: expected[i] as number,
  }));
  type Counts = Omit<(typeof calls)[number], 'i' | 'startedAt'>;
  const excess = (it: Counts): number => it.actual - limitRoundTrips(it.expected);
  const format = (it: Counts): string =>
    `took ${it.isPending ? 'more than ' : ''}${it.actual} round trips; the baseline is ${it.baseline}` +
    `${it.expected > it.baseline ? `, or ${it.expected} with inherent waits` : ''}, ` +
    `and the limit ${limitRoundTrips(it.expected)}`;
  const total = (field: 'baseline' | 'expected'): number =>
    Math.max(...calls.map((it) => it.startedAt + it[field])) - (calls[0]?.startedAt ?? 0);
  const whole = {
    isPending: calls.some(({ isPending }) => isPending),
    actual: countRoundTrips(run),
    baseline: total('baseline'),
    expected: total('expected'),
  };
  const slow = calls.filter((it) => excess(it) > 0).sort((a, b) => excess(b) - excess(a));
  const [worst] = slow;
  return {
    program: excess(whole) > 0 ? `the program ${format(whole)}` : null,
    call: worst
      ? `${slow.length} of ${calls.length} calls were too slow; call ${worst.i}, ${describeCall(program.calls[worst.i] as Call)}, ${format(worst)}`
      : null,
  };
}

/** Each request that a call makes by design may be one entry, and another if its reply was lost. */
function checkTraffic(program: Program, run: Run, requests: readonly Requests[]) {
  const { entries, writes, lostReplies, lostWriteReplies } = run.traffic;
  const allowed = [...requests, countUpdateRetries(program, countRoundTrips(run))];
  const entriesMax = allowed.reduce((sum, it) => sum + it.all, lostReplies);
  const writesMax = allowed.reduce((sum, it) => sum + it.writes, lostWriteReplies);
  const calls = `${program.calls.length} calls`;
  return {
    entries:
      entries > entriesMax
        ? `${calls} made ${entries} log entries; the limit is ${entriesMax}`
        : null,
    writes: writes > writesMax ? `${calls} sent ${writes} writes; the limit is ${writesMax}` : null,
  };
}

function checkFailures({ calls }: Program, { outcomes }: Run): string | null {
  const failed = calls.flatMap((call, i) => {
    const error = outcomes[i]?.error ?? null;
    return error === null ? [] : { i, call, error };
  });
  const [first] = failed;
  if (first === undefined) return null;
  const writes = failed.filter(({ call }) => !isRead(call.operation)).length;
  return `${failed.length - writes} reads and ${writes} writes failed; call ${first.i}, ${describeCall(first.call)}: ${first.error}`;
}
