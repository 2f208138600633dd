import { createReadStream, statSync } from 'node:fs';
import type { SnapshotFile } from '../../storage/snapshot/content.ts';
import { BackupFile } from '../../tools/backup/backup-file.ts';
import { openBackup } from '../../tools/backup/restore.ts';
import { attempt } from '../../util/attempt.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { beforeSignalExit } from '../processes.ts';

export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Passes a backup to `use`. A pipe is copied first, because a backup is read out of order. */
export async function withBackup(name: string, use: (backup: SnapshotFile) => Promise<void>) {
  const isStdin = name === '-' || name === '/dev/stdin';
  if (!isStdin && !attempt(() => statSync(name).isFIFO())) return await use(await openBackup(name));
  if (isStdin && process.stdin.isTTY)
    throwConfigError('standard input is a terminal; pipe a backup into it, or specify a file');
  using _signals = beforeSignalExit(STOP_SIGNALS, () => copy[Symbol.dispose]());
  using copy = await BackupFile.create(null);
  await copy.receive(isStdin ? process.stdin : createReadStream(name));
  try {
    await use(await openBackup(copy.workPath));
  } catch (error) {
    const label = isStdin ? 'standard input' : name;
    if (error instanceof Error) error.message = error.message.replaceAll(copy.workPath, label);
    throw error;
  }
}
