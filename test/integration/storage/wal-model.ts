import type { LogWrite } from '../../../lib/raft/output.ts';
import type { HardState } from '../../../lib/raft/types.ts';
import type { RecoveredLog } from '../../../lib/storage/log-store.ts';
import { readAll, showEntry } from '../../unit/storage/wal-fixture.ts';

/** A reference model of a log's contents. */
export type LogModel = { readonly hard: HardState; readonly entries: readonly string[] };

export const EMPTY_LOG: LogModel = { hard: { term: 0, vote: null }, entries: [] };

/** Returns the model after committing `writes`. */
export function applyWrites(model: LogModel, writes: readonly LogWrite[]): LogModel {
  let { hard, entries } = model;
  for (const write of writes) {
    hard = write.hard ?? hard;
    const first = write.entries[0]?.index;
    if (first !== undefined)
      entries = [...entries.slice(0, first - 1), ...write.entries.map(showEntry)];
  }
  return { hard, entries };
}

/**
 * Reads a recovered log back from disk, and checks it against the metadata that recovery returned.
 */
export async function readModel(recovered: RecoveredLog): Promise<LogModel> {
  const storedEntries = await readAll(recovered, 2000);
  const { tail, terms, last } = recovered;
  const storedTail = storedEntries.slice(storedEntries.length - tail.length);
  if (tail.map(showEntry).join() !== storedTail.join())
    throw new Error('the tail is not the end of the log');
  for (let index = 1; index <= storedEntries.length; index += 1) {
    const term = terms.findLast(({ first }) => first <= index)?.term;
    if (!storedEntries[index - 1]?.startsWith(`${index}/${term} `))
      throw new Error(`term of ${index} is wrong`);
  }
  if (last.index !== storedEntries.length || (terms.at(-1)?.term ?? 0) !== last.term) {
    throw new Error('the last entry is not the end of the log');
  }
  return { hard: recovered.hard, entries: storedEntries };
}
