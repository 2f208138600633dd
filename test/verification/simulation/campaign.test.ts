import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Counter } from '../../../examples/counter.ts';
import { createCounterSystem } from '../../../examples/simulate.ts';
import { parseCommandLine } from '../../../lib/cli/arguments.ts';
import { readSimulateOptions } from '../../../lib/cli/commands/simulate.ts';
import { SIMULATE } from '../../../lib/cli/options.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { type Applied, type Entry, type Subject, simulate } from '../../../lib/sim/index.ts';
import { generatePlan, type PlanChanges } from '../../../lib/sim/plan.ts';
import { type RunResult, runPlan, runSeed } from '../../../lib/sim/run-seed.ts';
import { formatReplayFlags } from '../../../lib/sim/shrink.ts';
import { ConfigError, StorageError } from '../../../lib/util/errors.ts';

/** Less trouble than a seed would have: there are many. */
const SHORT: PlanChanges = { troubleMs: 700 };
const FIRST_SEED = 5029;
const SEEDS = 16;

const met = new Set<string>();

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
  test.serial(`seed ${seed} breaks no rule`, async (t) => {
    const { violation, tally, faults } = await runSeed(seed, SHORT);
    t.is(violation, null);
    t.true(tally.elections > 0);
    for (const name of FAULT_NAMES) if (faults[name] > 0) met.add(name);
  });
}

test.serial(
  'C06 C07 C09–C11 C13 D14 D17 E02 E03 E21 K01–K27 L10 N10 P01–P11 R01 R03 R05–R07 R39 V01–V09: nearly all classes of faults take effect in them',
  (t) => {
    t.true(met.size > 0.8 * FAULT_NAMES.length, `only ${[...met]}`);
  },
);

const PLAY = join(import.meta.dirname, '../../../lib/sim/run-seed.js');

/** What a process of its own makes of a seed. */
async function playElsewhere(seed: number): Promise<string> {
  const program = `const { play } = await import(${JSON.stringify(PLAY)});
    process.stdout.write((await play(${seed}, ${JSON.stringify(SHORT)})).hash);`;
  const argv = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, argv, { timeout: 60_000 });
  return stdout;
}

test.serial(
  'the same seed plays the same run, here and in another process; another seed does not',
  async (t) => {
    const { hash } = await runSeed(13, SHORT);
    t.not((await runSeed(6, SHORT)).hash, hash);
    t.is(await playElsewhere(13), hash);
  },
);

test.serial(
  'a state machine of your own, and clients of it, are simulated as they are',
  async (t) => {
    const options = { firstSeed: 1, seeds: 3, changes: SHORT };
    const { failed, summary } = await simulate(createCounterSystem(), options);
    t.is(failed, null);
    t.true(Number(summary['operations']) > 100, `${summary['operations']} operations`);
  },
);

test.serial(
  'who looks at what ends by log time is shown each entry once, and when it was asked for',
  async (t) => {
    const shown: number[] = [];
    const watchLives: Subject<unknown>['watchLives'] = () => (entry, time) => {
      shown.push(entry.index);
      t.true(time.askedMs < time.now === (entry.id !== null), `entry ${entry.index}`);
      t.true(time.jumpedSince(0) >= time.jumpedSince(time.now));
      return entry.index === 20 ? 'it lived too short' : null;
    };
    const { violation } = await runPlan(generatePlan(1, { size: 3, keep: [] }), {
      ...createCounterSystem(),
      watchLives,
    });
    t.is(violation?.message, 'it lived too short');
    t.deepEqual(
      shown,
      Array.from({ length: 20 }, (_, i) => i + 1),
    );
  },
);

/** Lets go of every seventh entry. */
class Forgetful extends Counter {
  override apply(entries: readonly Entry[]): readonly Applied[] {
    return entries.flatMap((entry) => {
      const { sum } = this;
      const done = super.apply([entry]);
      if (entry.index % 7 === 0) this.sum = sum;
      return done;
    });
  }
}

