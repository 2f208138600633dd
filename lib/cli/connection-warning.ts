import type { Client, RaftmqError } from '../client/client.ts';
import { withoutTimeoutAdvice } from '../client/common/request.ts';
import { printable } from '../util/characters.ts';
import { adviceFor, type Target } from './connection-options.ts';
import { warn } from './terminal.ts';

const CONNECT_WARNING_MS = 2000;

/** Warns if no node answers soon, for a command that would otherwise wait in silence. */
export function warnIfUnreachable(client: Client, target: Target): void {
  client.status({ timeoutMs: CONNECT_WARNING_MS }).catch((error: RaftmqError) => {
    // An authorization error also ends the command's stream, which reports it.
    const hasEnded = error.code === 'UNAUTHORIZED' || error.code === 'CLOSED';
    if (hasEnded) return;
    const message = withoutTimeoutAdvice(error.reply.message);
    warn(`${printable(message)}; still trying${adviceFor(target, error.code)}`);
  });
}
