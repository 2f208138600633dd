import type { Millis } from '../../raft/types.ts';
import type { SimNode } from '../env/node.ts';
import type { Plan } from '../plan.ts';
import { derivePrng, type Prng } from '../prng.ts';
import { Violation } from '../violation.ts';
import type { HealedCluster } from './liveness.ts';

/** What takes users some time though no write is lost; each has a bound. */
export const LATENCY_BOUNDS = {
  alone: 'the average sequential request',
  crowd: 'serving a burst of requests',
  followers: 'replicating all entries to the followers',
  leaderless: 'replacing a partitioned leader',
  cutOff: 'replying to the requests pending at a partitioned leader',
} as const;

export type LatencyBound = keyof typeof LATENCY_BOUNDS;

const SCENARIO_PROBABILITY = 0.4;
/** Longest election timeouts until a leader has noticed that it has none any more, … */
const STEP_DOWN_ELECTIONS = 3;
/** … in which nobody else may have to be elected then, … */
const STABLE_ELECTIONS = 8;
/** … and until a leader's clients hear what came of requests that were cut off with it. */
const REPLY_ELECTIONS = 4;
const IN_FLIGHT_REQUESTS = 4;
/** Requests that are timed, one after another and then all at once. */
const SEQUENTIAL_REQUESTS = 16;
const BURST_REQUESTS = 64;
/** Of so many the first few come alone, and the rest in a wave. */
const WAVE_REQUESTS = 16;
const SPACED_REQUESTS = 4;
/** What an entry weighs besides its value, about, in bytes. */
const ENTRY_BYTES = 80;
/** Segments of the log that are this small hold one batch, … */
const ONE_BATCH_BYTES = 2048;
/** … and to begin another one takes the disk so many syncs more. */
const NEW_SEGMENT_SYNCS = 3;
/** Longer than a process that stops waits for what is under way. */
const STALL_MS = 3000;

const EXPECTED_ERRORS: readonly string[] = ['COMPACTED', 'LEASE_EXPIRED'];

/** In peace, one trouble at a time. */
export async function checkAvailability(cluster: HealedCluster): Promise<void> {
  const prng = derivePrng(cluster.sim.plan.seed, 'service');
  await checkLatency(cluster, cluster.healthy);
  await cluster.waitUntilReady();
  const hasFollower = cluster.healthy.length > 1;
  const toleratesFailure = cluster.isQuorum(cluster.without(cluster.leader));
  for (const scenario of [
    ...(hasFollower ? [restartFollower, shutDownLeader] : []),
    // with a quorum that can talk to each other all the while
    ...(toleratesFailure
      ? [
          partitionPartially,
          isolateLeader,
          readAtStaleLeader,
          resetLeaderConnections,
          slowDownFollower,
        ]
      : []),
  ]) {
    if (!prng.happens(SCENARIO_PROBABILITY)) continue;
    await scenario(cluster, prng);
    await cluster.waitUntilReady();
    await checkLatency(cluster, cluster.healthy);
    await cluster.waitUntilReady();
  }
}

function checkBound(
  { sim }: HealedCluster,
  bound: LatencyBound,
  ms: Millis,
  limitMs: Millis,
): void {
  sim.latencyRatios[bound] = Math.max(sim.latencyRatios[bound], ms / limitMs);
  if (ms <= limitMs) return;
  const times = `${Math.round(ms)} ms; the limit is ${Math.round(limitMs)} ms`;
  throw new Violation('service', `${LATENCY_BOUNDS[bound]} took ${times}`);
}