test.serial(
  'a run that breaks a rule is made small, and its options play the small one again',
  async (t) => {
    const seed = 13;
    const changes = { ...SHORT, without: ['kill', 'drop'], keep: [0, 1, 2, 3, 4, 5] } as const;
    const system = createCounterSystem(() => new Forgetful());
    const { failed } = await simulate(system, { firstSeed: seed, seeds: 1, changes });
    if (!failed) return t.fail();
    const { whole, small } = failed;
    t.regex(whole.violation?.message ?? '', /the counter is wrong/);
    const { turns } = small.played.tally;
    t.true(turns < whole.tally.turns / 4, `${turns} of ${whole.tally.turns} turns`);
    t.is(small.played.plan.size, 1, 'one server is enough');
    t.deepEqual(small.changes.keep, [], 'and no trouble');
    for (const fault of changes.without) {
      t.true(small.changes.without?.includes(fault), `${fault} is not brought back`);
    }
    const options = formatReplayFlags(seed, small.changes).split(' ');
    const again: RunResult = await runPlan(
      generatePlan(seed, readSimulateOptions(parseCommandLine(options, SIMULATE)).changes),
      system,
    );
    t.is(again.hash, small.played.hash);
    t.is(again.violation?.message, small.played.violation?.message);
  },
);

test.serial('nobody may blame a disk that is well', async (t) => {
  const system = createCounterSystem();
  const { violation } = await runPlan(generatePlan(1, { size: 3, keep: [] }), {
    ...system,
    openMachine: (tables, plan) =>
      Object.assign(system.openMachine(tables, plan), {
        apply: () => {
          throw new StorageError('IO', 'no room');
        },
      }),
  });
  t.regex(violation?.message ?? '', /n\d blames its disk, which is well: .*no room/);
});

test('faults are left by the names that earlier versions gave them, too', (t) => {
  const leave = (names: string) =>
    readSimulateOptions(parseCommandLine(['--faults', names], SIMULATE)).changes.without;
  t.deepEqual(leave('stale,replay,kill'), leave('late,kill'));
  t.false(leave('stale')?.includes('late'));
});

const WRONG: readonly (readonly [line: string, problem: RegExp])[] = [
  ['--bogus', /^--bogus is no option/],
  ['--seed x', /^--seed x: allowed is an integer from 0/],
  ['--seed -1', /--seed/],
  ['--seeds 0', /^--seeds 0: allowed is an integer from 1/],
  ['--seeds 1.5', /^--seeds 1.5: allowed is an integer/],
  ['--seed 4294967295 --seeds 2', /^--seeds 2: the last seed is 4294967295/],
  ['--nodes 10', /^--nodes 10: allowed is an integer from 1 to 9/],
  ['--faults dorp', /^--faults dorp: did you mean drop\?/],
  ['--seed 1 --keep 1,x', /^--keep 1,x: allowed is none, or places/],
  ['--seed 1 --keep 9999', /^--keep 9999: the script of seed 1 has places 0 to \d+$/],
  ['--keep 1', /^--keep: .* --seed says which/],
  ['--seed 1 --seeds 2 --keep 1', /^--keep: .* --seed says which, alone/],
  ['--watch film', /^--watch film: allowed is one of diagram, svg, transcript, story/],
  ['--seed 1 --watch story --seeds 2', /^--seeds: not with --watch/],
  ['--seed 1 --watch story --seconds 2', /^--seconds: not with --watch/],
  ['--seed 1 --watch story --json', /^--json: not with --watch/],
  ['--seed 1 --watch story --twice', /^--twice: not with --watch/],
  ['--seed 1 --watch story --from 5', /^--from: only with --watch diagram or svg/],
  ['--seed 1 --to 5', /^--to: only with --watch diagram or svg/],
  ['--seed 1 --watch svg --from 5 --to 5', /^--from 5: it has to be before --to 5/],
];

for (const [line, problem] of WRONG) {
  test(`${line} cannot be played`, (t) => {
    const read = (): unknown => readSimulateOptions(parseCommandLine(line.split(' '), SIMULATE));
    const error = t.throws(read, { instanceOf: ConfigError });
    const [first = '', ...others] = error?.problems ?? [];
    t.regex(first, problem);
    t.deepEqual(others, []);
  });
}
