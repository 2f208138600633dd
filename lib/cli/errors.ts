import { RaftmqError } from '../client/error.ts';
import { ConfigError, IdentityError, StorageError, TransportError } from '../util/errors.ts';
import { warn } from './terminal.ts';

export type ErrorReport = {
  readonly reason: string;
  /** Of a bug only: an operator cannot do anything with the stack of a full disk. */
  readonly stack?: string;
};

/** What lmdb, zeromq, the dynamic linker, and a Node without zlib.crc32 say. */
const LOAD_FAILURE =
  /^No native build was found|zeromq\.js addon|GLIBC\w*_\d|cannot open shared object|invalid ELF header|export named 'crc32'/;
const SYSTEM_REQUIREMENTS =
  'this system, or what is installed of raftmq, does not fit. It needs Node 20.19 or 22.2 and newer, on macOS or a Linux with glibc 2.34 (Debian 12, Ubuntu 22.04, RHEL 9) or musl. If this is one, `npm install` raftmq anew: what was installed on another system or by another Node may not run here';

const EXPECTED_ERRORS = [ConfigError, StorageError, IdentityError, TransportError, RaftmqError];

export function toErrorReport(error: unknown): ErrorReport {
  if (!(error instanceof Error)) return { reason: String(error) };
  if (EXPECTED_ERRORS.some((type) => error instanceof type)) return { reason: withCauses(error) };
  if (LOAD_FAILURE.test(error.message)) {
    return { reason: `${error.message.split('\n')[0]}: ${SYSTEM_REQUIREMENTS}` };
  }
  const reason = `${withCauses(error)} (a bug in raftmq: please report it with the lines around this one)`;
  return error.stack === undefined ? { reason } : { reason, stack: error.stack };
}

/** The message, and in brackets those of its causes that it does not quote itself. */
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
  const text = `cannot go on: ${reason}${stack === undefined ? '' : `\n${stack}`}`;
  warn(`raftmq: ${text}`);
}
