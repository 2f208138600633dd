import { realpathSync } from 'node:fs';
import { GRANT_FORMS, parseGrant } from '../../gateway/access/grants.ts';
import { createToken, readTokenFile, type TokenEntry } from '../../gateway/access/token-file.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { quote } from '../../protocol/quote.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import { formatKey } from '../format/reply.ts';
import { editTokens } from '../gateway/edit-tokens.ts';
import { hideFromGit } from '../hide-from-git.ts';
import type { TOKENS } from '../syntax/gateway.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { formatTable, printLine, warn } from '../terminal.ts';

/** `raftmq tokens`: edits the token file of the HTTP gateway, which reloads it by itself. */
export async function run({
  options,
  positionals: [action, name],
}: ParsedArgs<typeof TOKENS>): Promise<number> {
  const { tokens: file = throwConfigError('--tokens FILE is missing'), json = false } = options;
  const allow = [...new Set(options.allow)];
  const setsGrants = action === 'add' || action === 'update';
  if (setsGrants && allow.length === 0)
    throwConfigError(`--allow is missing; a grant is ${GRANT_FORMS}`);
  if (!setsGrants && allow.length > 0) throwConfigError(`--allow does not apply to ${action}`);
  if (json && action !== 'list') throwConfigError(`--json does not apply to ${action}`);
  if ((action === 'list') !== (name === undefined))
    throwConfigError(`tokens ${action} ${name === undefined ? 'requires a' : 'takes no'} NAME`);
  if (name === undefined) list(file, json);
  else if (action === 'remove') await remove(file, name);
  else await (action === 'add' ? add : update)(file, name, allow);
  for (const grant of allow) {
    const [, caveat] = CAVEATS.find(([pattern]) => pattern.test(grant)) ?? [];
    if (caveat) warn(`raftmq: the grant ${toJson(grant)} ${caveat}`);
  }
  return 0;
}

async function add(file: string, name: string, grants: readonly string[]): Promise<void> {
  const { secret, record } = createToken(name, grants);
  await editTokens(file, (tokens) => {
    // A new token is never urgent, so a file with invalid entries must be repaired first.
    if (tokens.length > 0) readTokenFile(file);
    if (tokens.every((token) => token['name'] !== name)) return [...tokens, record];
    return throwConfigError(
      `${file} already has a token named ${name}; choose another name, or change its grants with: raftmq tokens update ${name} --tokens FILE --allow GRANT...`,
    );
  });
  hideFromGit(realpathSync(file));
  printLine(secret);
}

/** The token keeps its secret and its `leaseKey`, on which its leases and idempotency keys depend. */
async function update(file: string, name: string, allow: readonly string[]): Promise<void> {
  for (const grant of allow) parseGrant(grant);
  await editTokens(file, (tokens) => {
    checkExists(file, tokens, name);
    return tokens.map((token) => (token['name'] === name ? { ...token, allow } : token));
  });
  printLine(`${name} now has only these grants: ${allow.map(formatKey).join(' ')}`);
}

/** Valid grants that may not mean what the user intended. */
const CAVEATS: readonly (readonly [RegExp, string])[] = [
  [/^(?:read|write):$/, 'covers every key'],
  [
    /[, ](?:read|write|publish|work|manage|send|subscribe):/,
    'is a single grant; repeat --allow for several',
  ],
  [/^(?:read|write):.*\*/, 'matches only a literal *; a prefix needs no wildcard'],
  [/\*./, 'matches only a literal *, which is a wildcard only at the end of a name'],
];

function list(file: string, isJson: boolean): void {
  const tokens = readTokenFile(file);
  if (tokens.length === 0) return warn(`raftmq: ${file} has no tokens`);
  const lines = isJson
    ? tokens.map(({ name, allow }) => toJson({ name, allow }))
    : formatTable(tokens.map(({ name, allow }) => [name, allow.map(formatKey).join(' ')]));
  for (const line of lines) printLine(line);
}

async function remove(file: string, name: string): Promise<void> {
  await editTokens(file, (tokens) => {
    checkExists(file, tokens, name);
    return tokens.filter((token) => token['name'] !== name);
  });
  printLine(`removed ${name}`);
}

function checkExists(file: string, tokens: readonly TokenEntry[], name: string): void {
  const names = tokens.map((token) => String(token['name']));
  if (names.includes(name)) return;
  const hint = suggestion(name, names, 'raftmq tokens list shows the names');
  throwConfigError(`${file} has no token named ${quote(name)}; ${hint}`);
}
