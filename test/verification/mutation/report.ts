import { median } from '../../../lib/cli/bench/stats.ts';
import type { MutantResult } from './evaluate.ts';

const RULE_CHARACTERS = 72;

/** Formats the result for one mutant as a line. */
export function formatResult({
  mutant,
  detectors,
  finding,
  isReached,
  cpuMs,
}: MutantResult): string {
  const seconds = (cpuMs / 1000).toFixed(1).padStart(6);
  const head = `${mutant.name.padEnd(56)} ${seconds}`;
  if (detectors.length === 0) return `${head} NO DETECTOR`;
  if (!isReached) return `${head} NOT REACHED by ${detectors.join(', ')}`;
  if (finding === null) return `${head} SURVIVED ${detectors.join(', ')}`;
  const rule = summarizeRule(finding.rule).slice(0, RULE_CHARACTERS);
  return `${head} ${detectors.at(-1)} ${finding.kind}: ${rule}`;
}

/** Returns the first line of a violation, without the error name and the state dump. */
function summarizeRule(message: string): string {
  const [first = ''] = message.split('\n');
  return first.replace(/^\w+(?:Violation|Error): /, '').replace(/; state: .*$/, '');
}

export function computeScore(results: readonly MutantResult[]) {
  const killed = results.filter(({ finding }) => finding !== null);
  const survivors = results.filter(({ finding }) => finding === null);
  const names = (subset: readonly MutantResult[]) => subset.map(({ mutant }) => mutant.name);
  const seconds = killed.map(({ cpuMs }) => cpuMs / 1000);
  return {
    planted: results.length,
    killed: killed.length,
    survivors: names(survivors),
    /** The survivors whose mutated code no detector executed. */
    unreached: names(survivors.filter(({ isReached }) => !isReached)),
    /** The CPU time to kill a mutant, over the killed ones. */
    medianCpuSeconds: killed.length > 0 ? median(seconds) : 0,
    maxCpuSeconds: Math.max(0, ...seconds),
    /** The number of kills by violation kind and by detector. */
    kinds: count(killed.map(({ finding }) => finding?.kind ?? '')),
    detectors: count(killed.map(({ detectors }) => detectors.at(-1) ?? '')),
  };
}

function count(keys: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const key of keys) counts[key] = (counts[key] ?? 0) + 1;
  return counts;
}

/** Formats the mutation score as a few lines. */
export function formatScore(score: ReturnType<typeof computeScore>): readonly string[] {
  const { planted, killed, survivors, unreached, medianCpuSeconds, maxCpuSeconds } = score;
  const formatCounts = (counts: Readonly<Record<string, number>>): string =>
    Object.entries(counts)
      .map(([name, total]) => `${name} ${total}`)
      .join(', ');
  const lines = [
    `${killed} of ${planted} killed: ${formatCounts(score.kinds)}; by ${formatCounts(score.detectors)}`,
    `CPU time to kill: median ${medianCpuSeconds.toFixed(1)} s, max ${maxCpuSeconds.toFixed(1)} s`,
  ];
  if (survivors.length > 0) lines.push(`survived: ${survivors.join(', ')}`);
  if (unreached.length > 0) lines.push(`not reached: ${unreached.join(', ')}`);
  return lines;
}
