import { type DestinationStream, pino } from 'pino';
import type { Config } from '../../../config/schema.ts';
import { attempt } from '../../util/attempt.ts';
import { formatLogMessage, formatLogValue } from '../../util/log-messages.ts';
import { createLogger, type LogFields, type Logger, RESERVED_FIELDS } from '../../util/logger.ts';
import { type Paint, paintFor, plain, type Style, timeOfDay } from '../terminal.ts';
import { LineOutput } from './line-output.ts';

/** @param node null for the HTTP gateway. */
export function openLogger(
  config: Pick<Config['log'], 'level' | 'format'>,
  node: number | null,
  destination?: DestinationStream,
): Logger {
  const output = destination ?? new LineOutput((dropped) => logger.error('log.lost', dropped));
  const paint = isPretty(config) ? paintFor(process.stdout) : null;
  const options = {
    level: config.level,
    base: node === null ? null : { node },
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (level: string) => ({ level }) },
  };
  const pinoLogger = pino(options, output);
  const logger = createLogger((level, event, fields) => {
    if (!pinoLogger.isLevelEnabled(level)) return;
    if (paint === null)
      return pinoLogger[level]({ event, ...fields }, formatLogMessage(event, fields).text);
    const record = { level, time: new Date().toISOString(), node: node ?? 0, event, fields };
    output.write(`${formatLogRecord(record, paint, node !== null)}\n`);
  });
  return logger;
}

export function isPretty({ format }: Pick<Config['log'], 'format'>): boolean {
  return format === 'pretty' || (format === 'auto' && process.stdout.isTTY === true);
}

export type LogRecord = {
  readonly level: string;
  readonly time: string;
  readonly node: number;
  readonly event: string;
  readonly fields: LogFields;
};

/**
 * Parses a line of a JSON log. Returns null for any other line, such as output from Node.js itself.
 */
export function parseLogRecord(line: string): LogRecord | null {
  if (!line.startsWith('{')) return null;
  const parsed = attempt<Record<string, unknown>>(() => JSON.parse(line));
  if (parsed === null) return null; // The caller prints such a line unchanged.
  const { level, time, node, event } = parsed;
  if (typeof level !== 'string' || typeof time !== 'string') return null;
  if (typeof node !== 'number' || typeof event !== 'string') return null;
  const fields = Object.entries(parsed).filter(([name]) => !RESERVED.has(name));
  return { level, time, node, event, fields: Object.fromEntries(fields) };
}

const RESERVED: ReadonlySet<string> = new Set(RESERVED_FIELDS);

const LEVEL_STYLES: Readonly<Record<string, Style>> = {
  debug: 'dim',
  info: 'green',
  warn: 'yellow',
  error: 'red',
};

/** Important events, which are printed in bold. */
const HIGHLIGHTED_EVENTS: ReadonlySet<string> = new Set([
  'role',
  'leader',
  'leader.lost',
  'leader.left',
  'fatal',
]);

/**
 * Formats a record as `14:03:07.512 info  node 1  became leader of term 3`, followed by its stack
 * trace if it has one.
 */
export function formatLogRecord(record: LogRecord, paint: Paint, withNode: boolean): string {
  const { level, event, node } = record;
  const { stack, ...fields } = record.fields;
  const { text, rest } = formatLogMessage(event, fields);
  const style = LEVEL_STYLES[level] ?? 'dim';
  const parts = [
    paint('dim', timeOfDay(record.time)),
    paint(style, level.padEnd(5)),
    ...(withNode ? [`node ${node} `] : []),
    HIGHLIGHTED_EVENTS.has(event)
      ? paint('bold', text)
      : level === 'info'
        ? text
        : paint(style, text),
    ...rest.map(([name, value]) => paint('dim', `${name}=${formatLogValue(value)}`)),
  ];
  return parts.join(' ') + (typeof stack === 'string' ? `\n${stack}` : '');
}

export function formatWithDate(line: LogRecord | string): string {
  const isRecord = typeof line !== 'string';
  const time = isRecord ? line.time : new Date().toISOString();
  // The Swedish locale formats the local date as 2026-03-04.
  const date = new Date(time).toLocaleDateString('sv');
  return `${date} ${isRecord ? formatLogRecord(line, plain, true) : `${timeOfDay(time)} ${line}`}`;
}
