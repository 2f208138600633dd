import { generatePlan, type PlanChanges } from '../plan.ts';
import { runSeed } from '../run-seed.ts';
import { renderDiagram } from './diagram.ts';
import { renderSvg } from './diagram-svg.ts';
import { type TimeRange, TraceRecorder } from './recording.ts';
import { RunSummary } from './summary.ts';

type Seed = { readonly seed: number; readonly changes?: PlanChanges };

/**
 * Runs one seed and renders a time range, by default the last second, as text or as an SVG. The
 * text format omits heartbeats.
 */
export async function renderRun(
  { seed, changes }: Seed,
  format: 'text' | 'svg',
  range: TimeRange = {},
): Promise<string> {
  const recorder = new TraceRecorder(generatePlan(seed, changes));
  const { plan, violation } = await runSeed(seed, changes, [recorder]);
  const diagram = recorder.toDiagram(range, format === 'svg');
  const title = `seed ${seed}, ${plan.size} nodes, ${diagram.from.toFixed(0)} to ${diagram.to.toFixed(0)} ms`;
  const failure = violation && `${violation.kind}: ${violation.message}`;
  if (format === 'svg') return renderSvg(diagram, title, failure);
  return [`${title}, heartbeats omitted`, renderDiagram(diagram), failure ?? []].flat().join('\n');
}

/** Runs one seed and returns a readable summary of at most `linesMax` lines. */
export async function summarizeRun({ seed, changes }: Seed, linesMax: number) {
  const summary = new RunSummary();
  const { plan, violation, simulatedMs } = await runSeed(seed, changes, [
    summary,
    summary.transcript,
  ]);
  const { electionMsMin, electionMsMax } = plan.settings;
  const head =
    `seed ${seed}: ${plan.size} nodes, election timeout ${electionMsMin} to ${electionMsMax} ms, ` +
    `faults until ${plan.troubleMs.toFixed(0)} ms, finished at ${simulatedMs.toFixed(0)} ms`;
  const end = violation ? `${violation.kind}: ${violation.message}` : 'no violations';
  return [head, ...summary.format(Math.max(3, linesMax - 2), violation), end];
}
