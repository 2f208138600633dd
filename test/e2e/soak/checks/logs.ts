import type { NodeExit } from '../../support/cluster.ts';

export type LogEntry = {
  readonly level: string;
  readonly event: string;
  readonly [field: string]: unknown;
};

/** Parses a line of a node's output. Anything but a log entry, such as a stack trace, is an error. */
export function parseLogLine(line: string): LogEntry {
  try {
    const entry = JSON.parse(line);
    if (typeof entry?.event === 'string') return entry;
  } catch {
    // The line is reported below.
  }
  return { level: 'error', event: 'output', msg: line };
}

/**
 * Returns what is wrong with a log entry, or null. An error asks an operator to act, which no fault
 * of the harness justifies. A warning is a false alarm unless a fault explains it.
 */
export function checkLogEntry(
  entry: LogEntry,
  expectedWarnings: ReadonlySet<string> | null,
): string | null {
  const { level, event } = entry;
  if (level === 'info' || level === 'debug') return null;
  if (level === 'warn' && (expectedWarnings?.has(event) ?? true)) return null;
  if (level === 'warn' && event === 'queue.unforwarded' && isFullByDesign(entry)) return null;
  return `logged ${JSON.stringify(entry)}`;
}

/** The rounds of this name keep their dead letter queues full for a while (workloads/group-control.ts). */
export const FULL_NOTICE_ROUNDS = 'tenants';

function isFullByDesign({ queue }: LogEntry): boolean {
  return String(queue).startsWith(`${FULL_NOTICE_ROUNDS}/`);
}

/** Recognizes the line that LMDB prints by itself if its disk fills during a commit. */
export function isFullDiskOutput({ event, msg }: LogEntry): boolean {
  return (
    event === 'output' &&
    /^(Write error: No space left on device position \d+, size \d+)+$/.test(String(msg))
  );
}

/** Returns what is wrong with an exit, or null. Only a removed node may exit by itself. */
export function checkExit({ code, signal, requested }: NodeExit, isMember: boolean): string | null {
  if (signal !== null && signal === requested) return null;
  if (code === 0 && (requested !== null || !isMember)) return null;
  const cause = requested === null ? 'by itself' : `after ${requested}`;
  return `exited ${cause} with ${signal ?? `code ${code}`}`;
}

/** Describes a log entry that starts an election, which is a finding in a calm phase. */
export function checkElection({ event, role, term }: LogEntry): string | null {
  return event === 'role' && role === 'candidate' ? `started an election for term ${term}` : null;
}
