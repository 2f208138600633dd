/** Converts the arguments in the table of operations to JSON Schema. */
import { READ_MODES, TXN_ITEMS_MAX, TXN_OPERATIONS } from '../../protocol/client/arguments.ts';
import {
  type Argument,
  type ArgumentTable,
  CONDITION,
  OPERATIONS,
} from '../../protocol/client/operations.ts';
import { JOB_STATES } from '../../protocol/client/queue-fields.ts';
import {
  JOBS_PER_OPERATION_MAX,
  QUEUE_OPERATIONS,
  RELEASE_KINDS,
} from '../../protocol/client/queue-operations.ts';
import { WAIT_MS_MAX } from '../limits.ts';

export const TEXT = { type: 'string' };
const NAME = { ...TEXT, minLength: 1 };
export const VALUE = { description: 'Any JSON value.' };
const REVISION = { type: 'integer', format: 'int64', minimum: 1 };
export const LEASE = {
  ...TEXT,
  description: 'The string that lease.grant returned to this token.',
};
const JOB_LIST = { type: 'array', minItems: 1, maxItems: JOBS_PER_OPERATION_MAX };
const TXN_LIST = { type: 'array', maxItems: TXN_ITEMS_MAX };

/** The types that no offered argument has are null. */
const SCHEMAS: Readonly<Record<Argument['type'], ((argument: Argument) => object) | null>> = {
  key: () => NAME,
  queue: ({ removal }) => (removal === '' ? TEXT : NAME),
  bound: () => TEXT,
  reason: () => TEXT,
  value: () => VALUE,
  values: () => ({ ...JOB_LIST, items: VALUE }),
  valueSpans: () => ({ ...JOB_LIST, items: VALUE }),
  labels: () => ({ ...JOB_LIST, items: { ...NAME, type: ['string', 'null'] } }),
  uint: describeInteger,
  ids: (argument) => ({ ...JOB_LIST, items: describeInteger(argument) }),
  int64: () => ({ type: 'integer', format: 'int64' }),
  boolean: () => ({ type: 'boolean' }),
  mode: () => ({ ...TEXT, enum: READ_MODES }),
  releaseKind: () => ({ ...TEXT, enum: RELEASE_KINDS }),
  jobState: () => ({ ...TEXT, enum: JOB_STATES }),
  jobResults: ({ fields = {} }) => ({ ...JOB_LIST, minItems: 0, items: describeArguments(fields) }),
  leaseOption: () => ({
    ...TEXT,
    description: `${LEASE.description} "keep" retains the key's lease or TTL.`,
  }),
  expect: () => ({
    type: 'object',
    properties: { value: VALUE, rev: REVISION, created: REVISION, absent: { const: true } },
    additionalProperties: false,
    minProperties: 1,
    maxProperties: 1,
  }),
  repeat: ({ fields = {} }) => describeArguments(fields),
  rateLimit: ({ fields = {} }) => describeArguments(fields),
  keepDead: ({ fields = {} }) => describeArguments(fields),
  conditions: () => ({ ...TXN_LIST, items: describeArguments(CONDITION) }),
  steps: () => {
    const oneOf = [...TXN_OPERATIONS].map(([op, { args }]) =>
      describeArguments(args, { op: { const: op } }),
    );
    return { ...TXN_LIST, items: { oneOf } };
  },
  quorum: null,
  filter: null,
  member: null,
  endpoint: null,
  node: null,
  changes: null,
};

function describeInteger({ min, max }: Argument): object {
  return { type: 'integer', format: 'int64', minimum: min, maximum: max };
}

export function describeArgument(name: string, argument: Argument): object {
  if (name === 'lease' && argument.type === 'uint') return LEASE;
  const describe = SCHEMAS[argument.type];
  if (describe === null) throw new Error(`the type ${argument.type} of ${name} has no schema`);
  const limited = name === 'wait' ? { ...argument, max: WAIT_MS_MAX } : argument;
  // Only the `limit` of a take has a default. Without one, a listing is whole.
  const isListingLimit = name === 'limit' && argument.defaultValue !== 1;
  return { ...describe(limited), default: isListingLimit ? undefined : argument.defaultValue };
}

/** Only the gateway requires the `serial` of a take. */
function isRequired(argument: Argument): boolean {
  return !argument.optional || argument === QUEUE_OPERATIONS['queue.take'].args.serial;
}

function allowNull(schema: { type?: string; enum?: readonly string[] }): object {
  if (schema.type === undefined) return schema;
  return { ...schema, type: [schema.type, 'null'], enum: schema.enum && [...schema.enum, null] };
}

/** @param others The schemas of further required fields. */
export function describeArguments(table: ArgumentTable, others: object = {}): object {
  const entries = Object.entries(table).filter(([, { notOverHttp }]) => !notOverHttp);
  const properties = entries.map(([name, argument]) => {
    const schema = describeArgument(name, argument);
    return [name, isRequired(argument) || argument.isSelector ? schema : allowNull(schema)];
  });
  // Only an explicit null removes a TTL.
  const required = entries.filter(([, it]) => isRequired(it) || it === OPERATIONS.expire.args.ttl);
  return {
    type: 'object',
    properties: { ...others, ...Object.fromEntries(properties) },
    required: [...Object.keys(others), ...required.map(([name]) => name)],
    additionalProperties: false,
  };
}
