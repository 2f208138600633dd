/**
 * How a node tells its operator what happens: an event by name, and the facts of it (log-lines.ts
 * has the words). Nothing that happens for each request is logged above `debug`.
 */
export interface Logger {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
}

export type LogLevel = keyof Logger;

/** Numbers, strings, booleans, null, or lists of them. The names in RESERVED_FIELDS are taken. */
export type LogFields = Readonly<Record<string, unknown>>;

/** Members that every line of a JSON log has; `node` is the node that writes it. */
export const RESERVED_FIELDS = ['level', 'time', 'node', 'event', 'msg'] as const;

/** A logger that takes all levels in one way. */
export function createLogger(
  write: (level: LogLevel, event: string, fields: LogFields) => void,
): Logger {
  const at =
    (level: LogLevel) =>
    (event: string, fields: LogFields = {}): void =>
      write(level, event, fields);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

export const SILENT = createLogger(() => {});

/** Most kinds remembered at once; beyond it the one whose interval began first is forgotten. */
const KINDS_MAX = 1024;

const INTERVAL_MS = 10_000;

type RateLimitOptions = {
  /** Fields that tell apart what may each be said once in an interval, such as `peer`. */
  readonly by: readonly string[];
  readonly intervalMs?: number;
  /** Events of one kind that pass in an interval; 1 if left out. */
  readonly burst?: number;
  readonly now?: () => number;
};

/**
 * Passes the first events of a kind (those with the same `by` fields), and later ones in the next
 * interval, where `suppressed` says how many were not. It has no timer.
 */
export function rateLimited(logger: Logger, options: RateLimitOptions): Logger {
  const { by, intervalMs = INTERVAL_MS, burst = 1, now = () => performance.now() } = options;
  const kinds = new Map<string, { since: number; logged: number; suppressed: number }>();

  return createLogger((level, event, fields) => {
    const kind = JSON.stringify([level, event, ...by.map((name) => fields[name])]);
    const known = kinds.get(kind);
    const since = now();
    if (known !== undefined && since - known.since < intervalMs) {
      if (known.logged < burst) logger[level](event, fields);
      else known.suppressed += 1;
      known.logged += 1;
      return;
    }
    // deleted first, so that the map's order is that of the intervals
    kinds.delete(kind);
    if (kinds.size === KINDS_MAX) kinds.delete(kinds.keys().next().value as string);
    kinds.set(kind, { since, logged: 1, suppressed: 0 });
    const suppressed = known?.suppressed ?? 0;
    logger[level](event, suppressed === 0 ? fields : { ...fields, suppressed });
  });
}
