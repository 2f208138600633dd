import type { Millis } from '../../raft/types.ts';
import type { SimServer } from '../env/node.ts';
import type { Plan } from '../plan.ts';
import { type Chance, chanceOf } from '../prng.ts';
import { Violation } from '../violation.ts';
import type { Peace } from './liveness.ts';

/** What takes users some time though no write is lost; each has a bound. */
export const FELT = {
  alone: 'each of several requests, one after another,',
  crowd: 'answering requests that came all at once',
  followers: 'bringing followers all that was written',
  leaderless: 'electing another in place of a leader that was cut off',
  cutOff: 'telling clients what became of requests that were cut off with their leader',
} as const;

export type Felt = keyof typeof FELT;

const PLAYED_PART = 0.4;
/** Longest election timeouts until a leader has noticed that it has none any more, … */
const NOTICED_ELECTIONS = 3;
/** … in which nobody else may have to be elected then, … */
const STABLE_ELECTIONS = 8;
/** … and until a leader's clients hear what came of requests that were cut off with it. */
const TOLD_ELECTIONS = 4;
const UNDER_WAY = 4;
/** Requests that are timed, one after another and then all at once. */
const ALONE = 16;
const CROWD = 64;
/** Of so many the first few come alone, and the rest in a wave. */
const WAVE = 16;
const LONE = 4;
/** What an entry weighs besides its value, about, in bytes. */
const ENTRY_BYTES = 80;
/** Segments of the log that are this small hold one batch, … */
const ONE_BATCH_BYTES = 2048;
/** … and to begin another one takes the disk so many syncs more. */
const NEW_SEGMENT_SYNCS = 3;
/** Longer than a process that stops waits for what is under way. */
const STALL_MS = 3000;

const FAIR: readonly string[] = ['COMPACTED', 'LEASE_EXPIRED'];

/** In peace, one trouble at a time. */
export async function keepServing(peace: Peace): Promise<void> {
  const chance = chanceOf(peace.sim.plan.seed, 'service');
  await serve(peace, peace.core);
  await peace.settled();
  const hasFollower = peace.core.length > 1;
  const isSpared = peace.isQuorum(peace.without(peace.leader));
  for (const trouble of [
    ...(hasFollower ? [restarted, dismissed] : []),
    // with a quorum that can talk to each other all the while
    ...(isSpared ? [partlyConnected, cutOff, deposed, disconnected, oneLags] : []),
  ]) {
    if (!chance.happens(PLAYED_PART)) continue;
    await trouble(peace, chance);
    await peace.settled();
    await serve(peace, peace.core);
    await peace.settled();
  }
}

function feel({ sim }: Peace, what: Felt, ms: Millis, mostMs: Millis): void {
  sim.service[what] = Math.max(sim.service[what], ms / mostMs);
  if (ms <= mostMs) return;
  const times = `${Math.round(ms)} ms; ${Math.round(mostMs)} are enough`;
  throw new Violation('service', `${FELT[what]} took ${times}`);
}

async function serve(peace: Peace, servers: readonly SimServer[]): Promise<void> {
  const { leader } = peace;
  const { agenda, plan } = peace.sim;
  const usual = usualMs(plan);
  let from = agenda.now;
  for (let i = 0; i < ALONE; i += 1) await answer(peace, servers, 1);
  feel(peace, 'alone', (agenda.now - from) / ALONE, 1.5 * usual);
  from = agenda.now;
  // as they have it: the leader may look at their answers later, where nothing follows from them
  const hasAll = (): boolean => {
    const last = leader.state?.log.last.index;
    return servers.every(({ state }) => state !== null && state.log.last.index === last);
  };
  // a run looks only after something has happened, and here that may be the next beat
  if (!hasAll()) await peace.run(peace.leaderMs, hasAll);
  feel(peace, 'followers', agenda.now - from, 3 * usual);
  from = agenda.now;
  await answer(peace, servers, CROWD);
  feel(peace, 'crowd', agenda.now - from, (6 + 0.7 * tripsOf(plan, CROWD)) * usual);
  await answer(peace, servers, 2 * WAVE, plan.network.delayMs);
}

/** From a client by way of a follower to the leader and back. Who hears no beats is told by mail after one. */
function usualMs({ network, disk, loopMs, settings }: Plan): Millis {
  const syncs = disk.segmentBytes <= ONE_BATCH_BYTES ? 2 + NEW_SEGMENT_SYNCS : 2;
  const deafMs = network.parts.deaf ? 3 * settings.heartbeatMs : 0;
  return 6 * network.delayMs + syncs * disk.syncMs + 6 * loopMs + deafMs;
}

