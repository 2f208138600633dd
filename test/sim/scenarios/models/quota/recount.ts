import type { Row } from '../../../../../lib/kv/engine/store.ts';
import { ROW_KINDS } from '../../../../../lib/kv/queues/tables/rows.ts';
import type { KvStateMachine } from '../../../../../lib/kv/state-machine.ts';
import { JOB_STATES } from '../../../../../lib/protocol/client/queue-fields.ts';
import { pack } from '../../../../../lib/protocol/msgpack/encode.ts';
import { hasFeature } from '../../../../../lib/raft/membership/cluster-version.ts';
import { type AnyReply, QueueDriver } from '../queue-driver.ts';

/** These repeat the figures of the manual, so that a wrong constant in lib/kv is detected. */
const GATE_BYTES = 49;
const QUEUE_BYTES = 90;
const JOB_BYTES = 22;
const SHORT_REASON_BYTES = 64;
const SMALL_REPLY_BYTES = 256;
export const FREE_REPLY_BYTES = 1 << 20;

/** Computes the size that counts against the quota from the rows, without any of its counters. */
export function recount(machine: KvStateMachine): number {
  const { state, sessions } = machine.context.database;
  machine.context.tables.transaction(() => sessions.flush());
  const keys = [...state.values.between(null, null)];
  const keyBytes = sum(keys, ({ key, value }) => key.length + value.bytes.length);
  const replyBytes = sum([...sessions.rows()], countLargeReplies);
  return keyBytes + countQueues(machine) + Math.max(0, replyBytes - FREE_REPLY_BYTES);
}

export function countQueues(machine: KvStateMachine): number {
  const driver = new QueueDriver(machine);
  const index = machine.context.tables.open('queues');
  const keysOf = (kind: number) => [...index.keys(Buffer.of(kind), Buffer.of(kind + 1))];
  const [onceKeys, uniqueKeys] = [keysOf(ROW_KINDS.once), keysOf(ROW_KINDS.unique)];
  return sum<AnyReply>(driver.send({ op: 'queue.list' }).queues, (info) => {
    const { queue, ready, running, delayed, dead, bytes, deadLetterQueue = '' } = info;
    const { id, lists } = machine.context.database.queues.catalog.find(queue) ?? {};
    const jobs = JOB_STATES.flatMap(
      (state) => driver.run('jobs', { queue, state, limit: 1000 }).jobs,
    );
    return (
      queue.length +
      deadLetterQueue.length +
      QUEUE_BYTES +
      bytes +
      (ready + running + delayed + dead) * JOB_BYTES +
      sum(onceKeys, (key) => (key.readUIntBE(1, 6) === id ? key.length - 7 : 0)) +
      sum(keysOf(ROW_KINDS.gate), (key) =>
        key.readUIntBE(1, 6) === id ? key.length - 7 + GATE_BYTES : 0,
      ) +
      sum(uniqueKeys, (key) => (key.readUIntBE(1, 6) === lists ? key.length - 7 : 0)) +
      sum<AnyReply>(jobs, ({ reason = '' }) => Math.max(0, reason.length - SHORT_REASON_BYTES)) +
      sum<AnyReply>(jobs, ({ group = '' }) => Buffer.byteLength(group)) +
      sum<AnyReply>(jobs, ({ progress }) => measureValue(progress)) +
      sum<AnyReply>(jobs, (job) =>
        job.state === 'completed' ? countCompleted(job) : countKey(machine, job),
      )
    );
  });
}

function countCompleted({ value, result, resultError = '', key = '' }: AnyReply): number {
  return JOB_BYTES + measureValue(value) + measureValue(result) + resultError.length + key.length;
}

function measureValue(value: unknown): number {
  return value === undefined ? 0 : pack(value).length;
}

/** A successor counts as a job of its own. Its value is part of `bytes`. */
function countKey(machine: KvStateMachine, { id, key, repeat, replacement }: AnyReply): number {
  if (key === undefined) return 0;
  const measure = (it: AnyReply): number =>
    key.length + (it?.cron ? (it.cron + it.timeZone).length : 0);
  // Below cluster version 8, no reply shows a successor. From version 10, a key need not have an entry.
  const { appliedVersion, queues } = machine.context.database;
  const successor = hasFeature(appliedVersion ?? 0, 'deliveries')
    ? replacement
    : queues.keys.read(id).successor;
  return measure(repeat) + (successor ? JOB_BYTES + measure(successor.repeat) : 0);
}

/** See `SessionTable` and `ReplyCache` for the layout. */
function countLargeReplies({ value }: Row): number {
  let bytes = 0;
  for (let at = 30; at < value.length; at += 10 + value.readUInt32BE(at + 6)) {
    bytes += Math.max(0, value.readUInt32BE(at + 6) - SMALL_REPLY_BYTES);
  }
  return bytes;
}

function sum<Item>(items: readonly Item[], sizeOf: (item: Item) => number): number {
  return items.reduce((total, item) => total + sizeOf(item), 0);
}
