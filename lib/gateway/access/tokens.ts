import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { throwConfigError } from '../../util/config-errors.ts';
import type { Logger } from '../../util/logger.ts';
import { readMountedName } from '../../util/mounts.ts';
import { rejection } from '../errors.ts';
import type { Usage } from '../limits.ts';
import { ProblemLog, readFileVersion } from '../reload.ts';
import { type Grant, parseGrant } from './grants.ts';
import { deriveOwner } from './leases.ts';
import { hashToken, readUnlessEmpty, type TokenRecord } from './token-file.ts';

export type Token = TokenRecord & {
  readonly grants: readonly Grant[];
  readonly owner: number;
  readonly usage: Usage;
};

const BEARER = /^Bearer +(\S+)$/i;

/**
 * The current content of the token file. While the file is unreadable, no token is valid, because the
 * edit that damaged it may have been meant to remove one.
 */
export class Tokens {
  isReadable: boolean;
  readonly #path: string;
  /** The name of the file on the host when the gateway started, if it is bind-mounted. */
  readonly #mountedName: string | null;
  readonly #usage: Usage;
  readonly #logger: Logger;
  #byHash: ReadonlyMap<string, Token> = new Map();
  #version: string;
  /** The hashes of all entries, including the invalid ones. */
  #listedHashes: ReadonlySet<unknown> = new Set();
  readonly #fileLog: ProblemLog;
  readonly #entryLog: ProblemLog;

  /** @throws {ConfigError} if the file is unreadable or invalid. */
  constructor(path: string, usage: Usage, logger: Logger) {
    this.#path = path;
    this.#usage = usage;
    this.#logger = logger;
    this.#fileLog = new ProblemLog(logger, 'tokens');
    this.#entryLog = new ProblemLog(logger, 'token');
    this.#version = readFileVersion(path);
    this.#mountedName = readMountedName(path);
    if (this.#mountedName !== null) logger.warn('access.mounted', { path, command: 'tokens' });
    this.isReadable = this.#load();
  }

  get count(): number {
    return this.#listedHashes.size;
  }

  get hasInvalidEntries(): boolean {
    return this.#entryLog.hasProblem;
  }

  /** Whether any token has a grant for which the gateway needs the role `write`. */
  get grantsWrites(): boolean {
    const grants = [...this.#byHash.values()].flatMap((token) => token.grants);
    return grants.some(({ actions }) => actions.some((it) => it !== 'read' && it !== 'subscribe'));
  }

  /** @throws {HttpError} unless the `Authorization` header has a valid token. */
  authenticate(header = ''): Token {
    const secret = BEARER.exec(header)?.[1];
    if (secret === undefined) {
      const message = 'the request has no token; send the header "Authorization: Bearer TOKEN"';
      throw rejection('UNAUTHORIZED', message, 401);
    }
    // The timing of this lookup can reveal only a hash.
    const hash = hashToken(secret);
    // A script may use a token as soon as it has added it.
    const isKnown = this.isReadable && this.#byHash.has(hash);
    if (!isKnown && readFileVersion(this.#path) !== this.#version) this.reload();
    const token = this.#byHash.get(hash);
    if (token !== undefined && this.isReadable) return token;
    throw this.#explainInvalid(
      hash,
      'the token is unknown or was removed; create one with raftmq tokens add',
    );
  }

  /** Returns false if the token has been removed or changed since it was authenticated. */
  isCurrent(token: Token): boolean {
    return this.isReadable && this.#byHash.get(token.sha256) === token;
  }

  /** Returns the error for a call whose token is not current. Callers give up after 401, and retry after 503. */
  explainOutdated({ name, sha256 }: Token): Error {
    if (this.isReadable && this.#byHash.has(sha256))
      return rejection('NOT_READY', `the grants of the token ${name} have changed; retry`);
    return this.#explainInvalid(sha256, `the token ${name} was removed`);
  }

  #explainInvalid(hash: string, message: string): Error {
    if (this.isReadable && !this.#listedHashes.has(hash))
      return rejection('UNAUTHORIZED', message, 401);
    const problem = this.isReadable
      ? "the entry of this token is invalid; the gateway's log says how to repair it"
      : 'the gateway cannot read its token file; retry, and see its log if this lasts';
    return rejection('NOT_READY', problem);
  }

  reload(): void {
    const version = readFileVersion(this.#path);
    if (version === this.#version && this.isReadable) return this.#entryLog.update();
    this.#version = version;
    try {
      if (!this.#load())
        throwConfigError(`${this.#path} is empty; finish writing it, or run raftmq tokens add`);
      this.isReadable = true;
      this.#fileLog.update(null);
      this.#logger.info('gateway.reloaded', { path: this.#path });
    } catch (error) {
      this.#fileLog.update((error as Error).message);
      this.isReadable = false;
    }
  }

  /** An editor may keep the old file as a backup, which only its new name reveals. */
  get #isStaleMount(): boolean {
    if (this.#mountedName === null) return false;
    return statSync(this.#path).nlink === 0 || readMountedName(this.#path) !== this.#mountedName;
  }

  /** Returns false if the file is empty, as it is during `fetch-secret > tokens.json`. */
  #load(): boolean {
    if (this.#isStaleMount) {
      throwConfigError(
        `${this.#path} is a bind mount of a file that the host has replaced, renamed or deleted, so it may have ` +
          'tokens that were removed; restart the container, and mount the directory instead',
      );
    }
    const file = readUnlessEmpty(this.#path);
    if (file === null) return false;
    const { entries, records, problems } = file;
    this.#listedHashes = new Set(entries.map(({ sha256 }) => sha256));
    this.#entryLog.update(problems.length > 0 ? `${this.#path}: ${problems.join('; ')}` : null);
    const tokens = records.map((record): Token => {
      const known = this.#byHash.get(record.sha256);
      const usage = known?.usage ?? this.#usage.createTokenShare();
      const grants = record.allow.map(parseGrant);
      const token = { ...record, grants, owner: deriveOwner(record), usage };
      return known && isDeepStrictEqual(known, token) ? known : token;
    });
    this.#byHash = new Map(tokens.map((token) => [token.sha256, token]));
    return true;
  }
}
