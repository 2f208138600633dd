/** The JSON Schemas of the replies. They allow further fields, which a newer node may add. */

import type { FieldTable } from '../../protocol/client/field-spec.ts';
import type { OperationName } from '../../protocol/client/operations.ts';
import {
  DEAD_LETTER,
  GROUP_INFO,
  GROUP_SUMMARY,
  JOB_RECORD,
  JOB_STATES,
  QUEUE_SETTINGS,
  QUEUE_SUMMARY,
  REPEAT_FIELDS,
  TAKEN_JOB,
} from '../../protocol/client/queue-fields.ts';
import { LEASE, TEXT, VALUE } from './schemas.ts';

/** The schema of each field. A name that ends in `?` is optional, as in docs/api/operations.md. */
export type Fields = Readonly<Record<string, object>>;

const INTEGER = { type: 'integer', format: 'int64' };
const FLAG = { type: 'boolean' };
const NULLABLE_INTEGER = { ...INTEGER, type: ['integer', 'null'] };
const CURSOR = { type: ['string', 'null'], description: 'Pass it as after until it is null.' };
const LEASE_ID = { ...INTEGER, description: 'The ID of a lease. Requests do not accept it.' };

export function describeFields(fields: Fields): object {
  const properties = Object.entries(fields).map(([name, it]) => [name.replace('?', ''), it]);
  return {
    type: 'object',
    properties: Object.fromEntries(properties),
    required: Object.keys(fields).filter((name) => !name.endsWith('?')),
  };
}

export function refer(name: string): object {
  return { $ref: `#/components/schemas/${name}` };
}

function listOf(items: object): object {
  return { type: 'array', items };
}

function integers(...names: readonly string[]): Fields {
  return Object.fromEntries(names.map((name) => [name, INTEGER]));
}

function makeOptional(fields: Fields): Fields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, schema]) => [name.replace(/\??$/, '?'), schema]),
  );
}

/** The schemas of the types in queue-fields.ts that are not maps or plain strings. */
const FIELD_SCHEMAS: Readonly<Record<string, object>> = {
  uint: INTEGER,
  boolean: FLAG,
  value: VALUE,
  jobState: { ...TEXT, enum: JOB_STATES },
  repeat: refer('Repeat'),
};

function toFields(table: FieldTable): Fields {
  const entries = Object.entries(table).map(([name, { type, fields, isAlwaysSet }]) => [
    isAlwaysSet ? name : `${name}?`,
    FIELD_SCHEMAS[type] ?? (fields ? describeFields(toFields(fields)) : TEXT),
  ]);
  return Object.fromEntries(entries);
}

/** `queue.info` describes a queue or a group, so only the fields of both are always set. */
const INFO_FIELDS: FieldTable = Object.fromEntries(
  Object.entries<FieldTable[string]>({ ...QUEUE_SUMMARY, ...GROUP_INFO }).map(([name, field]) => {
    const { isAlwaysSet: _, ...optional } = field;
    const isShared = name === 'queue' || (name in QUEUE_SUMMARY && name in GROUP_INFO);
    return [name, isShared ? field : optional];
  }),
);
const KEY = { 'value?': VALUE, ...integers('rev', 'created', 'version'), 'lease?': LEASE_ID };
const GAPS = listOf(listOf(INTEGER));
const WRITTEN = integers('rev', 'index');
const OWN_LEASE = { lease: LEASE, ttl: INTEGER };
const LOST = { lost: listOf(INTEGER), index: INTEGER };
const SETTLED = { ...LOST, 'removed?': listOf(INTEGER) };

/** The operations that a `txn` can also run as steps. */
const STEP_RESULTS = {
  put: WRITTEN,
  get: { found: FLAG, ...makeOptional(KEY), ...integers('remaining?', 'at') },
  delete: { deleted: FLAG, ...WRITTEN },
  cas: { swapped: FLAG, 'current?': VALUE, ...WRITTEN },
  increment: {
    value: {
      description: 'The sum. With ?typed, a sum beyond 2^53 is a typed value.',
      anyOf: [INTEGER, { type: 'object', additionalProperties: TEXT }],
    },
    'remaining?': INTEGER,
    ...WRITTEN,
  },
  expire: { found: FLAG, ...WRITTEN },
  range: {
    'entries?': listOf(refer('Entry')),
    'more?': FLAG,
    'count?': { ...INTEGER, description: 'With countOnly, it replaces entries and more.' },
    at: INTEGER,
  },
  'delete.range': { deleted: INTEGER, ...WRITTEN },
  'queue.publish': {
    ids: listOf(INTEGER),
    added: FLAG,
    'existing?': {
      ...listOf(INTEGER),
      description: 'The positions in keys that have found an earlier job.',
    },
    'differs?': { ...FLAG, description: 'The once key was used for other values.' },
    index: INTEGER,
  },
  'queue.ack': { ...SETTLED, 'unstored?': listOf(INTEGER) },
  'queue.remove': integers('removed', 'index'),
};