/** How often a leader has to wait for a follower until that has so many entries. */
function tripsOf({ settings, clients }: Plan, entries: number): number {
  const bytes = ENTRY_BYTES + clients.paddingBytes / 2;
  const inMessage = Math.max(1, settings.messageBytesMax / bytes);
  const inflight = settings.inflightMessagesMax * inMessage;
  return entries / Math.max(1, Math.min(inflight, settings.inflightBytesMax / bytes));
}

/**
 * So many requests, each of which must be answered well.
 *
 * @param apartMs between two of them, at most: then a few that come alone follow on each wave of others, and
 *   all come while those before them wait.
 */
async function answer(
  peace: Peace,
  servers: readonly SimServer[],
  count: number,
  apartMs = 0,
): Promise<void> {
  const { clients, plan } = peace.sim;
  const before = clients.operations.length;
  const chance = chanceOf(plan.seed, 'asked', before);
  const asked: number[] = [];
  for (let i = 0; i < count; i += 1) {
    asked.push(peace.ask(chance.pick(servers), 1, peace.leaderMs));
    if (apartMs > 0 && i % WAVE < LONE) await peace.run(chance.between(0, apartMs));
  }
  // a watch may ask a server that lags
  await peace.run(2 * peace.leaderMs, () => !asked.some((id) => clients.isOpen(id)));
  // where beats never arrive mail may be so late that a follower doubts its leader for a moment
  const doubted = plan.network.parts.deaf ? ['NO_LEADER'] : [];
  const fair = [...FAIR, ...doubted, ...(count > 1 ? ['BUSY'] : [])];
  for (const { id, answer } of clients.operations.slice(before)) {
    const isFair = answer.kind === 'rejected' && fair.includes(answer.code);
    if (answer.kind === 'ok' || isFair || !asked.includes(id)) continue;
    const told = JSON.stringify(answer);
    throw new Violation('service', `request ${id} is answered ${told}, and nothing is wrong`);
  }
}

/** A follower dies with requests passed on, and its next process passes on others meanwhile. */
async function restarted(peace: Peace, chance: Chance): Promise<void> {
  const { agenda, clients, plan } = peace.sim;
  const { electionMsMin } = plan.settings;
  const follower = chance.pick(peace.without(peace.leader));
  const restart = async (): Promise<void> => {
    follower.kill();
    follower.start();
    const isLed = (): boolean => follower.isServing && follower.state?.status.leader !== null;
    await peace.run(peace.leaderMs, isLed);
  };
  await restart();
  for (const { storage } of peace.without(follower))
    storage.ail({ stalledUntil: agenda.now + electionMsMin });
  peace.ask(follower, UNDER_WAY, peace.leaderMs);
  await peace.run(electionMsMin / 4);
  await restart();
  const first = peace.ask(follower, UNDER_WAY, peace.leaderMs);
  await peace.run(2 * peace.leaderMs, () => clients.open === 0);
  // what was asked before may be lost
  const lost = clients.operations.find(
    ({ id, answer }) => id >= first && id < first + UNDER_WAY && answer.kind === 'unknown',
  );
  if (lost)
    throw new Violation('liveness', `n${follower.id} loses the answer to ${lost.id} in peace`);
  await peace.heal();
}

/** A leader is asked to stop while all that it has in its log waits for the others. */
async function dismissed(peace: Peace): Promise<void> {
  const { leader, sim } = peace;
  for (const { storage } of peace.without(leader))
    storage.ail({ stalledUntil: sim.agenda.now + STALL_MS });
  peace.ask(leader, UNDER_WAY, 2 * STALL_MS);
  await peace.run(sim.plan.settings.electionMsMin / 4);
  leader.leave();
  await peace.run(4 * STALL_MS, () => sim.clients.open === 0);
  await peace.heal();
}

/**
 * Some links between servers are gone for long, one way or both, but one server reaches all others: a
 * bridge between parts, a ring, a leader that nobody answers. There must be a leader, and the same all
 * the while; whoever is reached by all serves; and nobody is elected because the links are back.
 */