async function checkLatency(cluster: HealedCluster, nodes: readonly SimNode[]): Promise<void> {
  const { leader } = cluster;
  const { eventQueue, plan } = cluster.sim;
  const baseline = baselineLatencyMs(plan);
  let from = eventQueue.now;
  for (let i = 0; i < SEQUENTIAL_REQUESTS; i += 1) await checkRequestsSucceed(cluster, nodes, 1);
  checkBound(cluster, 'alone', (eventQueue.now - from) / SEQUENTIAL_REQUESTS, 1.5 * baseline);
  from = eventQueue.now;
  // as they have it: the leader may look at their answers later, where nothing follows from them
  const isReplicated = (): boolean => {
    const last = leader.state?.log.last.index;
    return nodes.every(({ state }) => state !== null && state.log.last.index === last);
  };
  // a run looks only after something has happened, and here that may be the next beat
  if (!isReplicated()) await cluster.run(cluster.leaderDeadlineMs, isReplicated);
  checkBound(cluster, 'followers', eventQueue.now - from, 3 * baseline);
  from = eventQueue.now;
  await checkRequestsSucceed(cluster, nodes, BURST_REQUESTS);
  checkBound(
    cluster,
    'crowd',
    eventQueue.now - from,
    (6 + 0.7 * countRoundTrips(plan, BURST_REQUESTS)) * baseline,
  );
  await checkRequestsSucceed(cluster, nodes, 2 * WAVE_REQUESTS, plan.network.delayMs);
}

/** From a client by way of a follower to the leader and back. Who hears no beats is told by mail after one. */
function baselineLatencyMs({ network, disk, loopMs, settings }: Plan): Millis {
  const syncs = disk.segmentBytes <= ONE_BATCH_BYTES ? 2 + NEW_SEGMENT_SYNCS : 2;
  const blackholeMs = network.parts.deaf ? 3 * settings.heartbeatMs : 0;
  return 6 * network.delayMs + syncs * disk.syncMs + 6 * loopMs + blackholeMs;
}

/** How often a leader has to wait for a follower until that has so many entries. */
function countRoundTrips({ settings, clients }: Plan, entries: number): number {
  const bytes = ENTRY_BYTES + clients.paddingBytes / 2;
  const entriesPerMessage = Math.max(1, settings.messageBytesMax / bytes);
  const inflight = settings.inflightMessagesMax * entriesPerMessage;
  return entries / Math.max(1, Math.min(inflight, settings.inflightBytesMax / bytes));
}

/**
 * So many requests, each of which must be answered well.
 *
 * @param apartMs between two of them, at most: then a few that come alone follow on each wave of others, and
 *   all come while those before them wait.
 */
async function checkRequestsSucceed(
  cluster: HealedCluster,
  nodes: readonly SimNode[],
  count: number,
  maxGapMs = 0,
): Promise<void> {
  const { clients, plan } = cluster.sim;
  const before = clients.operations.length;
  const prng = derivePrng(plan.seed, 'asked', before);
  const requestIds: number[] = [];
  for (let i = 0; i < count; i += 1) {
    requestIds.push(cluster.sendRequests(prng.pick(nodes), 1, cluster.leaderDeadlineMs));
    if (maxGapMs > 0 && i % WAVE_REQUESTS < SPACED_REQUESTS)
      await cluster.run(prng.between(0, maxGapMs));
  }
  // a watch may ask a server that lags
  await cluster.run(
    2 * cluster.leaderDeadlineMs,
    () => !requestIds.some((id) => clients.isPending(id)),
  );
  // where beats never arrive mail may be so late that a follower doubts its leader for a moment
  const leaderErrors = plan.network.parts.deaf ? ['NO_LEADER'] : [];
  const allowed = [...EXPECTED_ERRORS, ...leaderErrors, ...(count > 1 ? ['BUSY'] : [])];
  for (const { id, answer } of clients.operations.slice(before)) {
    const isAllowed = answer.kind === 'rejected' && allowed.includes(answer.code);
    if (answer.kind === 'ok' || isAllowed || !requestIds.includes(id)) continue;
    const result = JSON.stringify(answer);
    throw new Violation('service', `request ${id} ended with ${result} in a healthy cluster`);
  }
}

