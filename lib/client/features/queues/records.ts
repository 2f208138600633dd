/** Gives the replies about queues and jobs the names that the library uses. */
import { type FieldTable, moveToFront } from '../../../protocol/client/field-spec.ts';
import {
  GROUP_INFO,
  QUEUE_SETTINGS,
  QUEUE_SUMMARY,
  type QueueSummary,
  type WireRecord,
} from '../../../protocol/client/queue-fields.ts';
import type { Arguments } from '../../common/request.ts';
import type { GroupInfo, JobRecord, QueueInfo, QueueSettings } from './types.ts';

// These tables have the order in which `--json` prints the fields.
const { keepDead, keepCompleted, ...OTHER_SETTINGS } = QUEUE_SETTINGS;
const SETTINGS = { ...OTHER_SETTINGS, keepDead, keepCompleted };
const INFO = moveToFront(QUEUE_SUMMARY, [
  ...'queue ready held running delayed dead completed suspects crashed repeating'.split(' '),
  ...Object.keys(QUEUE_SUMMARY).filter((name) => !(name in SETTINGS)),
  ...Object.keys(SETTINGS),
]);

export function toJobRecord<Value>(record: WireRecord<Value>): JobRecord<Value> {
  const replacement = record.replacement && { replacement: renameInterval(record.replacement) };
  return { ...renameInterval(record), ...replacement } as JobRecord<Value>;
}

function renameInterval(fields: Pick<WireRecord, 'repeat'>): object {
  const { repeat } = fields;
  return repeat && 'every' in repeat ? { ...fields, repeat: { everyMs: repeat.every } } : fields;
}

export function toQueueSettings(reply: Arguments): QueueSettings {
  return renameFields(reply, SETTINGS) as QueueSettings;
}

export function toQueueInfo(summary: QueueSummary): QueueInfo {
  return renameFields({ ...summary, repeating: summary.repeating || undefined }, INFO) as QueueInfo;
}

export function toGroupInfo(reply: Arguments): GroupInfo {
  return renameFields(reply, GROUP_INFO) as GroupInfo;
}

/** Returns the fields that `table` lists, by their names in the library. */
function renameFields(reply: Arguments, table: FieldTable): Arguments {
  const renamed: Record<string, unknown> = {};
  for (const [name, { libraryName = name, defaultValue, fields }] of Object.entries(table)) {
    const value = reply[name] ?? defaultValue;
    if (value === undefined) continue;
    renamed[libraryName] = fields ? renameFields(value as Arguments, fields) : value;
  }
  return renamed;
}
