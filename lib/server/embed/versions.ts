import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { RaftmqError } from '../../client/error.ts';
import type { MachineAdapter } from '../../machine/adapter.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import { describeException } from '../../util/describe-exception.ts';
import type { Logger } from '../../util/logger.ts';

/** The interval at which the leader checks whether every member runs a newer version. */
const VERSION_CHECK_MS = 200;
/** A failed upgrade is tried again after this time, since a command may have repaired the state. */
const TRIAL_RETRY_MS = 10_000;
/** A trial pauses the commands, so trials take at most a tenth of the time. */
const TRIAL_COOLDOWN_FACTOR = 9;

type LocalNode = { status(): RaftStatus | null; machineVersions(): ReadonlyMap<NodeId, number> };

/** A member that is not connected may run any version, so it holds the others back. */
export function findCommonVersion(node: LocalNode, id: number, ownVersion: number): number {
  const peers = node.status()?.configuration.members.filter((member) => member.id !== id);
  const versions = node.machineVersions();
  return peers ? Math.min(ownVersion, ...peers.map((peer) => versions.get(peer.id) ?? 0)) : 0;
}

type VersionContext = {
  readonly client: Client;
  readonly adapter: MachineAdapter;
  readonly logger: Logger;
  readonly commonVersion: () => number;
};

/** Logs the initial state of a new cluster, and later each version that all members run. */
export async function enableVersions(context: VersionContext, signal: AbortSignal): Promise<void> {
  const { client, adapter, commonVersion } = context;
  const { machineName: machine, machineVersion, initialArguments } = adapter;
  while (adapter.enabledMachineVersion < machineVersion) {
    const isNew = adapter.enabledMachineVersion === 0;
    const args = isNew
      ? { machine, version: machineVersion, ...initialArguments }
      : { machine, version: commonVersion() };
    const isDue = args.version > adapter.enabledMachineVersion;
    if (isDue && (isNew || (await tryUpgrade(context, args.version, signal)))) {
      await client.request('machine.enable', args, { signal }).catch((error: unknown) => {
        // Other errors mean that the leader or the members have changed, so the next check decides.
        if (!(error instanceof RaftmqError) || error.code === 'TOO_LARGE') throw error;
      });
    }
    await sleep(VERSION_CHECK_MS, undefined, { signal });
  }
}

/** Once a version is logged, an `upgrade` that throws stops every node, and the old code cannot run. */
async function tryUpgrade(
  { adapter, logger }: VersionContext,
  version: number,
  signal: AbortSignal,
): Promise<boolean> {
  const startedAt = performance.now();
  try {
    if (adapter.needsUpgrade) await adapter.previewUpgrade(version);
    adapter.deployment.upgradeProblem = null;
    return true;
  } catch (error) {
    const details = describeException(error);
    logger.error('upgrade.failed', { version, ...details });
    adapter.deployment.upgradeProblem = details.reason;
  }
  try {
    const cooldownMs = TRIAL_COOLDOWN_FACTOR * (performance.now() - startedAt);
    await sleep(Math.max(TRIAL_RETRY_MS, cooldownMs), undefined, { signal });
    return false;
  } finally {
    if (signal.aborted) adapter.deployment.upgradeProblem = null;
  }
}
