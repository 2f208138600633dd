/** Expires the leases of the workers whose process has ended (docs/internals/design-decisions.md#ended-processes). */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { hasCode, isTransient } from '../../client/common/error-policy.ts';
import { WORKERS_PREFIX } from '../../storage/data-dir/file-names.ts';
import { attempt } from '../../util/attempt.ts';
import { wallNow } from '../../util/real-timers.ts';
import { isRecent, isReportDue } from './crash-pacing.ts';
import type { EmbeddedNode } from './embedded-node.ts';
import type { NodeConnection } from './own-client.ts';
import { LockedFile, OWN_FILES, WorkerFile } from './worker-file.ts';

const POLL_MS = 250;
/** A caller whose shared node runs elsewhere only looks whether it has taken over. */
const IDLE_POLL_MS = 500;

/** Records the workers of the caller, and reports those of other processes until the caller stops. */
export function superviseWorkers(
  root: string,
  { node, client, revocations }: NodeConnection,
  { ready }: Pick<EmbeddedNode, 'ready'>,
  isShared: boolean,
): void {
  revocations.workerLeases = new WorkerFile(root);
  const watch = async (): Promise<void> => {
    let hasFiles = await reportEnded(root, client);
    while (isShared || hasFiles) {
      await sleep(node.runsElsewhere?.() ? IDLE_POLL_MS : POLL_MS, undefined, { ref: false });
      if (client.state === 'closed') return;
      if (!node.runsElsewhere?.()) hasFiles = await reportEnded(root, client);
    }
  };
  void ready.then(watch, () => {});
}

/** Returns whether the directory had any files of other processes. */
async function reportEnded(root: string, client: Client): Promise<boolean> {
  const now = wallNow();
  const names = (attempt(() => readdirSync(root)) ?? []).filter(
    (name) => name.startsWith(WORKERS_PREFIX) && !OWN_FILES.has(name),
  );
  const ended = names.flatMap((name) => {
    const stats = attempt(() => statSync(join(root, name)));
    // The process of a new, empty file is just about to lock it.
    if (!stats || (stats.size === 0 && isRecent(stats.mtimeMs, now))) return [];
    const file = LockedFile.tryOpen(root, name);
    return file ? { file, ...file.readEnded(now) } : [];
  });
  const endTimes = ended.map(({ endedAt }) => endedAt);
  const leases = ended.flatMap(({ leases }) => leases);
  const isReported = isReportDue(endTimes, now) && (await expire(client, leases));
  for (const { file, leases, endedAt } of ended) {
    if (isReported && leases.length > 0) file.write([], endedAt);
    file.close({ remove: leases.length === 0 && !isRecent(endedAt, now) });
  }
  return names.length > 0;
}

/** Returns false if it should be repeated. */
async function expire(client: Client, leases: readonly number[]): Promise<boolean> {
  const results = await Promise.allSettled(
    leases.map((lease) =>
      client.request('lease.revoke', { lease, crashed: true }, { builtIn: true }),
    ),
  );
  // After any other error, such as that of cluster version 10, the leases expire by themselves.
  return !results.some(
    (it) => it.status === 'rejected' && (isTransient(it.reason) || hasCode(it.reason, 'CLOSED')),
  );
}
