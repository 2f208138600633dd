/**
 * `npm run benchmark -- features`: times every feature through the library, the gateway and the commands,
 * beside its peer. See slices.ts for the method, loads.ts for the loads and stages.ts for the systems.
 */
import { mkdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { integer, integerList, matching, type ValueType } from '../../config/values.ts';
import { BenchError } from '../../lib/cli/bench/errors.ts';
import { Harness, removeWorkDirectory } from '../../lib/cli/bench/harness.ts';
import { median, round3 } from '../../lib/cli/bench/stats.ts';
import { BENCH } from '../../lib/cli/syntax/bench.ts';
import { type Host, startHost } from '../host-process.ts';
import { PEER_OPTIONS, runInRotation, summarize } from '../slices.ts';
import { runStandalone } from '../standalone.ts';
import { THIS_BUILD } from '../this-build.ts';
import type { HostFeatures, HostOptions } from './host.ts';
import { FEATURES, type FeatureName } from './loads.ts';
import { type Peer, STAGES, type Stage, type StageName, type System } from './stages.ts';
import { type Cell, formatTable } from './table.ts';

type Application = Host & HostFeatures;
type Plan = {
  readonly features: readonly FeatureName[];
  readonly sizes: readonly number[];
  readonly levels: readonly number[];
  readonly seed: number;
  readonly listPeers: (stage: Stage) => readonly Peer[];
};

const HOST = fileURLToPath(new URL('./host.js', import.meta.url));
const DEFAULTS = { rounds: 3, seconds: 0.1 } as const;
/** The length of the warm-up of each load, in slices. A system's first load also compiles the code that all share. */
const WARM_UP_SLICES = { first: 30, later: 2 };
/** A command line has room for an argument of 128 KiB. */
const VALUE_BYTES_MAX = 120_000;
/** BullMQ is the part of Redis's driver that runs these. */
const QUEUE_FEATURES: readonly FeatureName[] = ['publish', 'job', 'result'];

const OPTIONS = {
  through: ['LIST', `any of ${Object.keys(STAGES).join(', ')} (default: all)`, listOf(STAGES)],
  rows: ['LIST', `any of ${Object.keys(FEATURES).join(', ')} (default: all)`, listOf(FEATURES)],
  sizes: [
    'LIST',
    'the sizes of values in bytes (default: 100,100000)',
    integerList(`sizes from 100 to ${VALUE_BYTES_MAX}`, [1, 9], integer(100, VALUE_BYTES_MAX)),
  ],
  outstanding: ['LIST', 'the numbers of concurrent callers (default: 1,16)', BENCH.outstanding[2]],
  seed: ['N', 'the seed of the values and keys (default: 1)', integer(0, 2 ** 31)],
  other: ['DIR', 'compare with this built raftmq checkout instead of the peers'],
  rounds: ['N', `slices per system and load (default: ${DEFAULTS.rounds})`, BENCH.rounds[2]],
  seconds: ['S', `length of a slice (default: ${DEFAULTS.seconds})`, BENCH.seconds[2]],
  data: BENCH.data,
  json: BENCH.json,
  ...PEER_OPTIONS,
} as const;

await runStandalone(
  {
    measures: 'every feature through the library, the gateway and the commands, beside its peer',
    options: OPTIONS,
    defaults: { ...DEFAULTS, outstanding: [1, 16] },
    clientMode: () => 'library',
  },
  async (harness, { through, rows, sizes, seed = 1, other, 'no-peers': noPeers }) => {
    const plan: Plan = {
      features: (rows?.split(',') ?? Object.keys(FEATURES)) as FeatureName[],
      sizes: sizes ?? [100, 100_000],
      levels: harness.options.outstanding,
      seed,
      listPeers: (stage) => (other ? [asPeer(stage, resolve(other))] : noPeers ? [] : stage.peers),
    };
    const cells: Cell[] = [];
    let isComplete = true;
    for (const stage of (through?.split(',') ?? Object.keys(STAGES)) as StageName[]) {
      // Each stage has a harness of its own, so that its servers do not run beside the next.
      const own = harness.use(new Harness(join(harness.directory, stage), harness.options));
      mkdirSync(own.directory);
      try {
        for await (const cell of measureStage(own, stage, plan)) cells.push(cell);
      } catch (error) {
        if (!(error instanceof BenchError)) throw error;
        harness.warn(`${error.message}\nthe remaining rows of ${stage} are left out`);
        isComplete = false;
      }
      await own.close();
      removeWorkDirectory(own.directory);
    }
    harness.printInfo(`\n${formatTable(cells)}`);
    return isComplete;
  },
);

function listOf(table: object): ValueType<string> {
  const names = Object.keys(table).join('|');
  return matching(`a list of ${names}`, new RegExp(`^(?:${names})(?:,(?:${names}))*$`));
}

function asPeer(stage: Stage, checkout: string): Peer {
  return { name: basename(checkout), start: (harness) => stage.start(harness, checkout, 'other') };
}

async function* measureStage(harness: Harness, stage: StageName, plan: Plan): AsyncGenerator<Cell> {
  const start = (name: string, system: System): Promise<Application> =>
    startHost(harness, name, HOST, { ...system, seed: plan.seed } satisfies HostOptions);
  const system = await STAGES[stage].start(harness, THIS_BUILD, 'raftmq');
  const own = await start('raftmq', system);
  const peers: Application[] = [];
  for (const { name, features, start: startPeer } of plan.listPeers(STAGES[stage])) {
    if (features?.every((it) => !plan.features.includes(it))) continue;
    const peer = await startPeer(harness);
    if (peer === null) harness.printInfo(`${name} is not installed, so it is left out`);
    else peers.push(await start(name, peer));
  }
  // Concurrent processes would measure only the number of cores.
  const isPerProcess = 'isPerProcess' in system.backend;
  const levels = isPerProcess ? [1] : plan.levels;
  const warm = new Set<Application>();
  for (const feature of plan.features.filter((it) => own.features.includes(it))) {
    const peer = peers.find(({ features }) => features.includes(feature));
    const sides = peer ? [own, peer] : [own];
    for (const bytes of plan.sizes.slice(0, FEATURES[feature].hasNoValue && 1)) {
      for (const outstanding of levels) {
        const load = `${feature}:${bytes}:${outstanding}`;
        for (const side of sides) {
          const slices = WARM_UP_SLICES[warm.has(side) || isPerProcess ? 'later' : 'first'];
          await side.runSlice(load, slices * harness.options.seconds);
          warm.add(side);
        }
        yield await measureCell(harness, { stage, feature, bytes, outstanding }, load, sides);
      }
    }
  }
}

/** Prints the medians, and the ratios of raftmq to its peer. The CPU time includes the application's. */
async function measureCell(
  harness: Harness,
  place: Omit<Cell, 'ops_per_s'>,
  load: string,
  sides: readonly Application[],
): Promise<Cell> {
  const { rounds, seconds } = harness.options;
  const [own = [], other] = await runInRotation(sides, rounds, (it) => it.runSlice(load, seconds));
  const ops_per_s = round3(median(own.map((slice) => slice.ops_per_s)));
  const cell = { ...place, ops_per_s, cpu_us: summarize(own, own).server_us };
  const text = `${`${place.stage} ${load}`.padEnd(28)} ${Math.round(ops_per_s)}/s, ${cell.cpu_us} µs`;
  if (other === undefined) {
    harness.printResult(cell, text);
    return cell;
  }
  const { system } = sides[1] as Application;
  const peer = system === 'Redis' && QUEUE_FEATURES.includes(place.feature) ? 'BullMQ' : system;
  const { ratio, quartiles, cpu_ratio } = summarize(own, other);
  harness.printResult(
    { ...cell, peer, ratio, quartiles, cpu_ratio },
    `${text.padEnd(52)} raftmq / ${peer}: rate ${ratio} (${quartiles.join(' to ')}), CPU time ${cpu_ratio}`,
  );
  return { ...cell, peer, ratio };
}
