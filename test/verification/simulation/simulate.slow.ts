import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Counter } from '../../../examples/counter.ts';
import { createCounterSystem } from '../../../examples/simulate.ts';
import {
  type Applied,
  type Entry,
  type SystemUnderTest,
  simulate,
} from '../../../lib/sim/index.ts';
import { generatePlan, type PlanChanges } from '../../../lib/sim/plan.ts';
import { runWorkload } from '../../../lib/sim/run.ts';
import { ConfigError, StorageError } from '../../../lib/util/errors.ts';
import { formatReplayFlags, readSimulateOptions } from '../../sim/command/options.ts';
import { runSeed } from '../../sim/run-seed.ts';

/** A shortened fault phase, because this file runs many seeds. */
const SHORT: PlanChanges = { troubleMs: 700 };
const RUN_SEED = join(import.meta.dirname, '../../sim/run-seed.js');

/** Runs a seed in a child process and returns its fingerprint. */
async function runInChildProcess(seed: number): Promise<string> {
  const program = `const { runSeed } = await import(${JSON.stringify(RUN_SEED)});
    process.stdout.write((await runSeed(${seed}, ${JSON.stringify(SHORT)})).hash);`;
  const argv = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, argv, { timeout: 60_000 });
  return stdout;
}

test.serial(
  'a seed produces the same run in another process, and another seed does not',
  async (t) => {
    const { hash } = await runSeed(13, SHORT);
    t.not((await runSeed(5, SHORT)).hash, hash);
    t.is(await runInChildProcess(13), hash);
  },
);

test.serial('simulate() runs a custom state machine and workload', async (t) => {
  const options = { firstSeed: 1, seeds: 3, changes: SHORT };
  const { failed, summary } = await simulate(createCounterSystem(), options);
  t.is(failed, null);
  t.true(Number(summary['operations']) > 100, `${summary['operations']} operations`);
});

test.serial(
  'the lifetime checker receives each entry once, with the time of its request',
  async (t) => {
    const indexes: number[] = [];
    const watchLives: SystemUnderTest<unknown>['watchLives'] = () => (entry, time) => {
      indexes.push(entry.index);
      t.true(time.askedMs < time.now === (entry.id !== null), `entry ${entry.index}`);
      t.true(time.jumpedSince(0) >= time.jumpedSince(time.now));
      return entry.index === 20 ? 'expired too early' : null;
    };
    const { violation } = await runWorkload(generatePlan(1, { size: 3, keep: [] }), {
      ...createCounterSystem(),
      watchLives,
    });
    t.is(violation?.message, 'expired too early');
    t.deepEqual(
      indexes,
      Array.from({ length: 20 }, (_, i) => i + 1),
    );
  },
);

/** A faulty counter that discards the effect of every seventh entry. */
class LossyCounter extends Counter {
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
  'a failing run is shrunk, and the printed flags reproduce the shrunk run',
  async (t) => {
    const seed = 13;
    const changes = { ...SHORT, without: ['kill', 'drop'], keep: [0, 1, 2, 3, 4, 5] } as const;
    const system = createCounterSystem(() => new LossyCounter());
    const { failed } = await simulate(system, { firstSeed: seed, seeds: 1, changes });
    if (!failed) return t.fail();
    const { original, shrunk } = failed;
    t.regex(original.violation?.message ?? '', /the counter history is not linearizable/);
    const { turns } = shrunk.played.tally;
    t.true(turns < original.tally.turns / 4, `${turns} of ${original.tally.turns} turns`);
    t.is(shrunk.played.plan.size, 1, 'one node is enough');
    t.deepEqual(shrunk.changes.keep, [], 'no fault is needed');
    for (const fault of changes.without) {
      t.true(shrunk.changes.without?.includes(fault), `${fault} stays disabled`);
    }
    const options = formatReplayFlags(seed, shrunk.changes).split(' ');
    const again = await runWorkload(
      generatePlan(seed, readSimulateOptions(options).changes),
      system,
    );
    t.is(again.hash, shrunk.played.hash);
    t.is(again.violation?.message, shrunk.played.violation?.message);
  },
);

test.serial('a storage error without an injected disk fault is a violation', async (t) => {
  const system = createCounterSystem();
  const { violation } = await runWorkload(generatePlan(1, { size: 3, keep: [] }), {
    ...system,
    openMachine: (tables, plan) =>
      Object.assign(system.openMachine(tables, plan), {
        apply: () => {
          throw new StorageError('IO', 'no space');
        },
      }),
  });
  t.regex(
    violation?.message ?? '',
    /n\d reported a storage error without a disk fault: .*no space/,
  );
});

const INVALID_OPTIONS: readonly (readonly [line: string, problem: RegExp])[] = [
  ['--bogus', /^unknown option '--bogus'/],
  ['--seed x', /^--seed x: expected an integer from 0/],
  ['--seed -1', /--seed/],
  ['--seeds 0', /^--seeds 0: expected an integer from 1/],
  ['--seeds 1.5', /^--seeds 1.5: expected an integer/],
  ['--seed 4294967295 --seeds 2', /^--seeds 2: the range exceeds the maximum seed, 4294967295/],
  ['--nodes 10', /^--nodes 10: expected an integer from 1 to 9/],
  ['--faults dorp', /^--faults dorp: did you mean drop\?/],
  ['--seed 1 --keep 1,x', /^--keep 1,x: expected none, or indexes/],
  ['--seed 1 --keep 9999', /^--keep 9999: the script of seed 1 has actions 0 to \d+$/],
  ['--keep 1', /^--keep: requires --seed/],
  ['--seed 1 --seeds 2 --keep 1', /^--keep: requires --seed without --seeds/],
  ['--scenario lnks', /^--scenario lnks: did you mean links\?/],
  ['--scenario links --nodes 3', /^--nodes: cannot be combined with --scenario/],
  ['--scenario links --watch story', /^--scenario links: --watch shows one scenario/],
  ['--watch film', /^--watch film: expected one of diagram, svg, transcript, story/],
  ['--seed 1 --watch story --seeds 2', /^--seeds: cannot be combined with --watch/],
  ['--seed 1 --watch story --seconds 2', /^--seconds: cannot be combined with --watch/],
  ['--seed 1 --watch story --json', /^--json: cannot be combined with --watch/],
  ['--seed 1 --watch story --twice', /^--twice: cannot be combined with --watch/],
  ['--seed 1 --watch story --from 5', /^--from: requires --watch diagram or --watch svg/],
  ['--seed 1 --to 5', /^--to: requires --watch diagram or --watch svg/],
  ['--seed 1 --watch svg --from 5 --to 5', /^--from 5 must be less than --to 5/],
];

for (const [line, problem] of INVALID_OPTIONS) {
  test(`simulate rejects ${line}`, (t) => {
    const read = (): unknown => readSimulateOptions(line.split(' '));
    const error = t.throws(read, { instanceOf: ConfigError });
    const [first = '', ...others] = error?.problems ?? [];
    t.regex(first, problem);
    t.deepEqual(others, []);
  });
}