async function partlyConnected(peace: Peace, chance: Chance): Promise<void> {
  const { core, sim } = peace;
  const voters = peace.leader.state?.configuration.voters ?? [];
  const hub = chance.pick(core.filter(({ id }) => voters.includes(id)));
  const others = peace.without(hub);
  const links = others.flatMap((a) => others.map((b) => [a.id, b.id] as const));
  const mend = sim.network.lines.cut(links.filter(([a, b]) => a !== b && chance.happens(0.4)));
  const unled = (): string | null => {
    const leaders = core.filter(({ isLeader }) => isLeader);
    if (leaders.length !== 1) return `${leaders.length} servers lead`;
    return hub.state?.status.leader === leaders[0]?.id ? null : `n${hub.id} follows nobody`;
  };
  // a leader that has lost its quorum does not know it yet
  await peace.run(sim.plan.network.detectMs + peace.elections(NOTICED_ELECTIONS));
  await peace.run(peace.leaderMs, () => unled() === null);
  const fault = unled();
  if (fault !== null)
    throw new Violation('service', `${fault} while n${hub.id} reaches all the others`);
  await peace.stay([hub], peace.elections(STABLE_ELECTIONS), 'while links are gone');
  await answer(peace, [hub], 1);
  mend();
  await peace.stay([hub], peace.elections(STABLE_ELECTIONS), 'because links are back');
}

/** A leader comes back to a log that went on without it: its clients are told soon, not when their time is up. */
async function cutOff(peace: Peace): Promise<void> {
  const { leader, sim, leaderMs } = peace;
  const { detectMs, reconnectMs } = sim.plan.network;
  const others = peace.without(leader);
  const mend = cut(peace, leader);
  let from = sim.agenda.now;
  peace.ask(leader, UNDER_WAY, 10 * leaderMs);
  const isLed = (): boolean => others.some(({ isLeader }) => isLeader);
  await peace.run(leaderMs, isLed);
  feel(peace, 'leaderless', isLed() ? sim.agenda.now - from : 2 * leaderMs, leaderMs);
  mend();
  from = sim.agenda.now;
  const soonMs = peace.elections(TOLD_ELECTIONS) + detectMs + reconnectMs;
  await peace.run(2 * soonMs, () => sim.clients.open === 0);
  feel(peace, 'cutOff', sim.agenda.now - from, soonMs);
}

/** While a cut-off leader does not know yet that another one takes writes, nobody who reads there may miss them. */
async function deposed(peace: Peace): Promise<void> {
  const { leader, leaderMs, sim } = peace;
  const { clients, plan } = sim;
  const others = peace.without(leader);
  const mend = cut(peace, leader);
  await peace.run(leaderMs, () => others.some(({ isLeader }) => isLeader));
  const next = others.find(({ isLeader }) => isLeader);
  if (next) peace.ask(next, WAVE, leaderMs);
  await peace.run(leaderMs, () => !leader.isLeader || clients.open === 0);
  peace.ask(leader, CROWD, leaderMs);
  await peace.run(4 * plan.network.delayMs);
  mend();
  await peace.run(2 * leaderMs, () => clients.open === 0);
}

/** @returns what connects it with the others again. */
function cut(peace: Peace, { id }: SimServer): () => void {
  const others = peace.core.filter((one) => one.id !== id);
  return peace.sim.network.lines.cut(
    others.flatMap((one) => [[id, one.id] as const, [one.id, id] as const]),
  );
}

/** All connections of a leader break with mail under way, and are back at once: nobody else leads. */
async function disconnected(peace: Peace): Promise<void> {
  const { leader, sim } = peace;
  const { delayMs, reconnectMs } = sim.plan.network;
  peace.ask(leader, UNDER_WAY, peace.leaderMs);
  await peace.run(delayMs);
  for (const { id } of peace.without(leader)) sim.network.lines.reset(leader.id, id);
  await peace.stay(peace.core, delayMs + reconnectMs, 'because connections broke for a moment');
}

/** The process of one follower stands still, or its disk hardly gets on: nobody waits for it. */
async function oneLags(peace: Peace, chance: Chance): Promise<void> {
  const lame = chance.pick(peace.without(peace.leader));
  const others = peace.without(lame);
  if (!peace.isQuorum(others)) return;
  if (chance.happens(0.5)) lame.host.pause(peace.leaderMs);
  else lame.storage.ail({ slowness: 100 });
  await serve(peace, others);
  lame.host.resume();
  lame.storage.heal();
}
