/** Renders docs/api/routes.md from the gateway's OpenAPI description and the table of operations. */
import { STATUSES } from '../../dist/lib/gateway/errors.js';
import * as limits from '../../dist/lib/gateway/limits.js';
import { OFFERED_OPERATIONS } from '../../dist/lib/gateway/operation.js';
import { describeApi } from '../../dist/lib/gateway/routes/openapi.js';
import { OPERATIONS } from '../../dist/lib/protocol/client/operations.js';
import { formatPage, formatTable } from './markdown.js';

const code = (text) => `\`${text}\``;
const toAnchor = (title) =>
  title
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
const link = (text, heading) => `[${text}](#${toAnchor(heading)})`;

/** Placeholders for the arguments that select a grant. They are passed even if they are optional. */
const TARGETS = {
  key: { text: 'PREFIX' },
  prefix: 'PREFIX',
  queue: 'QUEUE',
  channel: 'CHANNEL',
  else: [{}],
};
/** Placeholders for other arguments, by type. Any remaining type gets a number. */
const PLACEHOLDERS = { queue: 'OTHER', conditions: [{ key: TARGETS.key }], steps: [] };

function formatNeed(need) {
  switch (need.kind) {
    case 'key':
      return code(`${need.action}:${need.key}`);
    case 'range':
      return need.range.prefix
        ? code(`${need.action}:${need.range.prefix}`)
        : `${code(`${need.action}:`)} with the empty prefix`;
    case 'name':
      return code(`${need.action}:${need.name || '*'}`);
    case 'lease':
      return 'a lease of the same token';
    case 'newLease':
      return 'any `write:` or `work:` grant';
    case 'step':
      return 'the grants of all steps in both branches';
    default:
      throw new Error(`a need of the kind ${need.kind} has no description; add it to formatNeed`);
  }
}

/** Asks the operation what it needs without its optional arguments, and which of them change that. */
function describeGrant(op) {
  const table = Object.entries(OFFERED_OPERATIONS.get(op));
  const describe = (given) => {
    const args = table.map(([name, { optional, type }]) => {
      const placeholder = PLACEHOLDERS[type] ?? 1;
      return [name, TARGETS[name] ?? (!optional || given.includes(name) ? placeholder : null)];
    });
    return OPERATIONS[op].needs(Object.fromEntries(args)).map(formatNeed).join(' and ');
  };
  const all = table.map(([name]) => name);
  const relevant = all.filter(
    (name) => describe(all.filter((it) => it !== name)) !== describe(all),
  );
  if (relevant.length === 0) return `Needs ${describe([])}.`;
  return `Needs ${describe([])}. With ${relevant.map(code).join(' and ')}, it needs ${describe(all)}.`;
}

function formatType(schema) {
  const { $ref, items, properties } = schema;
  const choices = schema.anyOf ?? schema.oneOf;
  if ($ref) return link($ref.split('/').at(-1), $ref.split('/').at(-1));
  if ('const' in schema) return code(schema.const);
  if (choices) return choices.map(formatType).join(' or ');
  if (schema.enum) return schema.enum.filter(Boolean).map(code).join(' or ');
  if (items) return `list of ${formatNullable(items)}`;
  // A step of a transaction has the arguments of its operation.
  if (properties?.op) return link(code(properties.op.const), `POST /v1/${properties.op.const}`);
  if (properties) return `{ ${formatFields(schema)} }`;
  return [schema.type ?? 'any'].flat()[0];
}

function formatNullable(schema) {
  return formatType(schema) + (schema.type?.includes('null') ? ' or null' : '');
}

/** Only the objects of a request are closed. There, null for an optional field means nothing. */
function formatFields({ properties, required = [], additionalProperties = true }) {
  const formatField = ([name, schema]) => {
    if (required.includes(name)) return `${code(name)}: ${formatNullable(schema)}`;
    return `${code(`${name}?`)}: ${(additionalProperties ? formatNullable : formatType)(schema)}`;
  };
  return Object.entries(properties).map(formatField).join(', ');
}

function formatParameter({ name, in: place, required, schema }) {
  const { minimum = 0, maximum, description } = schema;
  const notes = [
    required && 'Required.',
    maximum < Number.MAX_SAFE_INTEGER && `From ${minimum} to ${maximum}.`,
    schema.default !== undefined && `Default: ${code(schema.default)}.`,
    description,
  ];
  return [
    code(name),
    place,
    (required ? formatNullable : formatType)(schema),
    notes.filter(Boolean).join(' '),
  ];
}

