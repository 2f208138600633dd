import { FEATURES } from '../../../lib/raft/membership/cluster-version.ts';
import type { Build } from './build.ts';
import { countRoundTrips, judge, type Violation } from './judge.ts';
import type { Program } from './program.ts';
import { type Run, runProgram } from './run.ts';

export type Verdict = { readonly violations: readonly Violation[]; readonly counts: string };

/** Runs a program on a build and on the reference build, if there is one, and applies the limits. */
export async function checkProgram(
  program: Program,
  build: Build,
  reference: Build | null,
): Promise<Verdict> {
  const [run, referenceRun] = await Promise.all([
    runProgram(build, program),
    reference && runProgram(reference, program),
  ]);
  const promisesOrder = build.clusterVersion >= FEATURES.keyOrder;
  return {
    violations: judge(program, run, referenceRun, promisesOrder),
    counts: summarize(run) + (referenceRun ? `; reference: ${summarize(referenceRun)}` : ''),
  };
}

function summarize(run: Run): string {
  const failed = run.outcomes.filter(({ error }) => error !== null).length;
  return `${countRoundTrips(run)} round trips, ${run.traffic.entries} log entries, ${failed} failed calls`;
}
