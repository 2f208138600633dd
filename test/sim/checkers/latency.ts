import { parseCommand } from '../../../lib/protocol/client/command.ts';
import {
  decodeRequest,
  encodeRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import { committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Index, Millis } from '../../../lib/raft/types.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { FullNode } from '../env/node.ts';
import { expectedErrors } from '../workloads/versioned-requests.ts';
import type { FullCluster } from './full-cluster.ts';
import { LATENCY_BOUNDS, type LatencyBound } from './latency-bounds.ts';
import {
  blockLeaderConnections,
  resetLeaderConnections,
  sendUnansweredPreVotes,
} from './link-failures.ts';

const SCENARIO_PROBABILITY = 0.4;
/** A leader must notice that it lost its quorum within this many maximum election timeouts. */
const STEP_DOWN_ELECTION_TIMEOUTS = 3;
/** The term must then stay the same for this many maximum election timeouts. */
const STABLE_ELECTION_TIMEOUTS = 8;
/**
 * A partitioned leader must reply to its pending requests within this many maximum election
 * timeouts after it reconnects.
 */
const REPLY_ELECTION_TIMEOUTS = 4;
const IN_FLIGHT_REQUESTS = 4;
/** The number of timed requests that are sent one at a time, and then all at once. */
const SEQUENTIAL_REQUESTS = 16;
const BURST_REQUESTS = 64;
/** In each wave of requests, the first few are spaced out and the rest are sent together. */
const WAVE_REQUESTS = 16;
const SPACED_REQUESTS = 4;
/** The approximate size of an entry without its value. */
const ENTRY_BYTES = 80;
/** From this limit on uncommitted bytes, any request fits beside a command of the leader. */
const TWO_COMMANDS_BYTES = 4000;
/** A log segment of this size or smaller holds only one batch. */
const ONE_BATCH_BYTES = 2048;
/** The number of extra fsyncs that starting a new segment takes. */
const NEW_SEGMENT_SYNCS = 3;
/** A disk stall that outlasts the drain timeout of a graceful shutdown. */
const STALL_MS = 3000;

const EXPECTED_ERRORS: readonly string[] = ['COMPACTED', 'LEASE_EXPIRED'];

/** Injects single faults into a healed cluster, and checks latency and availability after each. */
export async function checkAvailability(cluster: FullCluster): Promise<void> {
  const prng = derivePrng(cluster.sim.plan.seed, 'service');
  // A wrong clock is a fault too: two nodes that have just started wait for a third to decide.
  for (const { host } of cluster.sim.nodes) host.wallErrorMs = 0;
  await checkLatency(cluster, cluster.healthy);
  await cluster.waitUntilReady();
  const hasFollower = cluster.healthy.length > 1;
  const toleratesFailure = cluster.isQuorum(cluster.without(cluster.leader));
  for (const scenario of [
    ...(hasFollower ? [restartFollower, shutDownLeader] : []),
    // These scenarios need a connected quorum without the leader.
    ...(toleratesFailure
      ? [
          partitionPartially,
          isolateLeader,
          readAtStaleLeader,
          resetLeaderConnections,
          slowDownFollower,
          blockLeaderConnections,
          sendUnansweredPreVotes,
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

function checkBound({ sim }: FullCluster, bound: LatencyBound, ms: Millis, limitMs: Millis): void {
  sim.latencyRatios[bound] = Math.max(sim.latencyRatios[bound], ms / limitMs);
  if (ms <= limitMs) return;
  const comparison = `${Math.round(ms)} ms; the limit is ${Math.round(limitMs)} ms`;
  throw new Violation('service', `${LATENCY_BOUNDS[bound]} took ${comparison}`);
}

async function checkLatency(cluster: FullCluster, nodes: readonly FullNode[]): Promise<void> {
  const { leader } = cluster;
  const { eventQueue, plan } = cluster.sim;
  const baseline = baselineLatencyMs(plan);
  let startMs = eventQueue.now;
  for (let i = 0; i < SEQUENTIAL_REQUESTS; i += 1) await checkRequestsSucceed(cluster, nodes, 1);
  checkBound(cluster, 'alone', (eventQueue.now - startMs) / SEQUENTIAL_REQUESTS, 1.5 * baseline);
  startMs = eventQueue.now;
  // Check the followers' logs directly, because the leader may learn of their progress late.
  const isReplicated = (): boolean => {
    const last = leader.state?.log.last.index;
    return nodes.every(({ state }) => state !== null && state.log.last.index === last);
  };
  // `run` tests its condition only after an event, and the next event may be a heartbeat away.
  if (!isReplicated()) await cluster.run(cluster.leaderDeadlineMs, isReplicated);
  checkBound(cluster, 'followers', eventQueue.now - startMs, 3 * baseline);
  startMs = eventQueue.now;
  await checkRequestsSucceed(cluster, nodes, BURST_REQUESTS);
  const burstLimitMs = (6 + 0.7 * countRoundTrips(plan, BURST_REQUESTS)) * baseline;
  checkBound(cluster, 'crowd', eventQueue.now - startMs, burstLimitMs);
  await checkRequestsSucceed(cluster, nodes, 2 * WAVE_REQUESTS, plan.network.delayMs);
}

/**
 * Returns the expected latency from a client through a follower to the leader and back. A follower
 * that receives no published heartbeats learns of a commit later, over its peer connection.
 */
function baselineLatencyMs({ network, disk, loopMs, settings }: Plan): Millis {
  const syncs = disk.segmentBytes <= ONE_BATCH_BYTES ? 2 + NEW_SEGMENT_SYNCS : 2;
  const blackholeMs = network.parts.deaf ? 3 * settings.heartbeatMs : 0;
  return 6 * network.delayMs + syncs * disk.syncMs + 6 * loopMs + blackholeMs;
}

/** Returns the number of round trips that a leader needs to replicate this many entries. */
function countRoundTrips({ settings, clients }: Plan, entries: number): number {
  const entryBytes = ENTRY_BYTES + clients.paddingBytes / 2;
  const entriesPerMessage = Math.max(1, settings.messageBytesMax / entryBytes);
  const inflight = settings.inflightMessagesMax * entriesPerMessage;
  return entries / Math.max(1, Math.min(inflight, settings.inflightBytesMax / entryBytes));
}

/**
 * Sends `count` requests and checks that each succeeds or fails with an expected error.
 * @param maxGapMs the maximum pause after each of the first `SPACED_REQUESTS` requests of a wave.
 * Pauses make requests arrive while earlier ones are pending. Zero sends all requests at once.
 */
async function checkRequestsSucceed(
  cluster: FullCluster,
  nodes: readonly FullNode[],
  count: number,
  maxGapMs = 0,
): Promise<void> {
  const { clients, plan, checker } = cluster.sim;
  const committedBefore = checker.oracle.committed;
  const operationsBefore = clients.operations.length;
  const pendingBefore = clients.pendingCount;
  // A follower applies a machine's initial state after the leader has acknowledged it.
  const lacksMachine = nodes.some(({ stateMachine }) => stateMachine?.enabledMachineVersion === 0);
  const version = Math.min(
    ...nodes.map(({ state }) => (state ? committedVersion(state) : Infinity)),
  );
  const prng = derivePrng(plan.seed, 'asked', operationsBefore);
  const requestIds: number[] = [];
  for (let i = 0; i < count; i += 1) {
    requestIds.push(cluster.sendRequests(prng.pick(nodes), 1, cluster.leaderDeadlineMs));
    if (maxGapMs > 0 && i % WAVE_REQUESTS < SPACED_REQUESTS)
      await cluster.run(prng.between(0, maxGapMs));
  }
  // Wait only for these requests, because a watch may have one pending at a lagging node.
  await cluster.run(
    2 * cluster.leaderDeadlineMs,
    () => !requestIds.some((id) => clients.isPending(id)),
  );
  // If published heartbeats never arrive, the leader's peer messages can be so late that a follower
  // briefly has no leader.
  const leaderErrors = plan.network.parts.deaf ? ['NO_LEADER'] : [];
  // The queries of watches can fill a small limit on pending requests by themselves.
  const overlapping = pendingBefore + clients.operations.length - operationsBefore;
  const mayBeBusy =
    count > 1 ||
    overlapping > plan.clients.pendingRequests ||
    mayHaveReachedUncommittedLimit(cluster, committedBefore);
  const allowed = [...EXPECTED_ERRORS, ...leaderErrors, ...(mayBeBusy ? ['BUSY'] : [])];
  for (const { id, ask, answer } of clients.operations.slice(operationsBefore)) {
    const codes = [...allowed, ...expectedErrors(ask, lacksMachine)];
    if (answer.kind === 'rejected' && needsNewerVersion(ask, version))
      codes.push('BAD_REQUEST', 'UNKNOWN_OP');
    const isAllowed = answer.kind === 'rejected' && codes.includes(answer.code);
    if (answer.kind === 'ok' || isAllowed || !requestIds.includes(id)) continue;
    const result = JSON.stringify(answer);
    throw new Violation('service', `request ${id} ended with ${result} in a healthy cluster`);
  }
}

/** A member of the previous release that stays down keeps the cluster at that release's version. */
function needsNewerVersion(request: unknown, version: number): boolean {
  const { op, ...args } = request as { readonly op: string };
  const parsed = parseCommand(
    decodeRequest(encodeRequest(1, op, args)) as Request,
    undefined,
    version,
  );
  return 'ok' in parsed && parsed.requiresVersion !== undefined;
}

/**
 * A rejected request was not alone if the log has a command after `index`: the leader proposes
 * commands of its own, such as `queue.plan`, and these count against `raft.uncommittedBytes`.
 */
function mayHaveReachedUncommittedLimit({ sim }: FullCluster, index: Index): boolean {
  if (sim.plan.settings.uncommittedBytesMax >= TWO_COMMANDS_BYTES) return false;
  return (
    sim.checker.oracle.log.entries.slice(index).some(({ kind }) => kind === 'command') ||
    sim.leaders.some(({ state }) => state?.log.hasCommandAfter(state.commit))
  );
}

/** Kills a follower that has forwarded requests, and forwards new ones from its next process. */
async function restartFollower(cluster: FullCluster, prng: Prng): Promise<void> {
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
  const firstId = cluster.sendRequests(follower, IN_FLIGHT_REQUESTS, cluster.leaderDeadlineMs);
  await cluster.run(2 * cluster.leaderDeadlineMs, () => clients.pendingCount === 0);
  // Only the requests sent before the restart may be lost.
  const lost = clients.operations.find(
    ({ id, answer }) =>
      id >= firstId && id < firstId + IN_FLIGHT_REQUESTS && answer.kind === 'unknown',
  );
  if (lost)
    throw new Violation(
      'liveness',
      `n${follower.id} lost the reply to request ${lost.id} in a healthy cluster`,
    );
  await cluster.healDisks();
}

/** Shuts down a leader whose pending entries are all waiting for stalled followers. */
async function shutDownLeader(cluster: FullCluster): Promise<void> {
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
 * Cuts random links, in one or both directions, while one hub node still reaches all others. Some
 * nodes then share only the hub, and a leader may receive no replies. The cluster must keep one
 * stable leader, the hub must serve requests, and healing the links must not cause an election.
 */
async function partitionPartially(cluster: FullCluster, prng: Prng): Promise<void> {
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
  // A leader that lost its quorum needs time to notice.
  await cluster.run(
    sim.plan.network.detectMs + cluster.electionTimeouts(STEP_DOWN_ELECTION_TIMEOUTS),
  );
  await cluster.run(cluster.leaderDeadlineMs, () => findLeaderProblem() === null);
  const problem = findLeaderProblem();
  if (problem !== null)
    throw new Violation('service', `${problem}, although n${hub.id} can reach all other nodes`);
  const stableMs = cluster.electionTimeouts(STABLE_ELECTION_TIMEOUTS);
  await cluster.checkTermsStable([hub], stableMs, 'during a partial partition');
  await checkRequestsSucceed(cluster, [hub], 1);
  heal();
  await cluster.checkTermsStable([hub], stableMs, 'after a partial partition healed');
}

/**
 * Partitions the leader until it is replaced. Once it reconnects, it must reply to its pending
 * requests promptly instead of letting them time out.
 */
async function isolateLeader(cluster: FullCluster): Promise<void> {
  const { leader, sim, leaderDeadlineMs } = cluster;
  const { detectMs, reconnectMs } = sim.plan.network;
  const others = cluster.without(leader);
  const heal = isolate(cluster, leader);
  let startMs = sim.eventQueue.now;
  cluster.sendRequests(leader, IN_FLIGHT_REQUESTS, 10 * leaderDeadlineMs);
  const hasLeader = (): boolean => others.some(({ isLeader }) => isLeader);
  await cluster.run(leaderDeadlineMs, hasLeader);
  const leaderlessMs = hasLeader() ? sim.eventQueue.now - startMs : 2 * leaderDeadlineMs;
  checkBound(cluster, 'leaderless', leaderlessMs, leaderDeadlineMs);
  heal();
  startMs = sim.eventQueue.now;
  const limitMs = cluster.electionTimeouts(REPLY_ELECTION_TIMEOUTS) + detectMs + reconnectMs;
  await cluster.run(2 * limitMs, () => sim.clients.pendingCount === 0);
  checkBound(cluster, 'cutOff', sim.eventQueue.now - startMs, limitMs);
}

/**
 * Writes at a new leader, and then reads at the partitioned old one before it steps down. The reads
 * must not miss the writes.
 */
async function readAtStaleLeader(cluster: FullCluster): Promise<void> {
  const { leader, leaderDeadlineMs, sim } = cluster;
  const { clients, plan } = sim;
  const others = cluster.without(leader);
  const heal = isolate(cluster, leader);
  await cluster.run(leaderDeadlineMs, () => others.some(({ isLeader }) => isLeader));
  const newLeader = others.find(({ isLeader }) => isLeader);
  if (newLeader) cluster.sendRequests(newLeader, WAVE_REQUESTS, leaderDeadlineMs);
  await cluster.run(leaderDeadlineMs, () => !leader.isLeader || clients.pendingCount === 0);
  cluster.sendRequests(leader, BURST_REQUESTS, leaderDeadlineMs);
  await cluster.run(4 * plan.network.delayMs);
  heal();
  await cluster.run(2 * leaderDeadlineMs, () => clients.pendingCount === 0);
}

/** Partitions a node from all others. Returns a function that heals the partition. */
function isolate(cluster: FullCluster, { id }: FullNode): () => void {
  const others = cluster.healthy.map((node) => node.id).filter((other) => other !== id);
  return cluster.sim.network.cutBetween(id, others);
}

/** Pauses one follower or slows its disk. The other nodes must not wait for it. */
async function slowDownFollower(cluster: FullCluster, prng: Prng): Promise<void> {
  const slow = prng.pick(cluster.without(cluster.leader));
  const others = cluster.without(slow);
  if (!cluster.isQuorum(others)) return;
  if (prng.happens(0.5)) slow.host.pause(cluster.leaderDeadlineMs);
  else slow.storage.injectFaults({ slowness: 100 });
  await checkLatency(cluster, others);
  slow.host.resume();
  slow.storage.heal();
}
