/**
 * Shows that each kind of fault takes effect while every workload and its checker are running. The faults
 * follow each other, because the dense schedule of a random run often lets no job or lock through.
 */

import test from 'ava';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { FAULT_NAMES, type Fault } from '../../../lib/sim/faults/kinds.ts';
import type { FaultAction } from '../../../lib/sim/faults/schedule.ts';
import { isSpare, SPARES } from '../../../lib/sim/identity.ts';
import { applyPlanChanges, FINAL_FAULTS, type Plan } from '../../../lib/sim/plan.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { machineSystem } from '../../sim/built-in-systems.ts';
import { type CoveragePoint, countLogCoverage } from '../../sim/coverage.ts';
import { generateFullSchedule } from '../../sim/faults/schedule.ts';
import { queueSystem } from '../../sim/kv-system.ts';
import { runPlan } from '../../sim/run-seed.ts';
import { ELECTION_MS_MAX, quietPlan } from '../../sim/scenarios/cluster.ts';
import type { BuiltInSystem } from '../../sim/simulation.ts';
import { type FullSimulation, NEW_SIMULATIONS } from '../../sim/simulation.ts';

const SIZE = 3;
const GAP_MS = 1.25 * ELECTION_MS_MAX;
const RUNS_MAX = 8;
const TIMEOUT_MS = 900_000;
/** These turn off the checks that need accurate clocks, so they get a run of their own. */
const CLOCK_FAULTS: readonly Fault[] = ['drift', 'jump'];
const MESSAGE_FAULTS = {
  drop: 0.01,
  duplicate: 0.01,
  late: 0.005,
  beats: 0.05,
  deaf: 1,
  corrupt: 0.01,
};
const EVERY_WORKLOAD = {
  hasTransactions: true,
  hasSessions: true,
  hasLeases: true,
  hasPrograms: true,
  hasChannels: true,
  isWatched: true,
};

function scheduleInTurn(seed: number, faults: readonly Fault[]): readonly FaultAction[] {
  const options = {
    size: SIZE,
    troubleMs: 1,
    electionMsMax: ELECTION_MS_MAX,
    actions: 2000,
    without: [],
  };
  const pool = generateFullSchedule(derivePrng(seed, 'every fault'), options).filter(
    ({ fault, whom }) =>
      fault === 'join' || fault === 'remove' ? whom.id === SPARES[0] : !isSpare(whom.id),
  );
  return faults
    .flatMap((kind) => pool.find(({ fault }) => fault === kind) ?? [])
    .map((action, i) => ({
      ...action,
      at: (i + 3) * GAP_MS,
      ...('ms' in action && { ms: GAP_MS }),
      ...('version' in action && { version: NEWEST_VERSION }),
    }));
}

function createPlan(seed: number, faults: readonly Fault[]): Plan {
  const actions = scheduleInTurn(seed, faults);
  const plan = quietPlan(SIZE, {
    seed,
    actions,
    troubleMs: (actions.length + 5) * GAP_MS,
    spares: SPARES.filter((id) => actions.some(({ whom }) => whom.id === id)),
    old: actions.flatMap(({ fault, whom }) => (fault === 'upgrade' ? [whom.id] : [])),
    drift: 0.02,
    network: { parts: MESSAGE_FAULTS },
    snapshots: { everyEntries: 200, chunkBytes: 1 << 16 },
    disk: { segmentBytes: 4096 },
    clients: { ...EVERY_WORKLOAD, perConnection: 3, thinkMs: 100 },
  });
  const config = { ...plan.config, raft: { ...plan.config.raft, heartbeat: 50 } };
  return applyPlanChanges(
    { ...plan, config },
    { without: FAULT_NAMES.filter((it) => !faults.includes(it)) },
  );
}

/** Adds the faults and coverage points of the fault phase to `seen`, and returns the run's violation. */
async function runAndRecord(plan: Plan, system: BuiltInSystem, seen: Set<string>) {
  const record = (message: unknown): void => {
    const sim = message as FullSimulation;
    NEW_SIMULATIONS.unsubscribe(record);
    sim.eventQueue.after(plan.troubleMs, () => {
      const coverage = { ...sim.checker.coverage };
      countLogCoverage(coverage, sim.committed);
      for (const [name, count] of [sim.faults, coverage].flatMap(Object.entries))
        if (count > 0) seen.add(name);
    });
  };
  NEW_SIMULATIONS.subscribe(record);
  // The long jumps of the clocks come after the faults, and would only take time.
  const shortened = { ...system, expiring: undefined };
  return (await runPlan(plan, shortened)).violation;
}

/** The coverage points show that the workloads made progress between the faults. */
const SYSTEMS: readonly (readonly [string, BuiltInSystem, readonly CoveragePoint[]])[] = [
  [
    'the database',
    queueSystem,
    [
      'jobRedelivered',
      'singleAttemptLackedSpace',
      'poisonJobRan',
      'mirrorUpdated',
      'holdEnded',
      'channelMoved',
    ],
  ],
  ['a machine', machineSystem, ['machineCalled']],
];

for (const [name, system, points] of SYSTEMS) {
  test.serial(
    `every workload of ${name} keeps its promises under every kind of fault`,
    async (t) => {
      t.timeout(TIMEOUT_MS);
      const seen = new Set<string>(FINAL_FAULTS);
      const findMissing = <T extends string>(names: readonly T[]) =>
        names.filter((it) => !seen.has(it));
      for (let seed = 1; seed <= RUNS_MAX; seed += 1) {
        const missing = findMissing(FAULT_NAMES);
        if (missing.length === 0) break;
        const others = missing.filter((fault) => !CLOCK_FAULTS.includes(fault));
        const faults = others.length > 0 ? others : missing;
        t.log(`seed ${seed}: ${faults.join(' ')}`);
        t.is(await runAndRecord(createPlan(seed, faults), system, seen), null);
      }
      t.deepEqual(findMissing([...FAULT_NAMES, ...points]), []);
    },
  );
}
