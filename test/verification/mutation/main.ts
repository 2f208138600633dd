import { parseScriptArgs } from '../../support/script-arguments.ts';
import {
  checkBaseline,
  type EvaluationOptions,
  evaluateMutant,
  type MutantResult,
} from './evaluate.ts';
import { interleaveGroups, selectMutants } from './registry.ts';
import { computeScore, formatResult, formatScore } from './report.ts';

/**
 * Evaluates each mutant in its own process, and prints the mutation score:
 *
 *     npm run check -- mutants --only reads,half-of-the-votes-wins --detectors sim --seconds 60 --jobs 2
 *
 * `--only` takes mutant and group names. `--seconds` is the budget for each detector of each
 * mutant. With `--minutes`, the groups are interleaved and no mutant starts after that time. Exits
 * with 1 if a mutant survives, which indicates a gap in the detectors.
 */
const { values } = parseScriptArgs({
  options: {
    only: { type: 'string', default: '' },
    detectors: { type: 'string', default: '' },
    seconds: { type: 'string', default: '60' },
    minutes: { type: 'string' },
    'first-seed': { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    json: { type: 'boolean', default: false },
  },
});
const MS_PER_MINUTE = 60_000;
const abort = new AbortController();
// Also stop when a parent with an IPC channel, such as a test, exits.
for (const end of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(end, () => abort.abort());
process.channel?.unref();

const results: MutantResult[] = [];
const options: EvaluationOptions = {
  detectors: splitList(values.detectors),
  seconds: Number(values.seconds),
  firstSeed: Number(values['first-seed']),
  signal: abort.signal,
};
const endMs =
  performance.now() + Number(values.minutes ?? Number.POSITIVE_INFINITY) * MS_PER_MINUTE;
const mutants = selectMutants(splitList(values.only));
const waiting = values.minutes === undefined ? [...mutants] : interleaveGroups(mutants);
const print = (line: string): void => {
  if (!values.json) console.log(line);
};
try {
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
  await checkBaseline(results, options);
} catch (reason) {
  if (!abort.signal.aborted) throw reason;
  process.exitCode = 130;
}
const score = computeScore(results);
if (values.json) {
  const report = { ...score, left: waiting.length, mutants: results.map(toJson) };
  console.log(JSON.stringify(report, null, 2));
}
for (const line of formatScore(score)) print(line);
if (waiting.length > 0)
  print(`${waiting.length} mutants were not run because the time limit was reached`);
if (score.survivors.length > 0) process.exitCode ??= 1;

/** Evaluates waiting mutants one at a time. */
async function work(): Promise<void> {
  while (performance.now() < endMs) {
    const next = waiting.shift();
    if (!next) break;
    const result = await evaluateMutant(next, options);
    results.push(result);
    print(formatResult(result));
  }
}

function splitList(list: string): readonly string[] {
  return list.split(',').filter(Boolean);
}

function toJson({ mutant, detectors, finding, isReached, cpuMs }: MutantResult): object {
  const { name, group } = mutant;
  return { name, group, detectors, isReached, killed: finding !== null, ...finding, cpuMs };
}
