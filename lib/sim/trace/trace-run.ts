import { selectSystem } from '../built-in-systems.ts';
import { generatePlan, type Plan, type PlanChanges } from '../plan.ts';
import { getResult, type RunResult, runPlan } from '../run-seed.ts';
import { getSeedRole } from '../seed-cycle.ts';
import { runOnSmallDisks } from '../small-disks/run.ts';
import { renderDiagram } from './diagram.ts';
import { renderSvg } from './diagram-svg.ts';
import { type TimeRange, TraceRecorder } from './recording.ts';
import { RunSummary } from './summary.ts';
import { type Tracer, TranscriptTracer } from './tracer.ts';

type Seed = { readonly seed: number; readonly changes?: PlanChanges };

type TracedRun<Tracers> = RunResult & {
  readonly tracers: Tracers;
  readonly isOnSmallDisks: boolean;
};

/**
 * Runs a seed like `runSeed`, and gives each of its runs its own tracers. Returns the run on small
 * disks if that one fails, and the main run otherwise.
 */
async function traceSeed<const Tracers extends readonly Tracer[]>(
  { seed, changes }: Seed,
  createTracers: (plan: Plan, isOnSmallDisks: boolean) => Tracers,
): Promise<TracedRun<Tracers>> {
  const plan = generatePlan(seed, changes);
  let tracers = createTracers(plan, false);
  const result = await runPlan(plan, selectSystem(seed), tracers);
  const main = { ...result, tracers, isOnSmallDisks: false };
  if (result.violation || !getSeedRole(seed).hasSmallDisks) return main;
  const sim = await runOnSmallDisks(seed, (smallPlan) => {
    tracers = createTracers(smallPlan, true);
    return tracers;
  });
  return sim.violation ? { ...getResult(sim), tracers, isOnSmallDisks: true } : main;
}

/** Runs one seed and writes every event as a line, followed by the violation if there is one. */
export async function transcribeRun(seed: Seed, write: (line: string) => void): Promise<void> {
  const { violation } = await traceSeed(seed, (_, isOnSmallDisks) => {
    if (isOnSmallDisks) write(`seed ${seed.seed} on small disks:`);
    return [new TranscriptTracer(write)];
  });
  if (violation) write(`${violation.kind}: ${violation.message}`);
}

/**
 * Runs one seed and renders a time range, by default the last second, as text or as an SVG. The
 * text format omits heartbeats.
 */
export async function renderRun(
  seed: Seed,
  format: 'text' | 'svg',
  range: TimeRange = {},
): Promise<string> {
  const run = await traceSeed(seed, (plan) => [new TraceRecorder(plan)]);
  const { plan, violation, tracers } = run;
  const diagram = tracers[0].toDiagram(range, format === 'svg');
  const title = `${formatName(run)}, ${plan.size} nodes, ${diagram.from.toFixed(0)} to ${diagram.to.toFixed(0)} ms`;
  const failure = violation && `${violation.kind}: ${violation.message}`;
  if (format === 'svg') return renderSvg(diagram, title, failure);
  return [`${title}, heartbeats omitted`, renderDiagram(diagram), failure ?? []].flat().join('\n');
}

/** Runs one seed and returns a readable summary of at most `linesMax` lines. */
export async function summarizeRun(seed: Seed, linesMax: number): Promise<readonly string[]> {
  const run = await traceSeed(seed, () => {
    const summary = new RunSummary();
    return [summary, summary.transcript];
  });
  const { plan, violation, simulatedMs, tracers, isOnSmallDisks } = run;
  const { electionMsMin, electionMsMax } = plan.settings;
  const faults = isOnSmallDisks ? '' : `faults until ${plan.troubleMs.toFixed(0)} ms, `;
  const head =
    `${formatName(run)}: ${plan.size} nodes, election timeout ${electionMsMin} to ${electionMsMax} ms, ` +
    `${faults}finished at ${simulatedMs.toFixed(0)} ms`;
  const end = violation ? `${violation.kind}: ${violation.message}` : 'no violations';
  return [head, ...tracers[0].format(Math.max(3, linesMax - 2), violation), end];
}

function formatName({ seed, isOnSmallDisks }: TracedRun<unknown>): string {
  return isOnSmallDisks ? `seed ${seed} on small disks` : `seed ${seed}`;
}
