/** Renders docs/api/operations.md from the table of operations and the schemas of their results. */
import { NAMED_OBJECTS, RESULTS } from '../../dist/lib/gateway/routes/result-schemas.js';
import { LEASE } from '../../dist/lib/gateway/routes/schemas.js';
import {
  ARGUMENT_TYPES,
  KEY_BYTES_MAX,
  TXN_OPERATIONS,
} from '../../dist/lib/protocol/client/arguments.js';
import { MACHINE_OPERATIONS } from '../../dist/lib/protocol/client/machine-operations.js';
import {
  findOperation,
  OPERATIONS,
  takesSessionSeq,
} from '../../dist/lib/protocol/client/operations.js';
import { READ_OPTIONS } from '../../dist/lib/protocol/client/read-options.js';
import { PREVIOUS_VERSION } from '../../dist/lib/raft/membership/cluster-version.js';
import { formatPage, formatTable } from './markdown.js';
import { DESCRIPTIONS, OBJECTS } from './operation-descriptions.js';

const ALL_OPERATIONS = { ...OPERATIONS, ...MACHINE_OPERATIONS };

/** The title of the section for each value of `touches`, in the order of the page. */
const SECTIONS = {
  key: 'Single keys',
  keys: 'Several keys',
  leases: 'Leases',
  sessions: 'Sessions',
  queues: 'Queues',
  channels: 'Channels',
  machine: 'State machines',
  node: 'Nodes',
  members: 'Membership',
};

/** The page lists the properties of each operation, and the operations that have each property. */
const PROPERTIES = [
  {
    label: 'session',
    meaning: 'A [session](../protocol.md#sessions) deduplicates the write.',
    holds: (name) => takesSessionSeq(name, true),
  },
  {
    label: 'idempotent',
    meaning: 'The write is safe to repeat without a session.',
    holds: (_, { kind, isIdempotent }) => kind === 'write' && isIdempotent,
  },
  {
    label: 'read options',
    meaning: 'It also takes the [arguments](../protocol.md#read-consistency) `read` and `atLeast`.',
    holds: (_, { args, kind, touches }) =>
      'read' in args || (kind === 'read' && touches === 'machine'),
  },
  {
    label: 'quorum',
    meaning: 'The client can [confirm the quorum](../protocol.md#reads-in-one-round-trip) itself.',
    holds: (_, { acceptsQuorum }) => acceptsQuorum,
  },
  {
    label: 'waits',
    meaning:
      'The node holds the request for up to `wait` ms, and `timeout` starts afterwards. It rejects the request if it loses its leader, ' +
      'installs a snapshot or stops.',
    holds: (_, { canWait }) => canWait,
  },
  {
    label: 'step',
    meaning: 'It can be a step of a [`txn`](#txn).',
    holds: (name) => TXN_OPERATIONS.has(name),
  },
  {
    label: 'needs space',
    meaning:
      'A full disk rejects it with `NO_SPACE`, unless it adds no data. Other writes are accepted, unless their section says otherwise or their session would have to store a large reply.',
    holds: (_, { mayGrow }) => mayGrow,
  },
  {
    label: 'reserve',
    meaning: 'A node admits it beyond its [limits](../protocol.md#limits) on pending requests.',
    holds: (_, { usesReserve }) => usesReserve,
  },
  {
    label: 'HTTP',
    meaning: 'The [gateway](../http-gateway.md) offers it.',
    holds: (_, { needs }) => needs !== null,
  },
  {
    label: 'shared name',
    meaning:
      'A custom state machine may have its own operation of this name, so `client.request` retries it after an unknown outcome only with ' +
      '`builtIn: true`.',
    holds: (name) => findOperation(name) === undefined,
  },
];

const code = (text) => `\`${text}\``;
const link = (name) => `[${code(name)}](#${name.replace('.', '').toLowerCase()})`;
const joinSentences = (...sentences) => sentences.filter(Boolean).join(' ');
const describeVersion = (since) => since > PREVIOUS_VERSION && `Since cluster version ${since}.`;

/** Throws unless `known` has each key of `described`. */
function rejectUnknown(place, described, known) {
  const unknown = Object.keys(described).filter((name) => !known.includes(name));
  if (unknown.length === 0) return;
  throw new Error(`operation-descriptions.js describes unknown ${place}: ${unknown.join(', ')}`);
}

/** Writes a limit as a power of two where that is possible. */
function formatLimit(limit) {
  const bits = limit.toString(2);
  if (/^1+$/.test(bits)) return `2^${bits.length}-1`;
  return /^10+$/.test(bits) ? `2^${bits.length - 1}` : limit.toLocaleString('en');
}

function describeType(argument) {
  if (argument.expected) return argument.expected;
  // The parser reports the length of a key in a separate message.
  if (argument.type === 'key') return `a string of 1 to ${KEY_BYTES_MAX} bytes`;
  const { expected } = ARGUMENT_TYPES[argument.type];
  const text = typeof expected === 'string' ? expected : expected(argument);
  return text.replace(/\d{8,}/g, (digits) => formatLimit(BigInt(digits)));
}

