import { majority } from '../util/majority.ts';
import { type ClientErrorReply, clientErrorReply } from './error.ts';
import { groupEndpoints, isAvailable, type NodePool } from './nodes.ts';
import { diagnoseEndpoint, type UnreachableReason } from './probe.ts';

/** A node that was started a moment ago may not be the last one. */
const STARTUP_GRACE_MS = 10_000;

/** Why a cluster does not answer, and whether that stays so unless somebody starts nodes. */
export type Outage = { readonly errorReply: ClientErrorReply; readonly isCertain: boolean };

type MissingNode = UnreachableReason & { readonly id: number | null; readonly endpoint: string };

/** @returns null if there is a majority. @param awaitsStart whether one of which no node is there may be about to start. */
export async function detectOutage(
  nodes: NodePool,
  waitForCluster: boolean,
): Promise<Outage | null> {
  const voters = nodes.voters();
  const needed = majority(voters.length);
  const unavailable = voters.filter((node) => !isAvailable(node));
  if (voters.length - unavailable.length >= needed) return null;
  const missing = await Promise.all(
    unavailable.map(async ({ id, endpoint }) => ({
      id,
      endpoint,
      ...(await diagnoseEndpoint(endpoint)),
    })),
  );
  const errorReply = createOutageError(missing, voters.length, needed);
  const downCount = missing.filter((node) => node.isCertain).length;
  if (voters.length - downCount >= needed) return { errorReply, isCertain: false };
  if (unavailable.length === voters.length) return { errorReply, isCertain: !waitForCluster };
  const available = voters.filter((voter) => !unavailable.includes(voter));
  const lastStartedAtMs = Math.max(...available.map((node) => node.startedAtMs ?? Infinity));
  return { errorReply, isCertain: performance.now() - lastStartedAtMs > STARTUP_GRACE_MS };
}

function createOutageError(
  missing: readonly MissingNode[],
  voterCount: number,
  majority: number,
): ClientErrorReply {
  const reasons = groupEndpoints(missing.map(({ reason, endpoint }) => [reason, endpoint]))
    .map(([reason, endpoints]) => reason.replace('{at}', endpoints))
    .join('; ');
  const available = voterCount - missing.length;
  if (available === 0)
    return clientErrorReply('UNREACHABLE', `no node could be reached: ${reasons}`);
  const count = `${available} of ${voterCount} nodes ${available === 1 ? 'answers' : 'answer'}`;
  const message = `${count}, and it takes ${majority}: start ${formatNodesToStart(missing, majority - available)} (${reasons})`;
  return clientErrorReply('NO_LEADER', message);
}

function formatNodesToStart(missing: readonly MissingNode[], needed: number): string {
  const ids = missing.map(({ id, endpoint }) => id ?? endpoint);
  if (missing.length === needed) return `node ${ids.join(' and ')}`;
  return needed === 1 ? `node ${ids.join(' or ')}` : `${needed} of the nodes ${ids.join(', ')}`;
}
