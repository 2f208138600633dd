import { setTimeout as sleep } from 'node:timers/promises';
import { listProcesses } from '../lock/process-table.ts';

/** The process groups of each POSIX session. */
export type SessionTable = ReadonlyMap<number, ReadonlySet<number>>;

const POLL_MS = 20;

let nextTable: Promise<SessionTable> | null = null;

export function readSessionTable(): SessionTable {
  const table = new Map<number, Set<number>>();
  for (const { session, group } of listProcesses())
    table.set(session, (table.get(session) ?? new Set<number>()).add(group));
  return table;
}

/**
 * Reads the table shortly, once for all callers. A read for each job would block the event loop of a
 * worker with hundreds of commands until its lease had expired.
 */
export function pollSessionTable(): Promise<SessionTable> {
  nextTable ??= sleep(POLL_MS).then(() => {
    nextTable = null;
    return readSessionTable();
  });
  return nextTable;
}