/** Returns the rows of an argument and of its nested fields. */
function formatArgument(name, argument, meanings) {
  const { optional, defaultValue, removal, isSelector, notInStep, notOverHttp, since } = argument;
  const meaning = joinSentences(
    meanings[name],
    defaultValue !== undefined && defaultValue !== false && `The default is ${defaultValue}.`,
    removal !== undefined && `${code(JSON.stringify(removal))} removes the setting.`,
    isSelector && 'It cannot be nil.',
    notInStep && 'A step cannot have it.',
    notOverHttp && 'HTTP callers cannot set it.',
    describeVersion(since),
  );
  const nested = Object.entries(argument.fields ?? {}).flatMap(([field, it]) =>
    formatArgument(`${name}.${field}`, it, meanings),
  );
  return [[code(optional ? `${name}?` : name), describeType(argument), meaning], ...nested];
}

/** Formats a JSON Schema of the gateway as the type that the field has in the protocol. */
function formatSchema(schema) {
  if (schema === LEASE) return 'integer';
  if (schema.$ref) return schema.$ref.split('/').at(-1);
  if (schema.anyOf) return schema.anyOf.filter(isOnWire).map(formatSchema).join(' or ');
  if (schema.items) return `[${formatSchema(schema.items)}]`;
  if (schema.properties) return `{${Object.keys(schema.properties).join(', ')}}`;
  return [schema.type ?? 'any'].flat().join(' or ').replace('null', 'nil');
}

/** Only the gateway's typed JSON has maps with arbitrary names. */
const isOnWire = ({ additionalProperties }) => additionalProperties === undefined;

const toTypes = (schemas) =>
  Object.fromEntries(Object.entries(schemas).map(([name, it]) => [name, formatSchema(it)]));

/** Formats the types of the fields of a map, followed by a list of those that have a meaning. */
function formatFields(place, types, meanings = {}) {
  const names = Object.keys(types).map((name) => name.replace('?', ''));
  rejectUnknown(`fields of ${place}`, meanings, names);
  const fields = Object.entries(types).map(([name, type]) =>
    type === 'integer' ? name : `${name}: ${type}`,
  );
  const items = Object.entries(meanings).map(([name, text]) => `- ${code(name)}: ${text}`);
  return [code(`{${fields.join(', ')}}`), items.join('\n')].filter(Boolean).join('\n\n');
}

function formatResult(name, { result, fields }) {
  if ((result === undefined) === (RESULTS[name] === undefined))
    throw new Error(
      `${name} needs a result in either result-schemas.ts or operation-descriptions.js`,
    );
  if (typeof result === 'string') return result;
  return formatFields(name, result ?? toTypes(RESULTS[name]), fields);
}

function formatOperation(name, operation, description) {
  if (description === undefined) throw new Error(`operation-descriptions.js lacks ${name}; add it`);
  const { summary, args: meanings = {}, ownArgs = {}, details = [] } = description;
  const rows = Object.entries({ ...operation.args, ...ownArgs })
    .filter(([argument]) => !Object.hasOwn(READ_OPTIONS, argument))
    .flatMap(([argument, it]) => formatArgument(argument, it, meanings));
  const names = rows.map(([cell]) => cell.replace(/[`?]/g, ''));
  rejectUnknown(`arguments of ${name}`, meanings, names);
  const labels = PROPERTIES.filter(({ holds }) => holds(name, operation)).map((it) => it.label);
  return [
    `### ${name}`,
    summary,
    joinSentences(
      `**Role:** ${code(operation.role)}.`,
      labels.length > 0 && `**Properties:** ${labels.join(', ')}.`,
      describeVersion(operation.since),
    ),
    ...(rows.length > 0 ? [formatTable(['Argument', 'Type', 'Meaning'], rows)] : []),
    `**Result:** ${formatResult(name, description)}`,
    ...details,
  ];
}

/** Returns the page. It throws if `descriptions` does not match the operations in the source. */
export function formatOperations(descriptions = DESCRIPTIONS) {
  rejectUnknown('operations', descriptions, Object.keys(ALL_OPERATIONS));
  const operations = Object.entries(ALL_OPERATIONS);
  const bySubject = Object.groupBy(operations, ([, { touches }]) => touches);
  const untitled = Object.keys(bySubject).find((subject) => !Object.hasOwn(SECTIONS, subject));
  if (untitled) throw new Error(`SECTIONS has no title for "${untitled}"; add one`);
  const listLinks = (entries) => entries.map(([name]) => link(name)).join(', ');
  return formatPage(
    'Reference: operations',
    'These are the operations of the [client protocol](../protocol.md). A question mark marks an optional field, brackets mark a list, and a field of ' +
      'a result is an integer unless it has another type. Durations are in milliseconds. The role is the lowest one that permits the operation. ' +
      `Anything without a cluster version is available at version ${PREVIOUS_VERSION}.`,
    Object.entries(SECTIONS)
      .map(([subject, title]) => `- **${title}:** ${listLinks(bySubject[subject])}`)
      .join('\n'),
    '## Properties',
    formatTable(
      ['Property', 'Meaning', 'Operations'],
      PROPERTIES.map(({ label, meaning, holds }) => [
        label,
        meaning,
        listLinks(operations.filter(([name, operation]) => holds(name, operation))),
      ]),
    ),
    ...Object.entries(SECTIONS).flatMap(([subject, title]) => [
      `## ${title}`,
      ...bySubject[subject].flatMap(([name, it]) => formatOperation(name, it, descriptions[name])),
    ]),
    '## Maps in results',
    ...Object.entries(OBJECTS).flatMap(([name, { summary, fields }]) => [
      `### ${name}`,
      summary,
      formatFields(name, toTypes(NAMED_OBJECTS[name]), fields),
    ]),
  );
}