/** A follower dies with requests passed on, and its next process passes on others meanwhile. */
async function restartFollower(cluster: HealedCluster, prng: Prng): Promise<void> {
  const { eventQueue, clients, plan } = cluster.sim;
  const { electionMsMin } = plan.settings;
  const follower = prng.pick(cluster.without(cluster.leader));
  const restart = async (): Promise<void> => {
    follower.kill();
    follower.start();
    const hasLeader = (): boolean => follower.isServing && follower.state?.status.leader !== null;
    await cluster.run(cluster.leaderDeadlineMs, hasLeader);
  };
  await restart();
  for (const { storage } of cluster.without(follower))
    storage.injectFaults({ stalledUntil: eventQueue.now + electionMsMin });
  cluster.sendRequests(follower, IN_FLIGHT_REQUESTS, cluster.leaderDeadlineMs);
  await cluster.run(electionMsMin / 4);
  await restart();
  const first = cluster.sendRequests(follower, IN_FLIGHT_REQUESTS, cluster.leaderDeadlineMs);
  await cluster.run(2 * cluster.leaderDeadlineMs, () => clients.pendingCount === 0);
  // what was asked before may be lost
  const lost = clients.operations.find(
    ({ id, answer }) => id >= first && id < first + IN_FLIGHT_REQUESTS && answer.kind === 'unknown',
  );
  if (lost)
    throw new Violation(
      'liveness',
      `n${follower.id} lost the reply to request ${lost.id} in a healthy cluster`,
    );
  await cluster.healDisks();
}

/** A leader is asked to stop while all that it has in its log waits for the others. */
async function shutDownLeader(cluster: HealedCluster): Promise<void> {
  const { leader, sim } = cluster;
  for (const { storage } of cluster.without(leader))
    storage.injectFaults({ stalledUntil: sim.eventQueue.now + STALL_MS });
  cluster.sendRequests(leader, IN_FLIGHT_REQUESTS, 2 * STALL_MS);
  await cluster.run(sim.plan.settings.electionMsMin / 4);
  leader.shutDown();
  await cluster.run(4 * STALL_MS, () => sim.clients.pendingCount === 0);
  await cluster.healDisks();
}

/**
 * Some links between servers are gone for long, one way or both, but one server reaches all others: a
 * bridge between parts, a ring, a leader that nobody answers. There must be a leader, and the same all
 * the while; whoever is reached by all serves; and nobody is elected because the links are back.
 */
async function partitionPartially(cluster: HealedCluster, prng: Prng): Promise<void> {
  const { healthy, sim } = cluster;
  const voters = cluster.leader.state?.configuration.voters ?? [];
  const hub = prng.pick(healthy.filter(({ id }) => voters.includes(id)));
  const others = cluster.without(hub);
  const links = others.flatMap((a) => others.map((b) => [a.id, b.id] as const));
  const heal = sim.network.connections.cut(links.filter(([a, b]) => a !== b && prng.happens(0.4)));
  const findLeaderProblem = (): string | null => {
    const leaders = healthy.filter(({ isLeader }) => isLeader);
    if (leaders.length !== 1) return `there are ${leaders.length} leaders`;
    return hub.state?.status.leader === leaders[0]?.id
      ? null
      : `n${hub.id} does not follow the leader`;
  };
  // a leader that has lost its quorum does not know it yet
  await cluster.run(sim.plan.network.detectMs + cluster.electionTimeouts(STEP_DOWN_ELECTIONS));
  await cluster.run(cluster.leaderDeadlineMs, () => findLeaderProblem() === null);
  const problem = findLeaderProblem();
  if (problem !== null)
    throw new Violation('service', `${problem}, although n${hub.id} can reach all other nodes`);
  await cluster.checkTermsStable(
    [hub],
    cluster.electionTimeouts(STABLE_ELECTIONS),
    'during a partial partition',
  );
  await checkRequestsSucceed(cluster, [hub], 1);
  heal();
  await cluster.checkTermsStable(
    [hub],
    cluster.electionTimeouts(STABLE_ELECTIONS),
    'after a partial partition healed',
  );
}