/** Omits `typed` and `timeout`, which the page describes once, at its top. */
function listParameters({ parameters, requestBody }) {
  const { properties = {}, required } = requestBody?.content['application/json'].schema ?? {};
  const fields = Object.entries(properties).map(([name, schema]) => ({
    name,
    in: 'body',
    required: required.includes(name),
    schema,
  }));
  return [...fields, ...parameters].filter(
    (it) => it.name !== 'typed' && !(it.name === 'timeout' && it.in === 'body'),
  );
}

function formatRoute({ title, op, route }) {
  const isOperation = OFFERED_OPERATIONS.has(op);
  const { description, content } = route.responses[200];
  const reply = content['application/json']?.schema;
  return [
    `### ${title}`,
    isOperation ? describeGrant(op) : `${route.summary}. ${route.description}`,
    formatTable(['Parameter', 'In', 'Type', 'Notes'], listParameters(route).map(formatParameter)),
    ['Reply:', reply && `${formatType(reply)}.`, !isOperation && description]
      .filter(Boolean)
      .join(' '),
  ];
}

function formatStatuses() {
  const codes = Object.groupBy(Object.keys(STATUSES), (name) => STATUSES[name]);
  return formatTable(
    ['Status', 'Error codes'],
    [
      ...Object.entries(codes).map(([status, names]) => [status, names.map(code).join(', ')]),
      ['503', 'Any other code with the outcome `rejected`'],
      ['504', 'Any code with the outcome `unknown`'],
    ],
  );
}

function formatLimits() {
  const mebibytes = (bytes) => `${bytes / 2 ** 20} MiB`;
  const { requests, bytes } = limits.GATEWAY_CAPACITY;
  const share = limits.TOKEN_SHARE;
  return formatTable(
    ['Resource', 'Limit', 'Beyond it'],
    [
      ['A body', mebibytes(limits.BODY_BYTES_MAX), '`TOO_LARGE`'],
      [
        'The memory for a listing without `limit`',
        mebibytes(limits.LISTING_BYTES_MAX),
        '`TOO_LARGE`',
      ],
      [
        'The time to send a body, or to read pending output',
        `${limits.TRANSFER_MS_MAX / 1000} s`,
        'The caller is disconnected',
      ],
      [
        'Open requests and streams',
        `${requests * share} for a token, ${requests} in total`,
        '`BUSY`',
      ],
      [
        'Bodies and unread replies',
        `${mebibytes(bytes * share)} for a token, ${mebibytes(bytes)} in total`,
        '`BUSY`',
      ],
      [
        'Unread events of all streams',
        mebibytes(bytes * limits.BACKLOG_SHARE),
        'The callers that have stalled longest are disconnected',
      ],
    ],
  );
}

export function formatRoutes() {
  const { paths, components } = describeApi();
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({
      title: `${method.toUpperCase()} ${path}`,
      op: path.slice('/v1/'.length),
      route,
    })),
  );
  return formatPage(
    'Reference: routes of the HTTP gateway',
    'Each route of the [HTTP gateway](../http-gateway.md) needs the header `Authorization: Bearer TOKEN`, and accepts `?typed` for [typed values](../commands.md#typed-values). ' +
      '`GET /v1/openapi.json` returns the same routes as an OpenAPI description. A name that ends in `?` is optional.',
    'Most routes run the [operation](operations.md) of the same name. Their body is a JSON object with its arguments, and may add a `timeout` ' +
      `of up to ${limits.WAIT_MS_MAX} ms. In \`queue.configure\`, \`null\` removes a limit, \`keepCompleted\` or \`deadLetterQueue\`. ` +
      'The body of `POST /v1/queues/{name}/jobs` is the value of one job.',
    'Each route names the [grants](commands.md#raftmq-tokens) that it needs. A range or a watch must lie inside one granted prefix.',
    '## Routes',
    routes.map(({ title, op }) => link(code(op), title)).join(', '),
    ...routes.flatMap(formatRoute),
    '## Objects',
    ...Object.entries(components.schemas).flatMap(([name, schema]) => [
      `### ${name}`,
      formatFields(schema),
    ]),
    '## Statuses',
    `A success has status 200. An error has an ${link('ErrorReply', 'ErrorReply')}, whose [code](errors.md) selects the status.`,
    formatStatuses(),
    'Some errors have a more specific status: 401 for an invalid token, 405 for a wrong method, 408 for a slow body, ' +
      '410 for a watch that resumes after a restore, 415 for a compressed body, and 422 for an `Idempotency-Key` that was used with another value.',
    '## Limits',
    formatLimits(),
  );
}
