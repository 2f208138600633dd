import type { Index } from '../../raft/types.ts';
import type { Peace } from '../checkers/liveness.ts';
import type { SimServer } from '../env/node.ts';
import { TWIN } from '../identity.ts';
import { chanceOf } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';

/** Requests until one of them was a write, which the server acknowledges and then lacks. */
const REQUESTS_MAX = 30;
/** It is found out within so many longest election timeouts after its links are up. */
const FOUND_ELECTIONS = 20;
/** The later of two processes with the same data ends within so long: it takes several introductions. */
const REFUSED_MS = 30_000;
const THINK_MS = 200;

export function loseDisk(sim: Simulation, server: SimServer): void {
  server.wipe();
  distrust(sim, server, 'wipe', 'has lost its disk');
}

/** What a server says from now on is nobody's promise. */
function distrust(sim: Simulation, { id }: SimServer, fault: 'wipe' | 'older', why: string): void {
  sim.faults[fault] += 1;
  sim.judge.forgotten.add(id);
  sim.lost.set(id, why);
  sim.tell('noted', id, why);
}

/** A follower comes back with an older state of its disk: its leader must find out, and it must end. */
export async function comeBackOlder(peace: Peace): Promise<void> {
  const { sim, leader } = peace;
  const { plan, gone } = sim;
  const server = chanceOf(plan.seed, 'older').pick(peace.without(leader));
  const { state } = leader;
  // without the others there is nobody to know it from
  if (!plan.endings.includes('older') || !server || !state) return;
  if (!peace.isQuorum(peace.without(server))) return;
  const { term } = state.hard;
  const { index } = state.log.last;
  const { disk, snapshots } = server.storage;
  const past = { disk: disk.fork(), snapshots: snapshots.fork() };
  /** So much it must hold, as the leader knows. */
  const owed = (): Index => {
    const role = leader.state?.role;
    return role?.name === 'leader' ? (role.progress.get(server.id)?.ackedIndex ?? 0) : 0;
  };
  const isOwed = (): boolean => owed() > index;
  for (let i = 0; i < REQUESTS_MAX && !isOwed(); i += 1) {
    peace.ask(leader, 1, plan.settings.electionMsMax);
    await peace.run(4 * plan.settings.heartbeatMs, isOwed);
  }
  const promised = owed();
  if (leader.state?.hard.term !== term || promised <= index) return;
  server.kill();
  server.storage.copy(past);
  sim.judge.hasReturned.add(server.id);
  distrust(sim, server, 'older', 'has the disk that it had before');
  server.start();
  const { detectMs, reconnectMs } = plan.network;
  // a snapshot that comes before the leader is certain brings it all that it lacks
  const isOver = (): boolean =>
    gone.has(server.id) || (server.state?.log.base.index ?? 0) >= promised;
  await peace.run(detectMs + reconnectMs + peace.elections(FOUND_ELECTIONS), isOver);
  // who leads since then knows nothing of it, and brings it what it lacks
  if (isOver() || leader.state?.hard.term !== term) return;
  throw new Violation('liveness', `n${server.id} has an older disk, and nobody finds out`);
}

/** A second process runs with a copy of the data of a server: it must be refused, and nothing be lost by its word. */
export async function runTwice(peace: Peace): Promise<void> {
  const { sim, core } = peace;
  const { plan, agenda, judge, faults } = sim;
  // only who hears both can tell
  if (!plan.endings.includes('twin') || core.length < 2) return;
  // whoever has restarted just now may be taken for its copy: the others have to have found it again
  const { detectMs, reconnectMs, delayMs } = plan.network;
  await peace.run(2 * (detectMs + reconnectMs + delayMs) + peace.elections(1));
  const chance = chanceOf(plan.seed, 'run twice');
  const first = chance.pick(core);
  const twin = sim.server(TWIN);
  judge.forgotten.add(TWIN);
  twin.copy(first);
  twin.start();
  faults.twin += 1;
  sim.tell('noted', first.id, 'runs twice: another process has a copy of its data');
  const endMs = agenda.now + REFUSED_MS;
  while (twin.isUp && agenda.now < endMs) {
    peace.ask(chance.pick(core), 1, REFUSED_MS);
    await peace.run(chance.between(0, 2 * THINK_MS));
  }
  if (judge.places.refusedTwin > 0) return;
  throw new Violation('liveness', `two processes run as n${first.id}, and nobody refuses one`);
}
