import type { Millis } from '../../../lib/raft/types.ts';
import { formatRequest, type ReplyFields } from '../../../lib/sim/history/operation.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { ReceivedReply } from '../../../lib/sim/workloads/clients.ts';
import type { CoveragePoint } from '../coverage.ts';
import type { BuiltInSystem } from '../simulation.ts';
import { SuspendedHolder } from '../workloads/suspended-holder.ts';
import type { FullCluster } from './full-cluster.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
/** The lifetimes that a run tests, in ascending order. The last does not fit in 32 bits. */
const LIFETIMES_MS = [HOUR_MS, DAY_MS, 60 * DAY_MS] as const;
/**
 * The checks run this long before and after each deadline. That covers the log time that restarts
 * lose, and the drift of the clocks. For the database, the history check verifies the exact time.
 */
const MARGIN_MS = 300_000;
/** The number of requests of the random workload that follow each jump. */
const RANDOM_REQUESTS = 12;
const ATTEMPTS_MAX = 20;
/** A healthy cluster may reject a request with these codes, because other clients are active. */
const RETRIED_CODES: readonly string[] = ['BUSY', 'NO_LEADER'];

/**
 * Sends a request to a healthy cluster.
 *
 * @throws {Violation} if it fails with any code but `expectedCode`.
 */
export type Send = (request: object, expectedCode?: string) => Promise<ReplyFields>;

/** Returns whether an item has expired. It may renew the item, so it is called only once. */
type Probe = () => Promise<boolean>;

/** A kind of item that expires, such as a lease. */
export type Expiring = {
  /** Names an item in a violation, such as "a lease". */
  readonly description: string;
  readonly point: CoveragePoint;
  /** The lifetime, unless the client chooses it. */
  readonly fixedMs?: (typeof LIFETIMES_MS)[number];
  /** Set for what downtime does not count toward. */
  readonly keepsLogTime?: true;
  /** @param name A name for keys and queues that nothing else uses. */
  create(send: Send, name: string, lifetimeMs: Millis): Promise<Probe>;
};

/** A built-in system that lists everything in it that expires. */
export type ExpiringSystem<A> = BuiltInSystem<A> & { readonly expiring: readonly Expiring[] };

type Item = {
  readonly kind: Expiring;
  readonly lifetimeMs: Millis;
  /** The probes of two equal items: one for before the deadline, and one for after it. */
  readonly before: Probe;
  readonly after: Probe;
};

/**
 * Creates everything that can expire, with lifetimes of hours and days. Then lets that time pass in
 * jumps, between which nodes restart. Each item must exist shortly before its deadline, and must
 * have expired shortly after it.
 *
 * The other processes with a client library must have stopped, because their clocks do not jump.
 */
export async function checkLongExpiry(cluster: FullCluster): Promise<void> {
  const { sim } = cluster;
  const { expiring } = sim.system as Partial<ExpiringSystem<unknown>>;
  if (!expiring) return;
  // A majority of wrong clocks is allowed to end delays early.
  for (const { host } of sim.nodes) host.wallErrorMs = 0;
  const prng = derivePrng(sim.plan.seed, 'long expiry');
  const holder = sim.system.hasQueues ? new SuspendedHolder(sim) : null;
  await holder?.start();
  const items = await createItems(cluster, expiring, prng);
  const startMs = sim.eventQueue.now;
  let [jumpedMs, hasLostLogTime] = [0, false];
  const advanceTo = async (elapsedMs: Millis): Promise<void> => {
    const ms = Math.round(elapsedMs - jumpedMs - (sim.eventQueue.now - startMs));
    await restartNodes(cluster, prng);
    const downtimeMs = readDowntime(cluster);
    await jumpClocks(cluster, ms, prng);
    hasLostLogTime ||= readDowntime(cluster) - downtimeMs > MARGIN_MS;
    jumpedMs += ms;
    if (!hasLostLogTime) await holder?.resumeAfter(ms);
    cluster.sendRequests(cluster.leader, RANDOM_REQUESTS, cluster.leaderDeadlineMs);
    await cluster.waitUntilReady();
  };
  for (const lifetimeMs of LIFETIMES_MS) {
    const due = items.filter((item) => item.lifetimeMs === lifetimeMs);
    if (due.length === 0) continue;
    await advanceTo(lifetimeMs - MARGIN_MS);
    for (const item of due)
      if (await item.before()) throw describeFailure(item, 'expired', 'before');
    await advanceTo(lifetimeMs + MARGIN_MS);
    for (const item of due) {
      if (hasLostLogTime && item.kind.keepsLogTime) continue;
      if (!(await item.after())) throw describeFailure(item, 'had not expired', 'after');
      sim.checker.coverage[item.kind.point] += 1;
    }
  }
  holder?.stop();
  await cluster.checkDatabasesEqual();
}

