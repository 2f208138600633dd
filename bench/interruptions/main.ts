/**
 * `npm run benchmark -- interruptions`: compares rules for interrupted jobs in a model. Each cell has three means:
 * the restarts, the sound jobs that became dead letters, and the minutes until every sound job had ended.
 */
import { printLine } from '../../lib/cli/terminal.ts';
import { runScript } from '../standalone.ts';
import { ModelRun, type Result, type Rule, type Situation } from './model.ts';
import { RULES } from './rules.ts';
import { SITUATIONS } from './situations.ts';

const SEEDS = 50;

function measure(rule: Rule, situation: Situation): string {
  const results = Array.from({ length: SEEDS }, (_, i) =>
    new ModelRun(rule, situation, i + 1).finish(),
  );
  const mean = (field: keyof Result): number =>
    results.reduce((sum, result) => sum + result[field], 0) / SEEDS;
  if (mean('endedAt') === Infinity) return 'never';
  return `${mean('restarts').toFixed(0)}, ${mean('killed').toFixed(2)}, ${(mean('endedAt') / 60).toFixed(0)}`;
}

await runScript('Compares rules for interrupted jobs in a model', {}, async () => {
  printLine(`| Situation | ${Object.keys(RULES).join(' | ')} |`);
  printLine(`|---|${'---|'.repeat(Object.keys(RULES).length)}`);
  for (const [name, situation] of Object.entries(SITUATIONS)) {
    const cells = Object.values(RULES).map((rule) => measure(rule, situation));
    printLine(`| ${name} | ${cells.join(' | ')} |`);
  }
  return 0;
});
