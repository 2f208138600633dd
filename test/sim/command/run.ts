import type { SimulationFailure } from '../../../lib/sim/campaign.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { PlanChanges } from '../../../lib/sim/plan.ts';
import { plural } from '../../../lib/util/plural.ts';
import { FullCampaign } from '../campaign.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS } from '../coverage.ts';
import type { ScenarioResult } from '../run-scenario.ts';
import { getScenariosOfSeed } from '../scenarios/catalog.ts';
import { renderRun, summarizeRun, transcribeRun } from '../scenarios/trace/trace-run.ts';
import type { SimulateOptions } from './options.ts';
import { formatReplayFlags } from './options.ts';

const PROGRESS_INTERVAL_MS = 2000;
/** The number of trace lines to print from the end of a run. */
const TRACE_LINES = 60;

/**
 * Runs deterministic simulations, or displays one run with `--watch`.
 *
 * @returns 1 if a run violated an invariant or was not deterministic, or if a fault or coverage
 * point was too rare.
 */
export async function run(options: SimulateOptions): Promise<number> {
  const { firstSeed: seed, changes, watchMode, span } = options;
  if (watchMode === null) return simulate(options);
  const target = { seed, changes, scenario: options.scenarios?.[0] };
  if (watchMode === 'transcript') await transcribeRun(target, printLine);
  else if (watchMode === 'story') printLine((await summarizeRun(target, TRACE_LINES)).join('\n'));
  else printLine(await renderRun(target, watchMode === 'svg' ? 'svg' : 'text', span));
  return 0;
}

function printLine(text: string): void {
  process.stdout.write(`${text}\n`);
}

async function simulate(options: SimulateOptions): Promise<number> {
  const { json } = options;
  const campaign = new FullCampaign();
  const failed = await runSeeds(campaign, options);
  if (failed) {
    const { text, ...details } = failed;
    printLine(json ? JSON.stringify({ ok: false, failed: details, ...campaign.summary() }) : text);
    return 1;
  }
  const rare = [...campaign.idleFaults, ...campaign.missedCoverage];
  const ok = rare.length === 0;
  printLine(json ? JSON.stringify({ ok, ...campaign.summary() }) : formatSummary(campaign));
  if (!ok) console.error(`insufficient coverage; these occurred too rarely: ${rare.join(', ')}`);
  return ok ? 0 : 1;
}

/** The text for the terminal, and the fields for `--json`. */
type FailureReport = { readonly text: string; readonly [field: string]: unknown };

/** Runs the random run and the scenarios of each seed, until one fails or a limit is reached. */
async function runSeeds(
  campaign: FullCampaign,
  options: SimulateOptions,
): Promise<FailureReport | null> {
  const { firstSeed, seeds, seconds, changes, twice, scenarios } = options;
  const print = options.json ? () => {} : printLine;
  // Scenarios have plans of their own, so they cannot honor options such as --nodes.
  const isPlanChanged = Object.keys(changes).length > 0;
  let lastProgressAt = performance.now();
  for (let seed = firstSeed; seed < firstSeed + seeds && campaign.seconds < seconds; seed += 1) {
    if (!scenarios) {
      const failed = await campaign.run(
        { firstSeed: seed, seeds: 1, changes, twice },
        ({ violation }, isShrinking) => {
          if (violation) print(`seed ${seed} violates an invariant: ${violation.message}`);
          if (isShrinking) print('shrinking…');
        },
      );
      if (failed) return describeFailure(failed, changes);
    }
    const selected = scenarios ?? (isPlanChanged ? [] : getScenariosOfSeed(seed));
    const failed = await campaign.runScenarios(selected, seed, twice);
    if (failed) return describeScenarioFailure(failed);
    if (performance.now() - lastProgressAt < PROGRESS_INTERVAL_MS) continue;
    lastProgressAt = performance.now();
    print(`seed ${seed}: ${formatTotals(campaign)}`);
  }
  return null;
}

/** A run that is not deterministic fails only if it runs twice. */
function formatReplayCommand(flags: string, kind: string | undefined): string {
  return `npm run simulate -- ${flags}${kind === 'determinism' ? ' --twice' : ''}`;
}

