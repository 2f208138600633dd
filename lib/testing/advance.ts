import { setTimeout as sleep, setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { internalsOf, type RunningNode } from '../../streams/startup/run-node.ts';
import type { TestClock } from '../client/platform/test-clock.ts';
import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import type { LogTime, StateMachine } from '../storage/state-machine.ts';
import type { BuiltInHooks } from '../storage/state-machine-hooks.ts';
import { throwConfigError } from '../util/config-errors.ts';

/** A request for a clock entry is repeated after this time, since a transfer drops it. */
const SKIP_TIMEOUT_MS = 2000;
const ATTEMPTS_MAX = 10;

export function stateMachineOf(node: RunningNode): Pick<StateMachine, 'applied' | 'logTime'> {
  return internalsOf(node).context.stateMachine;
}

function logTimeOf(node: RunningNode): LogTime {
  const { logTime } = stateMachineOf(node);
  if (logTime) return logTime;
  throwConfigError('advance: the threaded runtime does not support it; use the async runtime');
}

/**
 * Moves log time forward by `ms`. For a machine, it stops at each timer on the way, so that a timer
 * that sets the next one fires as often as it would in real time.
 *
 * @param wallClock the clock to move along with log time, or null if the cluster runs a machine.
 * @returns the leader, which has applied everything that became due.
 */
export async function advanceLogTime(
  findLeader: () => Promise<RunningNode>,
  ms: number,
  wallClock: TestClock | null,
): Promise<RunningNode> {
  await waitForPlans(await findLeader());
  let leader = await settle(findLeader);
  const target = logTimeOf(leader).now + Math.ceil(ms);
  let requestedUntil = 0;
  for (;;) {
    const { now, next, clusterTime } = logTimeOf(leader);
    // A timer or TTL that a command has set is late by up to one clock step, but a delay is exact.
    const expiry = clusterTime ? clusterTime.nextDeadline() : next;
    const isDue =
      next !== null && (next <= target || (expiry ?? Infinity) <= target + CLOCK_STEP_MS);
    if (!isDue && now >= target) return leader;
    const stopsAtTimer = isDue && (wallClock === null || now >= target);
    const skipMs = Math.max(0, (stopsAtTimer ? next : target) - now);
    // A skip that is requested again must not move the wall clock twice.
    wallClock?.skip(Math.max(0, now + skipMs - Math.max(now, requestedUntil)));
    requestedUntil = Math.max(requestedUntil, now + skipMs);
    if (!(await skip(leader, skipMs))) leader = await settle(findLeader);
  }
}

/** A repeating job can become due only after the leader has logged its tick. */
async function waitForPlans(leader: RunningNode): Promise<void> {
  // With the async runtime, this is the state machine itself.
  const stateMachine = stateMachineOf(leader) as BuiltInHooks;
  const countUnplanned = (): number => stateMachine.queues?.unplannedCount ?? 0;
  for (let count = countUnplanned(); count > 0; count = countUnplanned()) {
    const deadline = performance.now() + SKIP_TIMEOUT_MS;
    while (countUnplanned() >= count) {
      if (performance.now() > deadline) return;
      await sleep(1);
    }
  }
}

/** Returns a leader that has logged the real time so far, and has applied all earlier skips. */
async function settle(findLeader: () => Promise<RunningNode>): Promise<RunningNode> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const leader = await findLeader();
    if (await skip(leader, 0)) return leader;
    await sleep(CLOCK_STEP_MS);
  }
  throw new Error('advance: the leader cannot commit a clock entry; start a majority of the nodes');
}

/** Appends a clock entry. Returns false if it is not known to have been applied. */
async function skip(leader: RunningNode, skipMs: number): Promise<boolean> {
  const before = leader.status();
  const { now, entries } = logTimeOf(leader);
  const deadline = performance.now() + SKIP_TIMEOUT_MS;
  internalsOf(leader).submit({ kind: 'ExpiryDue', skipMs });
  while (performance.now() < deadline) {
    await yieldToEventLoop();
    const status = leader.status();
    if (status?.role !== 'leader' || status.term !== before?.term) return false;
    const logTime = logTimeOf(leader);
    const isApplied = stateMachineOf(leader).applied > before.last && logTime.entries > entries;
    if (isApplied && logTime.now >= now + skipMs) return true;
  }
  return false;
}