/** The result of each operation that the gateway offers, without `ok`. */
export const RESULTS: Readonly<Partial<Record<OperationName, Fields>>> = {
  ...STEP_RESULTS,
  txn: { succeeded: FLAG, results: listOf(refer('StepResult')), ...WRITTEN },
  changes: {
    changes: listOf(refer('Change')),
    at: INTEGER,
    more: FLAG,
    'boundaries?': FLAG,
    'gaps?': GAPS,
  },
  'lease.grant': { ...OWN_LEASE, index: INTEGER },
  'lease.keep': { ...OWN_LEASE, ...WRITTEN },
  'lease.revoke': { ...OWN_LEASE, ...WRITTEN },
  'lease.get': { ...OWN_LEASE, keys: listOf(TEXT), ...integers('remaining', 'at') },
  'lease.list': { leases: listOf(refer('Lease')), more: FLAG, at: INTEGER },
  'queue.take': {
    claim: { ...NULLABLE_INTEGER, description: 'Add 1 to serial unless it is null.' },
    jobs: listOf(refer('Job')),
    'redeliver?': FLAG,
    ...integers('maxAttempts?', 'resultBytes?', 'index?'),
  },
  'queue.release': SETTLED,
  'queue.progress': LOST,
  'queue.lost': { lost: listOf(INTEGER), removals: INTEGER },
  'queue.result': { completed: FLAG, 'value?': VALUE },
  'queue.configure': { ...toFields(QUEUE_SETTINGS), index: INTEGER },
  'queue.promote': integers('promoted', 'index'),
  'queue.retry': { next: NULLABLE_INTEGER, ...integers('retried', 'superseded?', 'index') },
  'queue.purge': {
    'next?': CURSOR,
    'background?': FLAG,
    ...integers('purged', 'remaining?', 'repeating?', 'index'),
  },
  'queue.pause': { paused: FLAG, index: INTEGER },
  'queue.resume': { paused: FLAG, index: INTEGER },
  'queue.delete': { deleted: FLAG, index: INTEGER },
  'queue.info': { found: FLAG, ...toFields(INFO_FIELDS) },
  'queue.groups': {
    groups: listOf(refer('Group')),
    next: { ...CURSOR, description: 'Pass it as from until it is null.' },
  },
  'queue.list': { queues: listOf(refer('Queue')), more: FLAG },
  'queue.dead': { jobs: listOf(refer('DeadLetter')), more: FLAG },
  'queue.get': { job: { anyOf: [refer('JobRecord'), { type: 'null' }] } },
  'queue.jobs': { jobs: listOf(refer('JobRecord')), next: CURSOR },
  'channel.send': {},
};

const { index: _, ...STEP_FIELDS }: Fields = Object.assign({}, ...Object.values(STEP_RESULTS));

/** The objects to which `refer` refers. Generators use these names for their types. */
export const NAMED_OBJECTS: Readonly<Record<string, Fields>> = {
  Entry: { key: TEXT, ...KEY },
  Group: toFields(GROUP_SUMMARY),
  Change: {
    rev: INTEGER,
    key: TEXT,
    ...makeOptional({ value: VALUE, deleted: FLAG, lease: LEASE_ID, continues: FLAG }),
  },
  // A result does not name its operation, so generated code could not select from a union.
  StepResult: makeOptional({ ...STEP_FIELDS, value: VALUE, deleted: { anyOf: [FLAG, INTEGER] } }),
  Lease: { lease: LEASE_ID, ...integers('ttl', 'remaining') },
  Queue: toFields(QUEUE_SUMMARY),
  Job: toFields(TAKEN_JOB),
  DeadLetter: toFields(DEAD_LETTER),
  JobRecord: toFields(JOB_RECORD),
  Repeat: toFields(REPEAT_FIELDS),
  PublishedJob: {
    id: INTEGER,
    added: FLAG,
    ...makeOptional({
      completed: FLAG,
      result: VALUE,
      error: describeFields({ code: TEXT, message: TEXT }),
    }),
  },
  ErrorReply: {
    ok: { ...FLAG, const: false },
    code: TEXT,
    message: TEXT,
    outcome: { ...TEXT, enum: ['rejected', 'unknown'] },
    ...makeOptional({ oldest: INTEGER, gaps: GAPS, limit: TEXT, requiresVersion: INTEGER }),
    'removed?': listOf(INTEGER),
  },
};