/** A jump that log time has lost counts as downtime. */
function readDowntime({ healthy }: FullCluster): Millis {
  const times = healthy.flatMap(({ stateMachine }) => stateMachine?.logTime ?? []);
  return Math.max(...times.map(({ now, clusterTime }) => now - (clusterTime?.logTime() ?? now)));
}

function describeFailure({ kind, lifetimeMs }: Item, what: string, when: string): Violation {
  const deadline = `its deadline of ${lifetimeMs / HOUR_MS} h`;
  return new Violation(
    'history',
    `${kind.description} ${what} ${MARGIN_MS} ms ${when} ${deadline}`,
  );
}

async function createItems(
  cluster: FullCluster,
  kinds: readonly Expiring[],
  prng: Prng,
): Promise<readonly Item[]> {
  const send: Send = (request, expectedCode) => sendToLeader(cluster, request, expectedCode);
  const items: Item[] = [];
  for (const kind of kinds) {
    const lifetimeMs = kind.fixedMs ?? prng.pick(LIFETIMES_MS);
    const before = await kind.create(send, `early${items.length}`, lifetimeMs);
    const after = await kind.create(send, `expired${items.length}`, lifetimeMs);
    items.push({ kind, lifetimeMs, before, after });
  }
  return items;
}

/** Sends a request as `Send` describes. */
export async function sendToLeader(
  cluster: FullCluster,
  request: object,
  expectedCode?: string,
): Promise<ReplyFields> {
  const { sim, leaderDeadlineMs } = cluster;
  for (let attempt = 1; ; attempt += 1) {
    const replies: ReceivedReply[] = [];
    sim.clients.sendOnce(cluster.leader.id, request, leaderDeadlineMs, (it) => replies.push(it));
    await cluster.run(2 * leaderDeadlineMs, () => replies.length > 0);
    const [reply] = replies;
    if (reply && (reply.ok || reply.code === expectedCode)) return reply;
    if (!reply || !RETRIED_CODES.includes(reply.code) || attempt === ATTEMPTS_MAX) {
      const result = `ended with ${reply?.code ?? 'no reply'} in a healthy cluster`;
      throw new Violation('service', `${formatRequest(request)} ${result}`);
    }
    await cluster.run(sim.plan.settings.heartbeatMs);
    await cluster.waitUntilReady();
  }
}

/** Restarts all nodes or one, so that they must find the deadlines in their stored state. */
async function restartNodes(cluster: FullCluster, prng: Prng): Promise<void> {
  const nodes = prng.happens(0.4) ? cluster.healthy : [prng.pick(cluster.healthy)];
  const stop = prng.pick(['kill', 'losePower'] as const);
  for (const node of nodes) node[stop]({ kept: 0, torn: 0 });
  for (const node of nodes) node.start();
  await cluster.waitUntilReady(stop === 'losePower' ? cluster.replayMs : 0);
}

/**
 * Moves all clocks forward, and checks that log time follows although no client writes. The leader
 * may crash at that moment, so that its successor has to account for the time.
 */
async function jumpClocks(
  cluster: FullCluster,
  ms: Millis,
  prng: Prng,
  isRepeat = false,
): Promise<void> {
  const { sim, healthy } = cluster;
  // A successor does not count the time that a clock entry spent in transit (lib/raft/log-clock.ts).
  const areLogsEqual = (): boolean =>
    new Set(healthy.map(({ state }) => state?.status.last)).size === 1;
  await cluster.run(cluster.leaderDeadlineMs, areLogsEqual);
  const { leader } = cluster;
  const getLogTime = (): Millis =>
    Math.max(...healthy.map(({ stateMachine }) => stateMachine?.logTime?.now ?? 0));
  const [startMs, { elections }] = [getLogTime(), sim.counters];
  const hasFollowed = (): boolean => getLogTime() >= startMs + ms;
  if (cluster.isQuorum(cluster.without(leader)) && prng.happens(0.3)) leader.kill();
  sim.trace('onNote', leader.id, `sees all clocks jump by ${Math.round(ms / 60_000)} minutes`);
  for (const { host } of sim.nodes) {
    host.jump(ms);
    // Only log time has lost the first jump. The wall clocks must not make it twice.
    if (isRepeat) host.wallErrorMs -= ms;
  }
  await cluster.run(cluster.leaderDeadlineMs, hasFollowed);
  // A leader that is replaced before its first clock entry commits takes the time with it.
  if (!hasFollowed() && sim.counters.elections <= elections + 1) {
    const advance = `log time advanced by ${getLogTime() - startMs} ms`;
    throw new Violation('liveness', `${advance} after all clocks jumped by ${ms} ms`);
  }
  leader.start();
  // The jump ends every election timeout, so an election may still be in progress.
  await cluster.run(cluster.electionTimeouts(1));
  await cluster.waitUntilReady();
  if (!hasFollowed()) await jumpClocks(cluster, ms, prng, true);
}
