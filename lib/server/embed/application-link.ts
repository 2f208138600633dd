import { exitNow } from '../../util/exit.ts';
import { createLogger, type LogFields, type Logger, type LogLevel } from '../../util/logger.ts';
import { IGNORED_SIGNALS } from '../../util/own-process.ts';
import { serializeError } from '../worker/rpc.ts';
import type { FromNode, ToNode } from './node-process.ts';

/** Connects the child process of a node to its application, and ends that process with it. */
export class ApplicationLink {
  readonly loadRequested = receive('load');
  readonly startRequested = receive('start');
  readonly stopRequested = receive('stop');
  /** Passes events to the application's logger. While it is blocked for long, they are counted. */
  readonly logger: Logger = createLogger((level, event, fields) => this.#log(level, event, fields));
  /** The number of dropped events, or null if the channel has capacity. */
  #dropped: number | null = null;
  #isExiting = false;

  constructor() {
    for (const signal of IGNORED_SIGNALS) process.on(signal, () => {});
    process.on('uncaughtException', (error) => this.exit({ error }));
    process.on('disconnect', killSelf);
    // If the application died while this process was loading, the event has already fired.
    if (!process.connected) killSelf();
  }

  /** Returns false if 128 KiB or more are waiting to be sent. */
  send(message: FromNode, onSent: () => void = () => {}): boolean {
    return process.send?.(message, undefined, undefined, onSent) ?? false;
  }

  /** Reports how the node ended, and ends the process once the report has left. */
  exit(failure: { readonly error: unknown } | null): void {
    if (this.#isExiting) return;
    this.#isExiting = true;
    this.#reportDropped();
    const error = failure && serializeError(failure.error);
    this.send({ kind: 'closed', error }, failure ? killSelf : () => exitNow(0));
  }

  #log(level: LogLevel, event: string, fields: LogFields): void {
    if (this.#dropped !== null) {
      this.#dropped += 1;
      return;
    }
    const hasCapacity = this.send({ kind: 'log', level, event, fields }, () => {
      if (!hasCapacity) this.#reportDropped();
    });
    if (!hasCapacity) this.#dropped = 0;
  }

  #reportDropped(): void {
    const lines = this.#dropped;
    this.#dropped = null;
    if (lines) this.logger.error('log.lost', { lines, reason: 'the application was blocked' });
  }
}

function receive<Kind extends ToNode['kind']>(kind: Kind): Promise<ToNode & { kind: Kind }> {
  return new Promise((resolve) => {
    process.on('message', (message: ToNode) => {
      if (message.kind === kind) resolve(message as ToNode & { kind: Kind });
    });
  });
}

/**
 * Ends the process as a crash would, which loses no acknowledged write. The next start gets the
 * data directory at once, whereas `process.exit` would wait for open sockets and threads.
 */
function killSelf(): void {
  process.kill(process.pid, 'SIGKILL');
}
