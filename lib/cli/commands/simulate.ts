import { Campaign, type SimulationFailure } from '../../sim/campaign.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS } from '../../sim/coverage.ts';
import { FAULT_NAMES, type Fault } from '../../sim/faults/kinds.ts';
import { kvSystem } from '../../sim/kv-system.ts';
import { generatePlan, type PlanChanges } from '../../sim/plan.ts';
import { runSeed } from '../../sim/run-seed.ts';
import { formatReplayFlags } from '../../sim/shrink.ts';
import { renderRun, summarizeRun } from '../../sim/trace/trace-run.ts';
import { TranscriptTracer } from '../../sim/trace/tracer.ts';
import { readAll, refuse } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import type { Arguments } from '../arguments.ts';
import { SEED_MAX, SIMULATE, valuesOf } from '../options.ts';
import { say, warn } from '../terminal.ts';

/** Between two lines of progress. */
const PROGRESS_MS = 2000;
/** The last of what happened, of a run that failed. */
const STORY_LINES = 60;

/** @returns 1 if a run broke a rule or was not the same twice, or if faults hardly ever took effect. */
export async function run(given: Arguments): Promise<number> {
  const options = readSimulateOptions(given);
  const { firstSeed: seed, changes, shown, span } = options;
  if (shown === null) return simulate(options);
  if (shown === 'transcript') {
    const { violation } = await runSeed(seed, changes, [new TranscriptTracer(say)]);
    if (violation) say(`${violation.kind}: ${violation.message}`);
  } else if (shown === 'story')
    say((await summarizeRun({ seed, changes }, STORY_LINES)).join('\n'));
  else say(await renderRun({ seed, changes }, shown === 'svg' ? 'svg' : 'text', span));
  return 0;
}

async function simulate(options: SimulateOptions): Promise<number> {
  const { json } = options;
  const campaign = new Campaign();
  let progressMs = performance.now();
  const failed = await campaign.run(kvSystem, options, ({ seed, violation }) => {
    if (json) return;
    if (violation)
      return say(`seed ${seed} breaks a rule: ${violation.message}\nmaking it small …`);
    if (performance.now() - progressMs < PROGRESS_MS) return;
    progressMs = performance.now();
    say(`seed ${seed}: ${headOf(campaign)}`);
  });
  if (failed) {
    const { text, ...told } = await tellFailure(failed, options.changes);
    say(json ? JSON.stringify({ ok: false, failed: told, ...campaign.summary() }) : text);
    return 1;
  }
  const rare = [...campaign.idleFaults, ...campaign.missedCoverage];
  const ok = rare.length === 0;
  say(json ? JSON.stringify({ ok, ...campaign.summary() }) : summaryOf(campaign));
  if (!ok) warn(`too rare to prove anything: ${rare.join(', ')}`);
  return ok ? 0 : 1;
}

async function tellFailure({ whole, small }: SimulationFailure, changes: PlanChanges) {
  const { seed, violation } = whole;
  const { turns } = small.played.tally;
  const trace = await summarizeRun({ seed, changes: small.changes }, STORY_LINES);
  const replay = `npm run simulate -- ${formatReplayFlags(seed, small.changes)}`;
  const replay_whole = `npm run simulate -- ${formatReplayFlags(seed, changes)}`;
  return {
    seed,
    kind: violation?.kind,
    rule: violation?.message,
    replay,
    replay_whole,
    runs_to_shrink: small.runs,
    turns,
    trace,
    text: `${trace.join('\n')}

${turns} turns in all. To play it again:
  ${replay}
add --watch transcript, story, diagram or svg to look at it; the whole run:
  ${replay_whole}`,
  };
}

function headOf({ total, seconds }: Campaign): string {
  const { seeds, events, operations, elections, simulatedMs } = total;
  const hours = (simulatedMs / 3_600_000).toFixed(2);
  return `${seeds} runs, ${grouped(events)} events, ${grouped(operations)} requests, ${grouped(elections)} leaders, ${hours} simulated hours in ${seconds.toFixed(1)} s`;
}

