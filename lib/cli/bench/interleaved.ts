import type { RaftmqCluster } from './cluster.ts';
import type { Frame } from './harness.ts';
import { type Level, levelOf, median, mediansOf, rounded, TIMES, tableOf } from './measure.ts';
import { BenchFault } from './work-directory.ts';

/** One of the clusters that are compared, and the client library to go through, if any (drivers.ts). */
export type Side = {
  readonly name: string;
  readonly cluster: Pick<RaftmqCluster, 'addresses' | 'leader' | 'pid' | 'keyFile' | 'death'>;
  readonly library?: string | undefined;
  /** How many keys the load is spread over, if that is what is compared; else as the options say. */
  readonly keys?: number | undefined;
};

/** Before a turn counts: the compiler is to have seen what is hot, in the new process of a load as well. */
const WARM_UP_MS = 3000;

/** Figures of a side are medians of its turns; processor time is in µs an operation, NaN if the system does not tell. */
const TABLE = tableOf('side', 'ops_per_s', ...TIMES, 'leader_us', 'followers_us', 'load_us');

/** One turn of a side, and the processor time that nodes and load took meanwhile, in µs. */
type Turn = Level & Readonly<Record<'operations' | 'leader' | 'followers' | 'load', number>>;

/**
 * Puts the same load on two clusters that stand side by side, by turns, a few seconds each. What else
 * happens on the machine changes more slowly than that, so it befalls both of a pair, and the median of
 * the ratios of all pairs is what tells the two apart.
 *
 * @throws {BenchFault} if operations fail: then figures prove nothing.
 */
export async function compareByTurns(frame: Frame, sides: readonly [Side, Side]): Promise<void> {
  const { op, rounds, seconds, size, outstanding: levels } = frame.options;
  const names = sides.map(({ name }) => name);
  frame.say(`${names.join(' and ')} by turns, ${rounds} of ${seconds} s each`);
  // a put of a key that is there already costs something else than one of a new key
  if (op !== 'put' || sides.some(({ keys }) => keys !== undefined))
    for (const { cluster, library, keys = frame.options.keys } of sides)
      await frame.fill(cluster, { library, workload: { keys } });
  // clusters that have just been started compile their hot code
  for (const side of sides) await takeTurn(frame, side, levels[0] ?? 1);
  for (const outstanding of levels) {
    const turns: readonly [Turn[], Turn[]] = [[], []];
    for (let round = 0; round < rounds; round += 1) {
      // whoever comes second in a pair comes first in the next one
      for (const i of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const))
        turns[i].push(await takeTurn(frame, sides[i], outstanding));
    }
    const ratios = turns[0].map((turn, i) => (turns[1][i] as Turn).ops_per_s / turn.ops_per_s);
    const figures = turns.map((its, i) => figuresOf(names[i] as string, its));
    const ratio = median(ratios);
    const sorted = ratios.toSorted((a, b) => a - b);
    const outside = Math.floor((rounds - 1) / 4);
    const quartiles = [outside, -1 - outside].map((place) => sorted.at(place) ?? Number.NaN);
    const spread = quartiles.map((quartile) => quartile.toFixed(2)).join(' to ');
    const record = {
      op,
      size,
      first: names[0],
      second: names[1],
      outstanding,
      pairs: rounds,
      ratio,
      quartiles,
      hasFailed: false,
      sides: figures,
      ops_per_s: figures.map((side) => side.ops_per_s),
      p50_ms: figures.map((side) => side.p50_ms),
      p99_ms: figures.map((side) => side.p99_ms),
    };
    const head = `\n${outstanding} outstanding, ${names[1]} against ${names[0]}: ${ratio.toFixed(2)} times as much (half from ${spread})`;
    frame.figures(record, [head, TABLE.head, ...figures.map(TABLE.row)].join('\n'));
  }
}

async function takeTurn(frame: Frame, side: Side, outstanding: number): Promise<Turn> {
  const { name, cluster, library, keys = frame.options.keys } = side;
  const measureMs = 1000 * frame.options.seconds;
  const timed = { warmUpMs: Math.min(WARM_UP_MS, measureMs), measureMs };
  const pids = cluster.addresses.map(({ id }) => cluster.pid(id));
  const job = { library, workload: { keys }, outstanding, timed, watched: pids };
  const report = await frame.load(cluster, job);
  const level = levelOf('raftmq', { ...frame.options, library, keys }, outstanding, report);
  const failed = Object.keys(level.failures).join();
  if (failed !== '') throw new BenchFault(`${name}: some operations failed: ${failed}`);
  const { watched, operations, elapsedMs, endpoint } = report;
  const leader = watched[cluster.addresses.findIndex(({ client }) => client === endpoint)] ?? 0;
  const followers = watched.reduce((sum, one) => sum + one, 0) - leader;
  return { ...level, operations, leader, followers, load: level.driver_cpu * elapsedMs * 1000 };
}

/** Processor time is that of all turns together: one alone says little on a busy machine. */
function figuresOf(side: string, turns: readonly Turn[]) {
  const sum = (name: 'operations' | 'leader' | 'followers' | 'load'): number =>
    turns.reduce((all, turn) => all + turn[name], 0);
  const each = (name: 'leader' | 'followers' | 'load'): number =>
    rounded(sum(name) / sum('operations'));
  return {
    side,
    keys: turns[0]?.keys,
    library: turns[0]?.library,
    ...mediansOf(turns),
    leader_us: each('leader'),
    followers_us: each('followers'),
    load_us: each('load'),
  };
}
