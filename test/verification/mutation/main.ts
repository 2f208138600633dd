import { parseArgs } from 'node:util';
import { beSureOfHunters, type Chased, type ChaseOptions, chase } from './evaluate.ts';
import { byTurns, choose } from './registry.ts';
import { scoreOf, tellChased, tellScore } from './report.ts';

/**
 * Has every mutant hunted in a process of its own, and tells the score:
 *
 *     npm run mutants -- --only reads,votes-of-half-are-enough --hunters sim --seconds 60 --jobs 2 --json
 *
 * `--only` takes names and chapters, and `--seconds` is for each hunter of a mutant. With `--minutes`
 * no mutant is begun after so long, and they come from all chapters by turns. Ends with 1 if a mutant
 * survives: then there is a hole in the simulators.
 */
const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    hunters: { type: 'string', default: '' },
    seconds: { type: 'string', default: '60' },
    minutes: { type: 'string' },
    'first-seed': { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    json: { type: 'boolean', default: false },
  },
});
const MS_PER_MINUTE = 60_000;
const ended = new AbortController();
// a parent that talks to it, as a test does, takes it along
for (const end of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(end, () => ended.abort());
process.channel?.unref();

const chased: Chased[] = [];
const options: ChaseOptions = {
  hunters: words(values.hunters),
  seconds: Number(values.seconds),
  firstSeed: Number(values['first-seed']),
  signal: ended.signal,
};
const endMs =
  performance.now() + Number(values.minutes ?? Number.POSITIVE_INFINITY) * MS_PER_MINUTE;
const mutants = choose(words(values.only));
const waiting = values.minutes === undefined ? [...mutants] : byTurns(mutants);
const tell = (line: string): void => {
  if (!values.json) console.log(line);
};
try {
  await beSureOfHunters(mutants, options);
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
} catch (reason) {
  if (!ended.signal.aborted) throw reason;
  process.exitCode = 130;
}
const score = scoreOf(chased);
if (values.json)
  console.log(
    JSON.stringify({ ...score, left: waiting.length, mutants: chased.map(plain) }, null, 2),
  );
for (const line of tellScore(score)) tell(line);
if (waiting.length > 0) tell(`time was over before ${waiting.length} others`);
if (score.survivors.length > 0) process.exitCode ??= 1;

/** Chases what is waiting, one after the other. */
async function work(): Promise<void> {
  while (performance.now() < endMs) {
    const next = waiting.shift();
    if (!next) break;
    const done = await chase(next, options);
    chased.push(done);
    tell(tellChased(done));
  }
}

function words(list: string): readonly string[] {
  return list.split(',').filter(Boolean);
}

function plain({ mutant, hunters, finding, isReached, cpuMs }: Chased): object {
  const { name, chapter } = mutant;
  return { name, chapter, hunters, isReached, killed: finding !== null, ...finding, cpuMs };
}
