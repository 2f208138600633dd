import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { isTransient } from '../../client/error-policy.ts';
import type { MachineAdapter } from '../../machine/adapter.ts';
import { TRUST } from '../../machine/reports.ts';
import { judgeState, stateDiffersError } from '../../machine/start-check.ts';
import type { Index, NodeId } from '../../raft/types.ts';

const POLL_MS = 20;
/** A member that is slow or stalled delays the start of this node for at most this long. */
const WAIT_MS_MAX = 3000;

type Context = {
  readonly client: Client;
  readonly adapter: MachineAdapter;
  readonly isConnected: (peer: NodeId) => boolean;
};

/**
 * Compares the state of a node that has caught up with those of its peers (lib/machine/start-check.ts).
 * @throws {IdentityError} if it is wrong, after which the node stops.
 */
export async function verifyState({ client, adapter, isConnected }: Context): Promise<void> {
  const { checks, deployment, machineName } = adapter;
  const { peers } = deployment;
  const barrier = peers.list().size > 0 ? await logBarrier(client, adapter) : null;
  // A new node has no earlier code to return to. The regular comparison reports it if it differs.
  const files = checks.files?.isNew ? null : checks.files;
  for (
    const endMs = performance.now() + WAIT_MS_MAX;
    barrier !== null && files;
    await sleep(POLL_MS)
  ) {
    const reports = new Map([...peers.list()].filter(([peer]) => isConnected(peer)));
    const { contradicting, isFinal } = judgeState(barrier, checks.report(adapter.applied), reports);
    if (isFinal || performance.now() >= endMs) {
      if (contradicting.length === 0) break;
      const error = stateDiffersError(machineName, barrier, contradicting, files.directory);
      checks.reject(error);
      throw error;
    }
    peers.channel.requestReports(false);
  }
  checks.trust = TRUST.serving;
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
