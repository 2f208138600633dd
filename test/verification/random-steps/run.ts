import { isMember } from '../../../lib/raft/membership/quorum.ts';
import { CONVERGED_ELECTION_TIMEOUTS } from '../../../lib/sim/checkers/healed-cluster.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { toViolation, Violation } from '../../../lib/sim/violation.ts';
import { SETTINGS } from '../../unit/raft/builders.ts';
import { ACTIONS, propose } from './actions.ts';
import { NO_MESSAGE_FAULTS, StepCluster, TICK_MS } from './cluster.ts';

const FAULT_TICKS = (40 * SETTINGS.electionMsMax) / TICK_MS;

/**
 * Runs the bare `step` of a few nodes with random inputs and faults. Raft's safety properties must
 * hold in every turn, and the members must converge once the faults have ended.
 *
 * @returns the first violation, or null.
 */
export function runRandomSteps(seed: number, onTurn?: StepCluster['onTurn']): Violation | null {
  const cluster = new StepCluster(derivePrng(seed, 'steps'));
  if (onTurn) cluster.onTurn = onTurn;
  try {
    runFaultPhase(cluster);
    heal(cluster);
    checkConverges(cluster);
    return null;
  } catch (reason) {
    return toViolation(reason);
  }
}

function runFaultPhase(cluster: StepCluster): void {
  const { prng, nodes } = cluster;
  // Swarm testing: each run omits some actions and favors others, so that none masks another.
  const vary = (probability: number): number => probability * prng.pick([0, 0.3, 1, 1, 3]);
  const actions = ACTIONS.map(([action, probability]) => [action, vary(probability)] as const);
  actions.push([propose, prng.pick([0.03, 0.2, 0.4])]);
  const restartProbability = prng.pick([0.03, 0.5]);
  cluster.messageFaults = { drop: vary(0.05), duplicate: vary(0.05), late: vary(0.05) };
  for (let tick = 0; tick < FAULT_TICKS; tick += 1) {
    for (const [action, probability] of actions) {
      if (!prng.happens(probability)) continue;
      const { leaders, victim } = cluster;
      const targets = prng.pick([leaders, leaders, victim ? [victim] : [], nodes]);
      action(cluster, prng.pick(targets.length > 0 ? targets : nodes));
    }
    for (const node of nodes)
      if (!node.isUp && prng.happens(restartProbability)) node.restart(cluster.now);
    cluster.tick();
  }
}

function heal(cluster: StepCluster): void {
  cluster.partition = null;
  cluster.messageFaults = NO_MESSAGE_FAULTS;
  for (const node of cluster.nodes) {
    if (!node.isUp) node.restart(cluster.now);
    Object.assign(node, { blockedUntil: 0, syncProbability: 1, delayMs: 0 });
    cluster.submit(node, { kind: 'RoomChanged', room: null });
    cluster.submit(node, { kind: 'ReadyIndexChanged', index: Number.POSITIVE_INFINITY });
    for (const { id: peer } of cluster.nodes.filter((other) => other !== node)) {
      cluster.submit(node, { kind: 'LinkChanged', peer, up: true });
      cluster.submit(node, { kind: 'PingChanged', peer, up: true });
    }
  }
}

/** The members must first converge without new entries, which could hide a stalled replication. */
function checkConverges(cluster: StepCluster): void {
  runUntil(cluster, 'the members did not converge', () => hasConverged(cluster));
  const requestIds: number[] = [];
  runUntil(cluster, 'no new command reached all members', () => {
    if (!hasConverged(cluster)) return false;
    if (cluster.nodes.some(({ done }) => requestIds.some((id) => done.includes(id)))) return true;
    requestIds.push(...cluster.leaders.map((leader) => propose(cluster, leader)));
    return false;
  });
}

function runUntil(cluster: StepCluster, failure: string, isDone: () => boolean): void {
  const ms = CONVERGED_ELECTION_TIMEOUTS * SETTINGS.electionMsMax;
  for (const endMs = cluster.now + ms; cluster.now < endMs;) {
    cluster.tick();
    if (isDone()) return;
  }
  const nodes = cluster.nodes.join('; ');
  throw new Violation('liveness', `${failure} within ${ms} ms without faults: ${nodes}`);
}

function hasConverged({ leaders: [leader, rival], nodes, oracle }: StepCluster): boolean {
  if (!leader || rival || leader.state.configuration.outgoing.length > 0) return false;
  return nodes
    .filter(({ id }) => isMember(leader.state.configuration, id))
    .every(
      ({ status, applied, log }) =>
        status.leader === leader.id && applied === oracle.committed && log.last === applied,
    );
}