async function describeScenarioFailure({
  seed,
  scenario,
  violation,
  sim,
}: ScenarioResult): Promise<FailureReport> {
  const { name, title } = scenario;
  const [kind, rule] = [violation?.kind, violation?.message];
  const trace = sim ? await summarizeRun({ seed, scenario }, TRACE_LINES) : [];
  const replay = formatReplayCommand(`--seed ${seed} --scenario ${name}`, kind);
  const text = [
    `seed ${seed} violates an invariant: ${rule}`,
    ...trace,
    `\nThe scenario is "${title}". To reproduce the run:\n  ${replay}`,
  ].join('\n');
  const turns = sim?.counters.turns ?? 0;
  return {
    seed,
    scenario: name,
    kind,
    rule,
    replay,
    replay_whole: replay,
    runs_to_shrink: 0,
    turns,
    trace,
    text,
  };
}

async function describeFailure({ original, shrunk }: SimulationFailure, changes: PlanChanges) {
  const { seed, violation } = original;
  const { turns } = shrunk.played.tally;
  const trace = await summarizeRun({ seed, changes: shrunk.changes }, TRACE_LINES);
  const formatCommand = (changed: PlanChanges): string =>
    formatReplayCommand(formatReplayFlags(seed, changed), violation?.kind);
  const [replay, replay_whole] = [formatCommand(shrunk.changes), formatCommand(changes)];
  const isShrunk = shrunk.runs > 0;
  return {
    seed,
    kind: violation?.kind,
    rule: violation?.message,
    replay,
    replay_whole,
    runs_to_shrink: shrunk.runs,
    turns,
    trace,
    text: `${trace.join('\n')}

${plural(turns, 'turn')} in total. To reproduce the ${isShrunk ? 'shrunk run' : 'run'}:
  ${replay}
Use --watch transcript, story, diagram or svg to inspect it.${isShrunk ? ` To reproduce the original run:\n  ${replay_whole}` : ''}`,
  };
}

function formatTotals({ total, seconds, scenarioRuns }: FullCampaign): string {
  if (total.seeds === 0) return `${plural(scenarioRuns, 'scenario')} in ${seconds.toFixed(1)} s`;
  const { seeds, events, operations, elections, simulatedMs } = total;
  const hours = (simulatedMs / 3_600_000).toFixed(2);
  const formatWithNoun = (count: number, noun: string): string =>
    plural(count, noun, formatCount(count));
  return `${plural(seeds, 'run')}, ${formatWithNoun(events, 'event')}, ${formatWithNoun(operations, 'request')}, ${formatWithNoun(elections, 'leader')}, ${hours} simulated hours in ${seconds.toFixed(1)} s`;
}

function formatSummary(campaign: FullCampaign): string {
  const { seeds, events, elections } = campaign.total;
  if (seeds === 0) return `no invariant was violated: ${formatTotals(campaign)}`;
  const perMinute = (count: number): string => formatCount((count / campaign.cpuSeconds) * 60);
  const faults = FAULT_NAMES.map((name) => {
    const share = `${Math.round(campaign.faultRate(name) * 100)} %`;
    return `  ${name.padEnd(10)} ${formatCount(campaign.faults[name]).padStart(10)}  in ${share.padStart(5)} of runs`;
  });
  const coverage = COVERAGE_POINT_NAMES.map((name) => {
    return `  ${formatCount(campaign.coverage[name]).padStart(9)}  ${COVERAGE_POINTS[name]}`;
  });
  return `no invariant was violated: ${formatTotals(campaign)}
per CPU minute: ${perMinute(events)} events, ${perMinute(seeds)} seeds, ${perMinute(elections)} leaders
runs on small disks: ${formatCount(campaign.smallDiskRuns)}
scenarios: ${formatCount(campaign.scenarioRuns)}

faults injected:
${faults.join('\n')}

coverage:
${coverage.join('\n')}`;
}

function formatCount(count: number): string {
  return Math.round(count).toLocaleString('en');
}
