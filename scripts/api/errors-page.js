/** Renders docs/api/errors.md from the tables of error codes and their doc comments. */
import { readFileSync } from 'node:fs';
import ts from 'typescript';
import { RaftmqError } from '../../dist/lib/client/common/error.js';
import { policyOf } from '../../dist/lib/client/common/error-policy.js';
import { toHttpError } from '../../dist/lib/gateway/errors.js';
import { ERROR_CODES } from '../../dist/lib/protocol/client/request.js';
import { formatPage, formatTable } from './markdown.js';

const REQUEST_SOURCE = 'lib/protocol/client/request.ts';
const CLIENT_SOURCE = 'lib/client/common/error.ts';

/** Returns the type alias or the variable with that name. */
function findDeclaration(path, name) {
  const file = ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true);
  return file.statements
    .flatMap((statement) => statement.declarationList?.declarations ?? statement)
    .find((declaration) => declaration.name?.text === name);
}

/** Returns the first node of that kind in `node`. */
function findNode(node, isWanted) {
  return isWanted(node) ? node : node.forEachChild((child) => findNode(child, isWanted));
}

const readComment = (node) => ts.getTextOfJSDocComment(node.jsDoc?.at(-1).comment) ?? '';
const unwrap = (text) => text.replace(/\s*\n\s*/g, ' ');

/** Returns the doc comment of each member, by its name. */
function readComments(members) {
  return new Map(members.map((member) => [member.name.text, unwrap(readComment(member))]));
}

function listReplyCodes() {
  const table = findDeclaration(REQUEST_SOURCE, 'ERROR_CODES');
  const comments = readComments(findNode(table, ts.isObjectLiteralExpression).properties);
  return Object.entries(ERROR_CODES).map(([code, outcome]) => {
    const text = comments.get(code);
    if (!text) throw new Error(`${code} has no doc comment in ${REQUEST_SOURCE}; add one`);
    return { code, outcome, text };
  });
}

function listClientCodes() {
  const alias = findDeclaration(CLIENT_SOURCE, 'ClientErrorCode');
  const items = readComment(alias).matchAll(/^- `(\w+)` \((.+?)\): (.+(?:\n +.+)*)/gm);
  const errors = [...items].map(([, code, outcome, text]) => ({
    code,
    outcome,
    text: unwrap(text),
  }));
  for (const { literal } of findNode(alias, ts.isUnionTypeNode).types) {
    if (errors.some(({ code }) => code === literal.text)) continue;
    throw new Error(`the comment of ClientErrorCode lacks "- \`${literal.text}\` (OUTCOME): …"`);
  }
  return errors;
}

function describeRetry(code) {
  const { recovery, isResent, avoidsNode } = policyOf(code);
  if (recovery === 'fatal' || !isResent) return 'no';
  return avoidsNode ? 'on another node' : 'yes';
}

function findHttpStatus(code, outcome) {
  return toHttpError(new RaftmqError('', { ok: false, code, outcome, message: '' })).status;
}

/** Returns the cells of an error's row, by column. */
function describeError({ code, outcome, text }) {
  const [, cause, remedy = ''] = /^(.+?\.)(?: (.+))?$/.exec(text);
  const outcomes = outcome === 'unknown if sent' ? ['rejected', 'unknown'] : [outcome];
  return {
    Code: `\`${code}\``,
    Outcome: outcome,
    Retry: describeRetry(code),
    HTTP: outcomes.map((it) => findHttpStatus(code, it)).join(' or '),
    Cause: cause,
    Remedy: remedy,
  };
}

function formatCodes(errors, columns) {
  const rows = errors.toSorted((a, b) => a.code.localeCompare(b.code, 'en')).map(describeError);
  return formatTable(
    columns,
    rows.map((row) => columns.map((column) => row[column])),
  );
}

function formatFields() {
  const { members } = findNode(findDeclaration(REQUEST_SOURCE, 'ErrorReply'), ts.isTypeLiteralNode);
  const rows = [...readComments(members)].filter(([, text]) => text !== '');
  return formatTable(
    ['Field', 'Meaning'],
    rows.map(([name, text]) => [`\`${name}\``, text]),
  );
}

export function formatErrors() {
  return formatPage(
    'Reference: error codes',
    'An [error reply](../protocol.md#replies) and a `RaftmqError` have a `code` and an `outcome`. After `rejected`, the request has had no effect ' +
      'and never will. After `unknown`, it may have taken effect, so only a read or a write in a session is safe to repeat.',
    '**Retry** says whether a client should resend the request automatically where that is safe, as the library does until its deadline. ' +
      '**HTTP** is the status with which the [gateway](../http-gateway.md) passes on an error from the cluster. It has further statuses for ' +
      'the requests that it rejects itself, such as 401 and 403 for a token.',
    '## Codes of replies',
    formatCodes(listReplyCodes(), ['Code', 'Outcome', 'Retry', 'HTTP', 'Cause', 'Remedy']),
    '## Codes of the client library',
    formatCodes(listClientCodes(), ['Code', 'Outcome', 'HTTP', 'Cause', 'Remedy']),
    '## Further fields',
    'Any error reply can name the leader in `leader: {id, client}`. Some also have these fields:',
    formatFields(),
  );
}
