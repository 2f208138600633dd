import fc from 'fast-check';
import { Changes, WatchJudge } from '../../../lib/sim/checkers/changes.ts';
import { keepServing } from '../../../lib/sim/checkers/latency.ts';
import { Peace } from '../../../lib/sim/checkers/liveness.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import { keyValues } from '../../../lib/sim/kv-system.ts';
import { drawPlan } from '../../../lib/sim/plan.ts';
import { type Played, play, playPlan } from '../../../lib/sim/run-seed.ts';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { Simulation } from '../../../lib/sim/simulation.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { watchScenario } from '../../unit/client/watch/scenario.ts';
import { ScenarioRunner, type ScenarioStep } from '../../unit/client/watch/scenario-runner.ts';
import type { Finding, Hunt } from './finding.ts';

/** The first seed and every so manieth after it are played twice, to see that they play alike. */
const AUDITED_EVERY = 10;
/** Hunts with clusters in trouble, one a seed. */
export const huntTrouble = seedAfterSeed(async (seed) => {
  const { violation, hash } = await play(seed);
  if (violation || seed % AUDITED_EVERY !== 1 || hash === (await play(seed)).hash) return violation;
  return new Violation('determinism', 'one seed plays two runs');
});

/** Hunts with programs that take turns, while their clocks are true and hardly anybody else asks. */
export const huntTurns = seedAfterSeed(async (seed) => {
  const plan = drawPlan(seed, { size: 3, connections: 1, calm: 20, without: ['jump', 'drift'] });
  const clients = { ...plan.clients, hasPrograms: true };
  return (await playPlan({ ...plan, clients }, keyValues)).violation;
});

/** Runs three nodes whose only fault is a partition at commit, which makes many leader changes cheap to simulate. */
export const huntFailover = seedAfterSeed(async (seed) => {
  const plan = drawPlan(seed, { size: 3, connections: 2, without: FAULT_NAMES });
  const ms = 2 * plan.settings.electionMsMax;
  const whom = { id: 1, leader: true };
  const actions = [1, 2, 3, 4].map((n) => ({ at: n * ms, whom, fault: 'commitCut', ms }) as const);
  const clients = { ...plan.clients, thinkMs: ms / 16, hasPrograms: false, isWatched: false };
  // Only single-threaded nodes serve quorum reads.
  const changes = { actions, clients, troubleMs: 6 * ms, spares: [], threadedPart: 0 };
  return (await playPlan({ ...plan, ...changes }, keyValues)).violation;
});

/** Hunts with clusters that nothing ails but what service.ts does to them. */
export const huntService = seedAfterSeed(async (seed) => {
  const size = seed % 2 === 0 ? 3 : 5;
  const plan = drawPlan(seed, { size, keep: [], connections: 1, without: FAULT_NAMES });
  const sim = new Simulation(plan, keyValues);
  const peace = new Peace(
    sim,
    sim.servers.filter(({ id }) => !isSpare(id)),
  );
  try {
    sim.start();
    await peace.settled();
    await keepServing(peace);
  } catch (reason) {
    sim.fail(reason);
  }
  return sim.violation;
});

/** Until one breaks a rule, or so much processor time is used up. */
function seedAfterSeed(broken: (seed: number) => Promise<Played['violation']>): Hunt {
  return async ({ firstSeed, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
      const violation = await broken(seed);
      if (violation) return { kind: violation.kind, rule: violation.message, seed };
    }
    return null;
  };
}

/** Stories of one seed. */
const STORIES = 100;

/** Hunts with bare watches: the shipped protocol, and nodes and a network that are no more than models. */
export const huntWatches: Hunt = async ({ firstSeed, seconds }) => {
  const endMs = cpuUsedMs() + seconds * 1000;
  for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
    for (const told of fc.sample(watchScenario, { seed, numRuns: STORIES })) {
      const finding = follow(told);
      if (finding !== null) return { ...finding, seed };
    }
  }
  return null;
};

type Told = typeof watchScenario extends fc.Arbitrary<infer T> ? T : never;

function follow({ steps, prefix, bufferBytes }: Told): Finding | null {
  const changes = new Changes();
  const judge = new WatchJudge(changes, prefix, `the watch of ${JSON.stringify(prefix)}`, 0);
  const player = new ScenarioRunner(prefix, 0, bufferBytes, true);
  const look = (): void => {
    for (const change of player.cluster.changeLog.slice(changes.rev)) changes.add(change);
    for (const item of player.consumed.splice(0)) judge.hands(item);
  };
  try {
    for (const step of steps) {
      player.run(step as ScenarioStep);
      look();
    }
    player.settle();
    look();
  } catch (error) {
    return {
      kind: error instanceof InvariantViolation ? 'invariant' : 'crash',
      rule: String(error),
    };
  }
  return judge.missing === null ? null : { kind: 'liveness', rule: judge.missing };
}
