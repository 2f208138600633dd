import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '../../util/logger.ts';
import { rejection } from '../errors.ts';
import { readFileVersion } from '../file-version.ts';
import type { Usage } from '../limits.ts';
import { type Grant, parseGrant } from './grants.ts';
import { hashToken, readTokenFile, type TokenRecord } from './token-file.ts';

export type Token = TokenRecord & { readonly grants: readonly Grant[]; readonly usage: Usage };

const BEARER = /^Bearer +(\S+)$/i;

/**
 * The current content of the token file. While the file is unreadable, no token is valid, because the
 * edit that damaged it may have been meant to remove one.
 */
export class Tokens {
  readonly #path: string;
  readonly #usage: Usage;
  readonly #logger: Logger;
  #byHash: ReadonlyMap<string, Token> = new Map();
  #version: string;
  #problem: string | null = null;

  /** @throws {ConfigError} if the file is unreadable or invalid. */
  constructor(path: string, usage: Usage, logger: Logger) {
    this.#path = path;
    this.#usage = usage;
    this.#logger = logger;
    this.#version = readFileVersion(path);
    this.#load();
  }

  get isReadable(): boolean {
    return this.#problem === null;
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
    if (this.isReadable && !this.#byHash.has(hash)) this.reload();
    const token = this.#byHash.get(hash);
    if (token !== undefined && this.isReadable) return token;
    throw this.explainInvalid(
      'the token is unknown or was removed; create one with raftmq tokens add',
    );
  }

  /** Returns false if the token has been removed or changed since it was authenticated. */
  isCurrent(token: Token): boolean {
    return this.isReadable && this.#byHash.get(token.sha256) === token;
  }

  explainInvalid(message: string): Error {
    if (this.isReadable) return rejection('UNAUTHORIZED', message, 401);
    return rejection('NOT_READY', 'the gateway cannot read its token file; see its log');
  }

  reload(): void {
    const version = readFileVersion(this.#path);
    if (version === this.#version && this.isReadable) return;
    this.#version = version;
    try {
      this.#load();
      this.#problem = null;
      this.#logger.info('gateway.reloaded', { path: this.#path });
    } catch (error) {
      const reason = (error as Error).message;
      if (reason !== this.#problem)
        this.#logger.error('gateway.unreadable', { file: 'tokens', reason });
      this.#problem = reason;
    }
  }

  #load(): void {
    const tokens = readTokenFile(this.#path).map((record): Token => {
      const known = this.#byHash.get(record.sha256);
      const usage = known?.usage ?? this.#usage.createTokenShare();
      const token = { ...record, grants: record.allow.map(parseGrant), usage };
      return known && isDeepStrictEqual(known, token) ? known : token;
    });
    this.#byHash = new Map(tokens.map((token) => [token.sha256, token]));
  }
}
