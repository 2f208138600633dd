import { setTimeout as sleep } from 'node:timers/promises';
import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import { MAX_STALENESS_MS } from '../../server/health/condition.ts';
import { formatBytes } from '../../util/bytes.ts';
import { printable } from '../../util/characters.ts';
import { resolveTarget } from '../connection-options.ts';
import { waitForCatchUp } from '../health/catch-up.ts';
import { type ProbeMethod, probeCommit } from '../health/probe.ts';
import {
  describeMembers,
  findClusterProblem,
  findProblemWithout,
  findSpaceProblem,
  listReached,
  type MemberHealth,
} from '../health/report.ts';
import { compareKnowledge, isReached, Surveyor } from '../health/survey.ts';
import type { HEALTH } from '../syntax/nodes.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { formatTable, printLine, warn } from '../terminal.ts';

type Args = ParsedArgs<typeof HEALTH>;

/** A node gets this share of the time limit to report its status, up to `NODE_TIMEOUT_MS_MAX`. */
const NODE_TIMEOUT_SHARE = 0.25;
const NODE_TIMEOUT_MS_MAX = 3000;
const RETRY_DELAY_MS = 200;

/** The output of `raftmq health --json`. */
type ClusterHealth = {
  readonly healthy: boolean;
  /** Why the cluster is not healthy, or null. */
  readonly reason: string | null;
  /** How the ability to commit was tested, or null if the statuses made a test pointless. */
  readonly probe: ProbeMethod | null;
  readonly members: readonly MemberHealth[];
};

type Check = {
  readonly endpoints: readonly string[];
  readonly nodeTimeoutMs: number;
  readonly deadline: number;
  /** The node that the cluster must be able to do without, or null. */
  readonly without: number | null;
};

/**
 * `raftmq health`: prints one line per member. It retries until the time limit, so an election does
 * not count as a failure.
 *
 * @returns 0 if the cluster can commit a write, also without the node that `--without` names, and
 * otherwise 1.
 */
export async function run(args: Args): Promise<number> {
  const { endpoints, connection, advice } = resolveTarget(args);
  const { timeout: timeoutMs = TIMEOUT_MS_DEFAULT, without = null, json } = args.options;
  const deadline = performance.now() + timeoutMs;
  const nodeTimeoutMs = Math.ceil(Math.min(timeoutMs * NODE_TIMEOUT_SHARE, NODE_TIMEOUT_MS_MAX));
  const check = { endpoints, nodeTimeoutMs, deadline, without };
  await using surveyor = new Surveyor(connection);
  let health = await checkHealth(surveyor, check);
  // A survey can take two node timeouts.
  while (!health.healthy && performance.now() + RETRY_DELAY_MS + 2 * nodeTimeoutMs < deadline) {
    await sleep(RETRY_DELAY_MS);
    health = await checkHealth(surveyor, check);
  }
  if (json) printLine(JSON.stringify(health));
  else printHealth(health, without, surveyor.wasRejected ? '' : advice);
  return health.healthy ? 0 : 1;
}

async function checkHealth(surveyor: Surveyor, check: Check): Promise<ClusterHealth> {
  const { endpoints, nodeTimeoutMs, deadline, without } = check;
  const survey = await surveyor.survey(endpoints, nodeTimeoutMs);
  const members = describeMembers(survey);
  // A lack of space must not forbid a restart, which it takes to raise the quota or to change a disk.
  const needsSpace = without === null;
  const reason = findClusterProblem(survey) ?? (needsSpace ? findSpaceProblem(survey) : null);
  const [best] = [...listReached(survey), ...survey.seeds.filter(isReached)].sort(compareKnowledge);
  if (reason !== null || !best) return { healthy: false, reason, probe: null, members };
  const timeoutMs = Math.min(deadline - performance.now(), 2 * nodeTimeoutMs);
  const { method, error } = await probeCommit(
    surveyor.client(best.endpoint),
    timeoutMs,
    needsSpace,
  );
  if (error !== null) return { healthy: false, reason: error, probe: method, members };
  const caughtUpBy = Math.min(deadline, performance.now() + MAX_STALENESS_MS);
  const { survey: latest, lagging } = await waitForCatchUp(surveyor, survey, caughtUpBy);
  const checked = describeMembers(latest, lagging);
  const problem = without === null ? null : findProblemWithout(without, latest, lagging);
  return { healthy: problem === null, reason: problem, probe: method, members: checked };
}

/** Prints the members to standard output, and the verdict to standard error. */
function printHealth(health: ClusterHealth, without: number | null, advice: string): void {
  const { healthy, reason, members } = health;
  const rows = members.map((member) => {
    const { id, role, state, endpoint } = member;
    return [`node ${id}`, state, role, printable(endpoint), printable(describeDetails(member))];
  });
  for (const line of formatTable(rows)) printLine(line);
  const condition = without === null ? '' : ` without node ${without}`;
  const failure = without === null ? 'the cluster is unhealthy' : `do not stop node ${without}`;
  if (healthy) warn(`the cluster can commit writes${condition}`);
  else warn(`raftmq: ${failure}: ${printable(`${reason}`)}${members.length === 0 ? advice : ''}`);
}

function describeDetails(member: MemberHealth): string {
  const { id, state, leader, problems, warnings, data, dataLimit, stored = 0, quota } = member;
  if (state === 'unreachable') return `no reply to this host: ${problems.join('; ')}`;
  const details = [...problems, ...warnings.map((warning) => `warning: ${warning}`)];
  // A warning has the sizes that matter.
  if (warnings.length === 0 && data !== undefined && dataLimit)
    details.push(`data ${formatBytes(data)} of ${formatBytes(dataLimit)}`);
  if (warnings.length === 0 && quota)
    details.push(`quota ${formatBytes(stored)} of ${formatBytes(quota)}`);
  if (leader === null) return details.join('; ');
  return [leader === id ? 'leader' : `follows node ${leader}`, ...details].join('; ');
}
