import { drawPlan, type PlanChanges } from '../plan.ts';
import { play } from '../run-seed.ts';
import { drawDiagram } from './diagram.ts';
import { drawSvg } from './diagram-svg.ts';
import { Recording, type Span } from './recording.ts';
import { Story } from './summary.ts';

type Seed = { readonly seed: number; readonly changes?: PlanChanges };

/** Plays one seed and draws its last second, or the span that is asked for: as text without beats, or as one SVG. */
export async function watchRun(
  { seed, changes }: Seed,
  format: 'text' | 'svg',
  span: Span = {},
): Promise<string> {
  const recording = new Recording(drawPlan(seed, changes));
  const { plan, violation } = await play(seed, changes, [recording]);
  const scene = recording.scene(span, format === 'svg');
  const title = `seed ${seed}, ${plan.size} servers, ${scene.from.toFixed(0)} to ${scene.to.toFixed(0)} ms`;
  const told = violation && `${violation.kind}: ${violation.message}`;
  if (format === 'svg') return drawSvg(scene, title, told);
  return [`${title}, without beats`, drawDiagram(scene), told ?? []].flat().join('\n');
}

/** Plays one seed and tells in at most so many lines how it came to its end, for a person. */
export async function tellRun({ seed, changes }: Seed, linesMax: number) {
  const story = new Story();
  const { plan, violation, simulatedMs } = await play(seed, changes, [story, story.transcript]);
  const { electionMsMin, electionMsMax } = plan.settings;
  const head = `seed ${seed}: ${plan.size} servers, elections after ${electionMsMin} to ${electionMsMax} ms, trouble until ${plan.troubleMs.toFixed(0)} ms, over at ${simulatedMs.toFixed(0)} ms`;
  const end = violation ? `${violation.kind}: ${violation.message}` : 'no rule was broken';
  return [head, ...story.tell(Math.max(3, linesMax - 2), violation), end];
}
