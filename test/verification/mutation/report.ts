import { median } from '../../../lib/cli/bench/stats.ts';
import type { Chased } from './evaluate.ts';

const RULE_CHARACTERS = 72;

/** One line: what has come of a mutant. */
export function tellChased({ mutant, hunters, finding, isReached, cpuMs }: Chased): string {
  const seconds = (cpuMs / 1000).toFixed(1).padStart(6);
  const head = `${mutant.name.padEnd(56)} ${seconds}`;
  if (hunters.length === 0) return `${head} NOBODY HUNTS here`;
  if (!isReached) return `${head} NOBODY COMES BY: ${hunters.join(', ')}`;
  if (finding === null) return `${head} SURVIVES ${hunters.join(', ')}`;
  const rule = ruleIn(finding.rule).slice(0, RULE_CHARACTERS);
  return `${head} ${hunters.at(-1)} ${finding.kind}: ${rule}`;
}

/** A rule without the state that broke it. */
function ruleIn(message: string): string {
  const [first = ''] = message.split('\n');
  return first.replace(/^\w+(?:Violation|Error): /, '').replace(/; but .*$/, '');
}

export function scoreOf(all: readonly Chased[]) {
  const killed = all.filter(({ finding }) => finding !== null);
  const survivors = all.filter(({ finding }) => finding === null);
  const names = (some: readonly Chased[]) => some.map(({ mutant }) => mutant.name);
  const seconds = killed.map(({ cpuMs }) => cpuMs / 1000);
  return {
    planted: all.length,
    killed: killed.length,
    survivors: names(survivors),
    /** Of the survivors those that no hunter came by: they say nothing of the hunters. */
    unreached: names(survivors.filter(({ isReached }) => !isReached)),
    /** Processor time until a mutant was killed, of those that were. */
    medianCpuSeconds: killed.length > 0 ? median(seconds) : 0,
    maxCpuSeconds: Math.max(0, ...seconds),
    /** How many each kind of finding has killed, and each hunter. */
    kinds: count(killed.map(({ finding }) => finding?.kind ?? '')),
    hunters: count(killed.map(({ hunters }) => hunters.at(-1) ?? '')),
  };
}

function count(words: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const word of words) counts[word] = (counts[word] ?? 0) + 1;
  return counts;
}

/** The score in a few lines. */
export function tellScore(score: ReturnType<typeof scoreOf>): readonly string[] {
  const { planted, killed, survivors, unreached, medianCpuSeconds, maxCpuSeconds } = score;
  const told = (counts: Readonly<Record<string, number>>): string =>
    Object.entries(counts)
      .map(([name, many]) => `${name} ${many}`)
      .join(', ');
  const lines = [
    `${killed} of ${planted} killed: ${told(score.kinds)}; by ${told(score.hunters)}`,
    `processor time until killed: median ${medianCpuSeconds.toFixed(1)} s, at most ${maxCpuSeconds.toFixed(1)} s`,
  ];
  if (survivors.length > 0) lines.push(`survive: ${survivors.join(', ')}`);
  if (unreached.length > 0) lines.push(`nobody comes by: ${unreached.join(', ')}`);
  return lines;
}
