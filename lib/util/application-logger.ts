import { describeException } from './describe-exception.ts';
import { formatLogMessage, formatLogValue } from './log-messages.ts';
import { createLogger, type Logger, type LogLevel } from './logger.ts';

type Config = { readonly log: { readonly level: LogLevel; readonly format: string } };

export const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** Every pino logger has this property, whatever copy or version of pino created it. */
const PINO_SYMBOL = Symbol.for('pino.serializers');

type PinoLogger = Readonly<Record<LogLevel, (fields: object, message: string) => void>>;

/**
 * Wraps the application's logger. pino takes the fields first, and would drop them in second place.
 * If the logger throws, the event goes to standard error, and the node is not affected.
 *
 * @param node null while the node's ID is unknown, and for the HTTP gateway.
 */
export function adaptLogger(logger: Logger, config: Config, node: number | null): Logger {
  const fallback = createStderrLogger(config, node);
  return createLogger((level, event, fields) => {
    try {
      if (!(PINO_SYMBOL in logger)) return logger[level](event, fields);
      const message = formatLogMessage(event, fields).text;
      (logger as unknown as PinoLogger)[level]({ node, event, ...fields }, message);
    } catch (error) {
      const reason = `the logger threw: ${describeException(error).reason}`;
      fallback.error('log.lost', { lines: 1, reason });
      fallback[level](event, fields);
    }
  });
}

export function createStderrLogger({ log }: Config, node: number | null): Logger {
  const prefix = node === null ? 'raftmq' : `raftmq node ${node}`;
  return createLogger((level, event, { stack, ...fields }) => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(log.level)) return;
    const { text, rest } = formatLogMessage(event, fields);
    if (log.format === 'json') {
      const line = { level, time: new Date(), node, event, msg: text, ...fields, stack };
      return console.error(JSON.stringify(line));
    }
    const details = rest.map(([name, value]) => ` ${name}=${formatLogValue(value)}`).join('');
    // The first line of a stack repeats the message, which may hold a client's text.
    const frames = String(stack)
      .split('\n')
      .filter((line) => /^ +at /.test(line));
    console.error(
      '%s',
      [`${prefix} ${level}: ${text}${details}`, ...frames.map(formatLogValue)].join('\n'),
    );
  });
}
