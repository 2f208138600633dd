import { RaftmqError } from '../client/common/error.ts';
import { ConfigError, IdentityError, StorageError, TransportError } from '../util/errors.ts';
import { warn } from './terminal.ts';

export type ErrorReport = {
  readonly reason: string;
  /**
   * Set only for bugs. The stack of an expected error, such as a full disk, does not help an
   * operator.
   */
  readonly stack?: string;
};

/** Matches the load errors of zeromq and the dynamic linker. */
const LOAD_FAILURE = /zeromq\.js addon|GLIBC\w*_\d|cannot open shared object|invalid ELF header/;
const SYSTEM_REQUIREMENTS =
  'this system is unsupported, or the installation is broken. raftmq requires ' +
  'macOS, or Linux with glibc 2.34+ (Debian 12, Ubuntu 22.04, RHEL 9) or musl. ' +
  'If this system qualifies, reinstall raftmq with `npm install`: native modules installed on ' +
  'another system or with another Node.js version may not load';

const EXPECTED_ERRORS = [ConfigError, StorageError, IdentityError, TransportError, RaftmqError];

export function toErrorReport(error: unknown): ErrorReport {
  if (!(error instanceof Error)) return { reason: String(error) };
  if (EXPECTED_ERRORS.some((type) => error instanceof type)) return { reason: withCauses(error) };
  if (LOAD_FAILURE.test(error.message)) {
    return { reason: `${error.message.split('\n')[0]}: ${SYSTEM_REQUIREMENTS}` };
  }
  const reason = `${withCauses(error)} (this is a bug in raftmq; please report it with the surrounding output)`;
  return error.stack === undefined ? { reason } : { reason, stack: error.stack };
}

/**
 * Returns the error's message, followed in parentheses by any causes that it does not already
 * quote.
 */
function withCauses(error: Error): string {
  const causes: string[] = [];
  let cause = error.cause;
  for (let depth = 0; cause instanceof Error && depth < 5; depth++) {
    const { message } = cause;
    if (![error.message, ...causes].some((text) => text.includes(message))) causes.push(message);
    cause = cause.cause;
  }
  return causes.length === 0 ? error.message : `${error.message} (${causes.join(': ')})`;
}

export function printError({ reason, stack }: ErrorReport): void {
  warn(`raftmq: error: ${reason}${stack === undefined ? '' : `\n${stack}`}`);
}
