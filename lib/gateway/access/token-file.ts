/** The format of the token file. It holds the hash of each token, and never the token itself. */
import { hash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { isObject } from '../../protocol/msgpack/decode.ts';
import { quote } from '../../protocol/quote.ts';
import { throwConfigError, throwUnreadable, tryParse } from '../../util/config-errors.ts';
import { decodeText } from '../../util/decode.ts';
import { ConfigError } from '../../util/errors.ts';
import { readJson } from '../../util/json.ts';
import { parseGrant } from './grants.ts';

/** The prefix lets secret scanners recognize a token. */
export const TOKEN_PREFIX = 'raftmq_';
const FORMAT = 1;
const NAME = /^\w[\w.@-]{0,63}$/;
const HEX_256 = /^[\da-f]{64}$/;

export type TokenRecord = {
  readonly name: string;
  readonly allow: readonly string[];
  readonly sha256: string;
  /** Signs the token's leases. The hash cannot do that, because the caller can compute it. */
  readonly leaseKey: string;
};

/** An entry as it is written, which may be invalid. */
export type TokenEntry = Readonly<Record<string, unknown>>;

export type TokenFile = {
  readonly entries: readonly TokenEntry[];
  /** The valid entries. A bad one grants nothing, and does not affect the others. */
  readonly records: readonly TokenRecord[];
  readonly problems: readonly string[];
};

/** A token has 256 random bits, so a fast hash without a salt is safe. */
export function hashToken(secret: string): string {
  return hash('sha256', secret);
}

/** @throws {ConfigError} if the name or a grant is invalid. */
export function createToken(
  name: string,
  allow: readonly string[],
): { readonly secret: string; readonly record: TokenRecord } {
  const secret = `${TOKEN_PREFIX}${randomBytes(32).toString('base64url')}`;
  const leaseKey = randomBytes(32).toString('hex');
  return { secret, record: parseRecord({ name, allow, sha256: hashToken(secret), leaseKey }) };
}

export function formatTokenFile(tokens: readonly TokenEntry[]): string {
  return `${JSON.stringify({ format: FORMAT, tokens }, null, 2)}\n`;
}

/** @throws {ConfigError} if the file is unreadable or invalid. An empty file has no tokens. */
export function readTokenFile(path: string): readonly TokenRecord[] {
  const { records = [], problems = [] } = readUnlessEmpty(path) ?? {};
  return problems.length === 0 ? records : throwConfigError(`${path}: ${problems.join('; ')}`);
}

/**
 * Returns null for an empty file, which may be in the middle of a rewrite.
 * @throws {ConfigError} if the file as a whole is unreadable or invalid.
 */
export function readUnlessEmpty(path: string): TokenFile | null {
  try {
    return parseFile(readFileSync(path));
  } catch (error) {
    if (error instanceof ConfigError) throwConfigError(`${path}: ${error.problems.join('; ')}`);
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throwUnreadable(path, error);
    return throwConfigError(
      `the token file ${path} does not exist; create it with: raftmq tokens add NAME --tokens FILE --allow GRANT`,
    );
  }
}

function parseFile(bytes: Uint8Array): TokenFile | null {
  const decoded = decodeText(bytes);
  if ('problem' in decoded) throwConfigError(decoded.problem);
  if (decoded.text.trim() === '') return null;
  const json = readJson(decoded.text);
  if ('problem' in json) throwConfigError(json.problem);
  const { format, tokens } = Object(json.value);
  if (Number.isInteger(format) && format > FORMAT) {
    throwConfigError(
      `the file has format ${format}, but this release reads ${FORMAT}; upgrade raftmq`,
    );
  }
  if (format !== FORMAT || !Array.isArray(tokens) || !tokens.every(isObject)) {
    throwConfigError('this is not a token file; name one that raftmq tokens add has written');
  }
  return parseEntries(tokens);
}

function parseEntries(entries: readonly TokenEntry[]): TokenFile {
  const problems: string[] = [];
  let records = entries.flatMap((entry) => tryParse(problems, () => parseRecord(entry)) ?? []);
  // Either of two conflicting entries may be the one that was meant to be replaced, so neither counts.
  for (const field of ['name', 'sha256', 'leaseKey'] as const) {
    const groups = Map.groupBy(entries, (entry) => entry[field]);
    const isUnique = (record: TokenRecord): boolean => groups.get(record[field])?.length === 1;
    for (const { name } of records.filter((record) => !isUnique(record)))
      problems.push(`the token ${name} has the ${field} of another; delete one of the entries`);
    records = records.filter(isUnique);
  }
  return { entries, records, problems: [...new Set(problems)] };
}

function parseRecord(fields: Record<string, unknown>): TokenRecord {
  const { name, allow, sha256, leaseKey, ...others } = fields;
  if (typeof name !== 'string' || !NAME.test(name)) {
    throwConfigError(
      `invalid token name ${quote(name)}; use up to 64 letters, digits and the characters _ . @ -`,
    );
  }
  // A field such as `deny` or `expires` must not appear to restrict the token.
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throwConfigError(`the token ${name} has the unknown field ${quote(unknown)}; remove it`);
  if (!Array.isArray(allow) || !allow.every((grant) => typeof grant === 'string')) {
    throwConfigError(`the field allow of the token ${name} must be a list of grants`);
  }
  const problems: string[] = [];
  for (const grant of allow) tryParse(problems, () => parseGrant(grant));
  if (problems.length > 0) throwConfigError(`the token ${name} has an ${problems[0]}`);
  if (isHex256(sha256) && isHex256(leaseKey)) return { name, allow, sha256, leaseKey };
  return throwConfigError(
    `the sha256 or leaseKey of the token ${name} is damaged; delete its entry, and add the token again`,
  );
}

function isHex256(value: unknown): value is string {
  return typeof value === 'string' && HEX_256.test(value);
}
