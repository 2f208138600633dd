import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import { committedVersion, hasLostVote } from '../../raft/state/configurations.ts';
import type { Configuration, Millis, NodeId } from '../../raft/types.ts';
import { majority } from '../../util/majority.ts';
import type { SimServer } from '../env/node.ts';
import { comeBackOlder, runTwice } from '../faults/identity-faults.ts';
import type { Operators } from '../faults/membership-changes.ts';
import { isSpare } from '../identity.ts';
import { chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { keepServing } from './latency.ts';
import { isEnough } from './members.ts';

/** Longest election timeouts from the end of trouble until there is a leader, and until all is well. */
const LEADER_ELECTIONS = 20;
const CONVERGED_ELECTIONS = 60;
/** For so many of them nobody may have to be elected after that. */
const STABLE_ELECTIONS = 10;
/** A process stops within so long. */
const LEAVE_MS = 6000;
/** Servers are added and removed, and those that are hear of it, within so long. */
const CHANGED_MS = 40_000;
/** In peace a watch has everything within so long: silences of the event feed, and pages of one. */
const WATCH_MS = 60_000;

/** Servers that nothing ails any more, and what everybody needs who looks whether they are well. */
export class Peace {
  readonly sim: Simulation;
  readonly core: readonly SimServer[];

  constructor(sim: Simulation, core: readonly SimServer[]) {
    this.sim = sim;
    this.core = core;
  }

  get leader(): SimServer {
    const leader = this.core.find(({ isLeader }) => isLeader);
    if (leader) return leader;
    throw new Violation('service', 'nobody leads, and nothing is wrong');
  }

  without(server: SimServer): readonly SimServer[] {
    return this.core.filter((other) => other !== server);
  }

  /** True if `servers` decide by themselves, by the word of whoever leads. */
  isQuorum(servers: readonly SimServer[]): boolean {
    const configuration = this.leader.state?.configuration as Configuration;
    return isEnough(configuration, (id) => servers.some((server) => server.id === id));
  }

  elections(count: number): Millis {
    return count * this.sim.plan.settings.electionMsMax;
  }

  /** Within so long there is a leader whom a quorum can follow. */
  get leaderMs(): Millis {
    return this.elections(LEADER_ELECTIONS);
  }

  /** Goes on for `ms`, or until `isOver`. */
  run(ms: Millis, isOver?: () => boolean): Promise<void> {
    return this.sim.run(this.sim.agenda.now + ms, isOver);
  }

  /** Clients ask a server all at once. @returns the id of the first request. */
  ask({ id }: SimServer, count: number, timeoutMs: Millis): number {
    const ids = Array.from({ length: count }, () => this.sim.clients.askOnce(id, null, timeoutMs));
    return ids[0] ?? 0;
  }

  /** @param unrest why it has not come right, or null. */
  within(ms: Millis, unrest: () => string | null): Promise<void> {
    return this.sim.must(
      ms,
      () => unrest() === null,
      () => `${unrest()}, ${Math.round(ms)} ms after all was healed`,
    );
  }

  /** Nothing ails their disks any more, and what was slow is over. */
  async heal(): Promise<void> {
    for (const { storage } of this.core) storage.heal();
    await this.sim.run(
      Math.max(this.sim.agenda.now, ...this.core.map((one) => one.storage.busyUntil)),
    );
  }

  /** Until everybody has all that is committed. */
  converged(): Promise<void> {
    return this.within(this.elections(CONVERGED_ELECTIONS), () => findUnrest(this));
  }

  /** The same, and clients are connected to who has just begun. */
  async settled(): Promise<void> {
    await this.converged();
    await this.run(2 * this.sim.plan.network.reconnectMs);
  }

  /** Whoever leads by the word of `servers` leads on: nobody is elected without a cause. */
  async stay(servers: readonly SimServer[], ms: Millis, when: string): Promise<void> {
    const terms = servers.map(({ state }) => state?.hard.term);
    await this.run(ms);
    servers.forEach(({ id, state }, i) => {
      if (state?.hard.term === terms[i]) return;
      const change = `from term ${terms[i]} to ${state?.hard.term}`;
      throw new Violation('service', `n${id} goes ${change} ${when}`);
    });
  }

  /** Once all have what was committed, their databases are equal. */
  async agree(): Promise<void> {
    const { judge, subject } = this.sim;
    await this.converged();
    for (const { id } of this.core) judge.remembers(id);
    const digests = this.core.map(({ machine }) => machine && subject.digest(machine));
    const other = this.core[digests.findIndex((digest) => digest !== digests[0])];
    if (other) throw new Violation('invariant', `the database of n${other.id} is another one`);
  }
}

/** Peace: a majority is healed for good, all others stay as they are. It must come right in time. */
export async function comeRight(sim: Simulation, operators: Operators): Promise<void> {
  const core = chooseCore(sim, operators);
  const all = new Peace(sim, core);
  // those that were asked to stop may take their time
  await all.run(LEAVE_MS, () => core.every(({ isLeaving }) => !isLeaving));
  for (const server of core) if (!sim.gone.has(server.id)) server.start();
  await all.heal();
  const { lateMs, detectMs, reconnectMs } = sim.plan.network;
  await all.run(lateMs + detectMs + reconnectMs);
  await all.within(all.leaderMs, () => {
    const { length } = core.filter(({ isLeader }) => isLeader);
    return length === 1 ? null : `${length} servers lead`;
  });
  sim.clients.stop();
  for (const one of sim.programs) await one.goOn();
  const ms = all.elections(CONVERGED_ELECTIONS) + sim.plan.clients.timeoutMs;
  const changedMs = sim.plan.spares.length > 0 ? CHANGED_MS : 0;
  await all.within(Math.max(ms, changedMs), () => findUnrest(all) ?? operators.unmet(core));
  operators.leave();
  // whoever takes part now does so to the end
  const configuration = all.leader.state?.configuration as Configuration;
  await keepWell(
    new Peace(
      sim,
      core.filter(({ id }) => !isSpare(id) || isMember(configuration, id)),
    ),
  );
}

async function keepWell(peace: Peace): Promise<void> {
  const { sim, core } = peace;
  await peace.stay(core, peace.elections(STABLE_ELECTIONS), 'in peace');
  await lapse(peace);
  await keepServing(peace);
  await peace.agree();
  await peace.within(WATCH_MS, () => sim.watches.missing);
  const { leader } = peace;
  const hasSwitched = leader.state && committedVersion(leader.state) > OLDEST_VERSION;
  // the power fails everywhere, and everything that was promised is there when it is back
  for (const server of core) server.losePower({ kept: 0, torn: 0 });
  // where programs were upgraded an older one comes back, which must be refused
  if (hasSwitched && sim.plan.old.length > 0) leader.version = OLDEST_VERSION;
  for (const server of core) server.start();
  await peace.agree();
  await peace.settled();
  await runTwice(peace);
  await peace.agree();
  await comeBackOlder(peace);
}

/** In peace whatever has lived its time ends, although nobody asks for anything. */
async function lapse({ sim, leader }: Peace): Promise<void> {
  const time = leader.machine?.logTime;
  const due = time?.next ?? null;
  if (!time || due === null) return;
  const { drift, settings } = sim.plan;
  await sim.must(
    (due - time.now) * (1 + drift) + settings.electionMsMax,
    () => time.next === null || time.next > due,
    () => `what is due at ${due} by log time has not ended; it is ${time.now}`,
  );
}

/**
 * Some majority of those that can come back.
 *
 * @throws {Error} if too many disks are beyond repair, which a script never brings about: then
 *   waiting for an operator is all a cluster can do, and the run would prove nothing.
 */
function chooseCore(sim: Simulation, operators: Operators): readonly SimServer[] {
  const { plan, servers, lost, gone, judge } = sim;
  const chance = chanceOf(plan.seed, 'core');
  const able = servers.filter(({ id }) => !lost.has(id) && !(isSpare(id) && gone.has(id)));
  const spare = able.length - majority(plan.size);
  if (spare < 0) throw new Error(`only ${able.length} servers can come back`);
  const possible = judge
    .possible()
    .flatMap((one) => operators.withVoteChanges(one))
    .flatMap((one) => [one, operators.withoutLeaving(one)]);
  let core: readonly SimServer[] = able;
  for (const one of chance.happens(0.4) ? chance.some(able, spare) : []) {
    const left = core.filter((server) => server !== one);
    const stays = (id: NodeId): boolean => left.some((server) => server.id === id);
    if (possible.every((configuration) => isEnough(configuration, stays))) core = left;
  }
  for (const server of servers.filter((one) => !core.includes(one))) {
    server.kill();
    gone.add(server.id);
    lost.set(server.id, 'never comes back');
  }
  return core;
}

/** Why the servers have not come to rest, or null. */
function findUnrest({ sim, core }: Peace): string | null {
  const leader = core.find(({ isLeader }) => isLeader);
  const state = leader?.state;
  if (state?.role.name !== 'leader') return 'nobody leads';
  if (state.configuration.outgoing.length > 0) return 'the configuration is joint';
  if (hasLostVote(state)) return `n${leader?.id} is out, and hands over`;
  if (sim.clients.open > 0) return `${sim.clients.open} requests have no answer`;
  for (const server of core) {
    const { id, state: its, machine, isServing } = server;
    if (isSpare(id) && !isMember(state.configuration, id)) continue;
    if (!server.isKnownTo(state)) return `what n${id} speaks is not written down`;
    if (!isServing || !its || server.isLeaving) return `n${id} does not serve`;
    if (its.status.leader !== leader?.id) return `n${id} knows no leader`;
    const { last } = its.log;
    if (its.hard.term !== state.hard.term) return `n${id} is in term ${its.hard.term}`;
    if (last.index !== state.log.last.index) return `the log of n${id} ends at ${last.index}`;
    if (its.commit !== last.index) return `n${id} has committed ${its.commit} of ${last.index}`;
    if (machine?.applied !== its.commit) return `n${id} has applied ${machine?.applied}`;
    const progress = state.role.progress.get(id);
    if (progress && progress.match !== last.index)
      return `the leader knows of n${id} ${progress.match}`;
    if (progress && progress.inflight.length > 0) return `messages to n${id} stay in flight`;
  }
  return null;
}
