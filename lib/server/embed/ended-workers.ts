/** Expires the leases of the workers whose process has ended (docs/internals/embedding.md#ended-processes). */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { hasCode, isTransient } from '../../client/common/error-policy.ts';
import { WORKERS_PREFIX } from '../../storage/data-dir/file-names.ts';
import { attempt } from '../../util/attempt.ts';
import { wallNow } from '../../util/real-timers.ts';
import type { EmbeddedNode } from './embedded-node.ts';
import type { NodeConnection } from './own-client.ts';
import { createName, LockedFile, OWN_FILES, WorkerFile } from './worker-file.ts';

const POLL_MS = 250;
/** A caller whose shared node runs elsewhere only looks whether it has taken over. */
const IDLE_POLL_MS = 500;
/**
 * A job may end each process that runs it, and systemd gives up after five starts in 10 s. So a directory
 * makes only this many reports in that time. An empty file stands for each, because it outlasts the process.
 */
const REPORTS = { max: 2, periodMs: 10_000 };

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
  const names = (attempt(() => readdirSync(root)) ?? []).filter(
    (name) => name.startsWith(WORKERS_PREFIX) && !OWN_FILES.has(name),
  );
  const others = names.filter((name) => !isRecentReport(join(root, name)));
  if (names.length - others.length >= REPORTS.max) return true;
  const ended = others.flatMap((name) => LockedFile.tryOpen(root, name) ?? []);
  let remove = true;
  try {
    await expire(
      root,
      client,
      ended.flatMap((file) => file.read()),
    );
  } catch (reason) {
    // After any other error, such as that of cluster version 10, the leases expire by themselves.
    remove = !isTransient(reason) && !hasCode(reason, 'CLOSED');
  }
  for (const file of ended) file.close({ remove });
  return names.length > 0;
}

/** A file that its process is just about to lock looks the same, so it is left alone too. */
function isRecentReport(path: string): boolean {
  const stats = attempt(() => statSync(path));
  return stats?.size === 0 && Math.abs(wallNow() - stats.mtimeMs) < REPORTS.periodMs;
}

async function expire(root: string, client: Client, leases: readonly number[]): Promise<void> {
  const send = async (op: 'lease.get' | 'lease.revoke', lease: number): Promise<number[]> => {
    try {
      const args = op === 'lease.get' ? { lease } : { lease, crashed: true };
      await client.request(op, args, { builtIn: true });
      return [lease];
    } catch (reason) {
      if (hasCode(reason, 'LEASE_EXPIRED')) return [];
      throw reason;
    }
  };
  const live = (await Promise.all(leases.map((lease) => send('lease.get', lease)))).flat();
  if (live.length === 0) return;
  // The report is recorded first, because one of its jobs may end this process.
  const report = LockedFile.tryOpen(root, createName());
  if (report === null) return;
  report.close({ remove: false });
  await Promise.all(live.map((lease) => send('lease.revoke', lease)));
}
