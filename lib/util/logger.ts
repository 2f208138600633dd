/**
 * A structured logger. Each call passes an event name and its fields; docs/api/log-events.md
 * lists the events. Events that occur for every request are logged only at the `debug` level.
 */
export interface Logger {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
}

export type LogLevel = keyof Logger;

/**
 * The fields of an event: numbers, strings, booleans, null, or arrays of them. Avoid the names in
 * `RESERVED_FIELDS`.
 */
export type LogFields = Readonly<Record<string, unknown>>;

/** The fields that every JSON log line has. `node` is the ID of the node that wrote it. */
export const RESERVED_FIELDS = ['level', 'time', 'node', 'event', 'msg'] as const;

/** Creates a logger that passes events of all levels to one function. */
export function createLogger(
  write: (level: LogLevel, event: string, fields: LogFields) => void,
): Logger {
  const forLevel =
    (level: LogLevel) =>
    (event: string, fields: LogFields = {}): void =>
      write(level, event, fields);
  return {
    debug: forLevel('debug'),
    info: forLevel('info'),
    warn: forLevel('warn'),
    error: forLevel('error'),
  };
}

/** A logger that discards all events. */
export const SILENT = createLogger(() => {});

/**
 * The maximum number of event kinds in one interval. Further ones share the limit of their event name,
 * because a kind that was forgotten early would be logged every time.
 */
const KINDS_MAX = 1024;

const INTERVAL_MS = 10_000;

type RateLimitOptions = {
  /** The fields, such as `peer`, whose values each get their own rate limit. */
  readonly by: readonly string[];
  readonly intervalMs?: number;
  /**
   * The number of events of one kind to log per interval.
   *
   * @default 1
   */
  readonly burst?: number;
  readonly now?: () => number;
};

/**
 * Limits how often each kind of event is logged. A kind is a level, an event name and the values of
 * the `by` fields. The first event of the next interval reports the number of dropped events in
 * `suppressed`, so no timer is needed.
 */
export function rateLimited(logger: Logger, options: RateLimitOptions): Logger {
  const { by, intervalMs = INTERVAL_MS, burst = 1, now = () => performance.now() } = options;
  const kinds = new Map<string, { since: number; seen: number; suppressed: number }>();

  return createLogger((level, event, fields) => {
    const time = now();
    let kind = JSON.stringify([level, event, ...by.map((name) => fields[name])]);
    if (kinds.size >= KINDS_MAX && !kinds.has(kind)) {
      const oldest = kinds.keys().next().value as string;
      if (time - Number(kinds.get(oldest)?.since) >= intervalMs) kinds.delete(oldest);
      else kind = JSON.stringify([level, event]);
    }
    const interval = kinds.get(kind);
    if (interval !== undefined && time - interval.since < intervalMs) {
      if (interval.seen < burst) logger[level](event, fields);
      else interval.suppressed += 1;
      interval.seen += 1;
      return;
    }
    // Delete before inserting, so that the map stays ordered by interval start.
    kinds.delete(kind);
    kinds.set(kind, { since: time, seen: 1, suppressed: 0 });
    const suppressed = interval?.suppressed ?? 0;
    logger[level](event, suppressed === 0 ? fields : { ...fields, suppressed });
  });
}
