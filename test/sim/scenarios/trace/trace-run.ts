import type { Plan, PlanChanges } from '../../../../lib/sim/plan.ts';
import type { Tracer } from '../../../../lib/sim/tracer.ts';
import { selectSystem } from '../../built-in-systems.ts';
import { type CatalogEntry, runScenario } from '../../run-scenario.ts';
import { type FullResult, getFullResult, runPlan } from '../../run-seed.ts';
import { generateSeedPlan, getSeedRole } from '../../seed-cycle.ts';
import { runOnSmallDisks } from '../../small-disks/run.ts';
import { quietPlan } from '../cluster.ts';
import { renderDiagram } from './diagram.ts';
import { renderSvg } from './diagram-svg.ts';
import { type TimeRange, TraceRecorder } from './recording.ts';
import { RunSummary } from './summary.ts';
import { TranscriptTracer } from './transcript.ts';

type Seed = {
  readonly seed: number;
  readonly changes?: PlanChanges;
  /** Traces this scenario instead of the seed's random run. */
  readonly scenario?: CatalogEntry | undefined;
};

type TracedRun<Tracers> = Pick<FullResult, 'plan' | 'violation' | 'simulatedMs'> & {
  readonly tracers: Tracers;
  /** Names any run but the main one of a seed. */
  readonly label: string | null;
};

type CreateTracers<Tracers> = (plan: Plan, label: string | null) => Tracers;

/** Returns the cluster of a scenario that failed, or else its last one. A model leaves no trace. */
async function traceScenario<const Tracers extends readonly Tracer[]>(
  scenario: CatalogEntry,
  seed: number,
  createTracers: CreateTracers<Tracers>,
): Promise<TracedRun<Tracers>> {
  const label = `seed ${seed} in scenario ${scenario.name}`;
  const traced = new Map<unknown, Tracers>();
  const { sim, violation } = await runScenario(scenario, seed, (created) => {
    const tracers = createTracers(created.plan, label);
    traced.set(created, tracers);
    for (const tracer of tracers) created.addTracer(tracer);
  });
  const plan = sim?.plan ?? quietPlan(0);
  const tracers = traced.get(sim) ?? createTracers(plan, label);
  return { plan, violation, simulatedMs: sim?.eventQueue.now ?? 0, tracers, label };
}

/**
 * Runs a seed like `runSeed`, and gives each of its runs its own tracers. Returns the run on small
 * disks if that one fails, and the main run otherwise.
 */
async function traceSeed<const Tracers extends readonly Tracer[]>(
  { seed, changes, scenario }: Seed,
  createTracers: CreateTracers<Tracers>,
): Promise<TracedRun<Tracers>> {
  if (scenario) return traceScenario(scenario, seed, createTracers);
  const plan = generateSeedPlan(seed, changes);
  let tracers = createTracers(plan, null);
  const result = await runPlan(plan, selectSystem(seed), tracers);
  const main = { ...result, tracers, label: null };
  if (result.violation || !getSeedRole(seed).hasSmallDisks) return main;
  const label = `seed ${seed} on small disks`;
  const sim = await runOnSmallDisks(seed, (smallPlan) => {
    tracers = createTracers(smallPlan, label);
    return tracers;
  });
  return sim.violation ? { ...getFullResult(sim), tracers, label } : main;
}

/** Runs one seed and writes every event as a line, followed by the violation if there is one. */
export async function transcribeRun(seed: Seed, write: (line: string) => void): Promise<void> {
  const { violation } = await traceSeed(seed, (_, label) => {
    if (label) write(`${label}:`);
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
  const { plan, violation, simulatedMs, tracers, label } = run;
  const { electionMsMin, electionMsMax } = plan.settings;
  const faults = label ? '' : `faults until ${plan.troubleMs.toFixed(0)} ms, `;
  const head =
    `${formatName(run)}: ${plan.size} nodes, election timeout ${electionMsMin} to ${electionMsMax} ms, ` +
    `${faults}finished at ${simulatedMs.toFixed(0)} ms`;
  const end = violation ? `${violation.kind}: ${violation.message}` : 'no violations';
  return [head, ...tracers[0].format(Math.max(3, linesMax - 2), violation), end];
}

function formatName({ plan, label }: TracedRun<unknown>): string {
  return label ?? `seed ${plan.seed}`;
}
