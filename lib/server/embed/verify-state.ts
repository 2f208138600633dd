import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { isTransient } from '../../client/common/error-policy.ts';
import type { MachineAdapter } from '../../machine/adapter.ts';
import { TRUST } from '../../machine/reports.ts';
import { judgeState, stateDiffersError } from '../../machine/start-check.ts';
import type { Index, NodeId } from '../../raft/types.ts';

const POLL_MS = 20;
/** A member that is slow or stalled delays the start of this node for at most this long. */
const WAIT_MS_MAX = 3000;

export type VerifyContext = {
  readonly client: Client;
  readonly adapter: MachineAdapter;
  readonly isConnected: (peer: NodeId) => boolean;
};

/**
 * Compares the state of a node that has caught up with those of its peers (lib/machine/start-check.ts).
 * @throws {IdentityError} if it is wrong, after which the node stops.
 */
export async function verifyState(context: VerifyContext): Promise<void> {
  const { client, adapter } = context;
  const { checks, deployment, machineName } = adapter;
  const barrier = deployment.peers.list().size > 0 ? await logBarrier(client, adapter) : null;
  // A new node has no earlier code to return to. The regular comparison reports it if it differs.
  const files = checks.files?.isNew ? null : checks.files;
  if (barrier !== null && files) {
    const contradicting = await findContradictingPeers(context, barrier);
    if (contradicting.length > 0) {
      const error = stateDiffersError(machineName, barrier, contradicting, files.directory);
      checks.reject(error);
      throw error;
    }
  }
  checks.trust = TRUST.serving;
}

/** Asks the peers for their reports until the verdict is final or the time is up. */
async function findContradictingPeers(
  { adapter, isConnected }: VerifyContext,
  barrier: Index,
): Promise<readonly NodeId[]> {
  const { peers } = adapter.deployment;
  const endMs = performance.now() + WAIT_MS_MAX;
  for (;;) {
    const [own, reports] = [adapter.checks.report(adapter.applied), peers.list()];
    const differedBefore = adapter.checks.files?.differingPeers.beforeStart;
    const { contradicting, isFinal } = judgeState(barrier, own, reports, differedBefore);
    // Only a node that would have to stop waits for absent members, which may be starting too.
    const connected = [...reports]
      .filter(([peer]) => isConnected(peer))
      .map(([, report]) => report);
    const isAccepted =
      contradicting.length === 0 &&
      [own, ...connected].every((report) => report !== null && report.digested >= barrier);
    if (isFinal || isAccepted || performance.now() >= endMs) return contradicting;
    peers.requestReports(false);
    await sleep(POLL_MS);
  }
}

/** Returns null if the cluster takes no writes, as on full disks, which must not prevent reads. */
async function logBarrier(client: Client, adapter: MachineAdapter): Promise<Index | null> {
  for (;;) {
    const args = { machine: adapter.machineName, version: adapter.enabledMachineVersion };
    try {
      return Number((await client.request('machine.enable', args))['index']);
    } catch (error) {
      if (client.state === 'closed') throw error;
      if (!isTransient(error)) return null;
    }
    await sleep(POLL_MS);
  }
}