/** A leader comes back to a log that went on without it: its clients are told soon, not when their time is up. */
async function isolateLeader(cluster: HealedCluster): Promise<void> {
  const { leader, sim, leaderDeadlineMs } = cluster;
  const { detectMs, reconnectMs } = sim.plan.network;
  const others = cluster.without(leader);
  const heal = isolate(cluster, leader);
  let from = sim.eventQueue.now;
  cluster.sendRequests(leader, IN_FLIGHT_REQUESTS, 10 * leaderDeadlineMs);
  const hasLeader = (): boolean => others.some(({ isLeader }) => isLeader);
  await cluster.run(leaderDeadlineMs, hasLeader);
  checkBound(
    cluster,
    'leaderless',
    hasLeader() ? sim.eventQueue.now - from : 2 * leaderDeadlineMs,
    leaderDeadlineMs,
  );
  heal();
  from = sim.eventQueue.now;
  const limitMs = cluster.electionTimeouts(REPLY_ELECTIONS) + detectMs + reconnectMs;
  await cluster.run(2 * limitMs, () => sim.clients.pendingCount === 0);
  checkBound(cluster, 'cutOff', sim.eventQueue.now - from, limitMs);
}

/** While a cut-off leader does not know yet that another one takes writes, nobody who reads there may miss them. */
async function readAtStaleLeader(cluster: HealedCluster): Promise<void> {
  const { leader, leaderDeadlineMs, sim } = cluster;
  const { clients, plan } = sim;
  const others = cluster.without(leader);
  const heal = isolate(cluster, leader);
  await cluster.run(leaderDeadlineMs, () => others.some(({ isLeader }) => isLeader));
  const next = others.find(({ isLeader }) => isLeader);
  if (next) cluster.sendRequests(next, WAVE_REQUESTS, leaderDeadlineMs);
  await cluster.run(leaderDeadlineMs, () => !leader.isLeader || clients.pendingCount === 0);
  cluster.sendRequests(leader, BURST_REQUESTS, leaderDeadlineMs);
  await cluster.run(4 * plan.network.delayMs);
  heal();
  await cluster.run(2 * leaderDeadlineMs, () => clients.pendingCount === 0);
}

/** @returns what connects it with the others again. */
function isolate(cluster: HealedCluster, { id }: SimNode): () => void {
  const others = cluster.healthy.filter((node) => node.id !== id);
  return cluster.sim.network.connections.cut(
    others.flatMap((node) => [[id, node.id] as const, [node.id, id] as const]),
  );
}

/** All connections of a leader break with mail under way, and are back at once: nobody else leads. */
async function resetLeaderConnections(cluster: HealedCluster): Promise<void> {
  const { leader, sim } = cluster;
  const { delayMs, reconnectMs } = sim.plan.network;
  cluster.sendRequests(leader, IN_FLIGHT_REQUESTS, cluster.leaderDeadlineMs);
  await cluster.run(delayMs);
  for (const { id } of cluster.without(leader)) sim.network.connections.reset(leader.id, id);
  await cluster.checkTermsStable(
    cluster.healthy,
    delayMs + reconnectMs,
    'after a brief connection reset',
  );
}

/** The process of one follower stands still, or its disk hardly gets on: nobody waits for it. */
async function slowDownFollower(cluster: HealedCluster, prng: Prng): Promise<void> {
  const slow = prng.pick(cluster.without(cluster.leader));
  const others = cluster.without(slow);
  if (!cluster.isQuorum(others)) return;
  if (prng.happens(0.5)) slow.host.pause(cluster.leaderDeadlineMs);
  else slow.storage.injectFaults({ slowness: 100 });
  await checkLatency(cluster, others);
  slow.host.resume();
  slow.storage.heal();
}