function summaryOf(campaign: Campaign): string {
  const { seeds, events, elections } = campaign.total;
  const minute = (count: number): string => grouped((count / campaign.cpuSeconds) * 60);
  const faults = FAULT_NAMES.map((name) => {
    const part = `${Math.round(campaign.faultRate(name) * 100)} %`;
    return `  ${name.padEnd(10)} ${grouped(campaign.faults[name]).padStart(10)}  in ${part.padStart(5)} of the runs`;
  });
  const places = COVERAGE_POINT_NAMES.map((name) => {
    return `  ${grouped(campaign.coverage[name]).padStart(9)}  ${COVERAGE_POINTS[name]}`;
  });
  return `no rule was broken: ${headOf(campaign)}
a minute of one processor: ${minute(events)} events, ${minute(seeds)} seeds, ${minute(elections)} leaders
faults that took effect:
${faults.join('\n')}
what runs came to:
${places.join('\n')}`;
}

function grouped(count: number): string {
  return Math.round(count).toLocaleString('en');
}

/** Played if nothing else is asked for, in s. */
const SECONDS = 20;

type SimulateOptions = ReturnType<typeof readSimulateOptions>;

export function readSimulateOptions({ options }: Pick<Arguments, 'options'>) {
  const { given, without } = readAll({
    given: () => valuesOf(options, SIMULATE),
    without: () => withoutIn(options),
  });
  const { seed, seeds, seconds, watch: shown = null, from: fromMs, to: toMs } = given;
  const { nodes: size, trouble: troubleMs, connections, calm } = given;
  const keep = given.keep?.split(',').flatMap((place) => (place === 'none' ? [] : Number(place)));
  const changes = defined({ size, without, keep, troubleMs, connections, calm });
  const isOne = seed !== undefined && seeds === undefined && seconds === undefined;
  const problems = findConflicts(options, shown, isOne);
  if (seed !== undefined && seeds !== undefined && seed + seeds - 1 > SEED_MAX)
    problems.push(`--seeds ${seeds}: the last seed is ${SEED_MAX}`);
  if (problems.length === 0 && seed !== undefined) problems.push(...findMissing(seed, changes));
  if ((fromMs ?? -1) >= (toMs ?? Infinity))
    problems.push(`--from ${fromMs}: it has to be before --to ${toMs}`);
  if (problems.length > 0) refuse(...problems);
  return {
    firstSeed: seed ?? 1,
    seeds: seeds ?? (isOne || shown !== null ? 1 : Infinity),
    seconds: seconds ?? (seeds !== undefined || isOne ? Infinity : SECONDS),
    changes,
    json: given.json ?? false,
    twice: given.twice ?? false,
    shown,
    span: defined({ fromMs, toMs }),
  };
}

function defined<T extends object>(record: T): { [Name in keyof T]?: NonNullable<T[Name]> } {
  const members = Object.entries(record).filter(([, value]) => value !== undefined);
  return Object.fromEntries(members) as { [Name in keyof T]?: NonNullable<T[Name]> };
}

/** Options that say nothing with what else was asked for. */
function findConflicts(
  options: Readonly<Record<string, string>>,
  shown: string | null,
  isOne: boolean,
): string[] {
  const isDrawn = shown === 'diagram' || shown === 'svg';
  const conflicts: readonly (readonly [is: boolean, names: readonly string[], why: string])[] = [
    [
      shown !== null,
      ['seeds', 'seconds', 'twice', 'json'],
      'not with --watch, which shows one run',
    ],
    [!isDrawn, ['from', 'to'], 'only with --watch diagram or svg'],
    [!isOne, ['keep'], 'places count in the script of one seed: --seed says which, alone'],
  ];
  return conflicts.flatMap(([is, names, why]) =>
    names.filter((name) => is && options[name] !== undefined).map((name) => `--${name}: ${why}`),
  );
}

/** Places that the script of a seed does not have. */
function findMissing(seed: number, { size, keep = [] }: PlanChanges): readonly string[] {
  const { length } = generatePlan(seed, size === undefined ? {} : { size }).actions;
  return keep
    .filter((place) => place >= length)
    .map((place) => `--keep ${place}: the script of seed ${seed} has places 0 to ${length - 1}`);
}

/** What earlier versions called mail that comes late, once more or to the next process. */
const FORMER = ['replay', 'stale'];

/** Only the named classes of faults are left. */
function withoutIn({ faults }: Readonly<Record<string, string>>): readonly Fault[] | undefined {
  if (faults === undefined) return undefined;
  const given = faults === 'none' ? [] : faults.split(',');
  const names = given.map((name) => (FORMER.includes(name) ? 'late' : name));
  const unknown = names.filter((name) => !FAULT_NAMES.some((known) => known === name));
  if (unknown.length === 0) return FAULT_NAMES.filter((name) => !names.includes(name));
  return refuse(...unknown.map((name) => `--faults ${name}: ${suggestion(name, FAULT_NAMES)}`));
}
