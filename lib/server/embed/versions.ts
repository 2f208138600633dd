import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { RaftmqError } from '../../client/common/error.ts';
import type { MachineAdapter } from '../../machine/adapter.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';

/** The interval at which the leader checks whether every member runs a newer version. */
const VERSION_CHECK_MS = 200;
/** While a trial fails, the members repeat it only every ten seconds. */
const FAILING_CHECK_MS = 2000;
const UPGRADE_POLL_MS = 50;
/** A member that does not answer may be starting too, so `ready` waits this long for it. */
const UPGRADE_WAIT_MS = 5000;

type LocalNode = { status(): RaftStatus | null; machineVersions(): ReadonlyMap<NodeId, number> };

/**
 * Returns the highest version that every member runs.
 *
 * @param absent The version assumed for a member that is not connected. It may run any version, so
 * by default it holds the others back.
 */
export function findCommonVersion(
  node: LocalNode,
  id: number,
  ownVersion: number,
  absent = 0,
): number {
  const peers = node.status()?.configuration.members.filter((member) => member.id !== id);
  const versions = node.machineVersions();
  return peers ? Math.min(ownVersion, ...peers.map((peer) => versions.get(peer.id) ?? absent)) : 0;
}

export type UpgradeContext = {
  readonly client: Client;
  readonly adapter: MachineAdapter;
  readonly commonVersion: (absent?: number) => number;
};

/** Logs the initial state of a new cluster, and later each version that all members can apply. */
export async function enableVersions(context: UpgradeContext, signal: AbortSignal): Promise<void> {
  const { client, adapter, commonVersion } = context;
  const { machineName: machine, machineVersion, initialArguments } = adapter;
  while (adapter.enabledMachineVersion < machineVersion) {
    const isNew = adapter.enabledMachineVersion === 0;
    const args = isNew
      ? { machine, version: machineVersion, ...initialArguments }
      : { machine, version: commonVersion() };
    if (args.version > adapter.enabledMachineVersion) {
      await client.request('machine.enable', args, { signal }).catch((error: unknown) => {
        // The request is rejected until every member has passed its trial, so the next check decides.
        if (!(error instanceof RaftmqError) || error.code === 'TOO_LARGE') throw error;
      });
    }
    const isFailing = adapter.deployment.upgradeProblem !== null;
    await sleep(isFailing ? FAILING_CHECK_MS : VERSION_CHECK_MS, undefined, { signal });
  }
}

/**
 * Waits for an upgrade that no member holds back. A member with older code and a failed trial end the
 * wait at once. Any other obstacle, such as a member that is down or a full disk, ends it after
 * `UPGRADE_WAIT_MS`. The time that a large state takes to be copied does not count.
 */
export async function waitForUpgrade(context: UpgradeContext, signal: AbortSignal): Promise<void> {
  const { adapter, commonVersion } = context;
  const { deployment, machineVersion } = adapter;
  let endMs = performance.now() + UPGRADE_WAIT_MS;
  while (commonVersion(machineVersion) > adapter.enabledMachineVersion) {
    signal.throwIfAborted();
    if (deployment.upgradeProblem !== null) return;
    const version = commonVersion();
    const isCopying =
      version > adapter.enabledMachineVersion &&
      (deployment.runTrials(version) || adapter.applyPausedUntil !== null);
    if (isCopying) endMs = performance.now() + UPGRADE_WAIT_MS;
    else if (performance.now() >= endMs) return;
    await sleep(UPGRADE_POLL_MS);
  }
}
