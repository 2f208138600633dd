import { appendFileSync, renameSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { hideFile } from '../../util/git-ignore.ts';
import { formatLogMessage } from '../../util/log-messages.ts';
import { LineOutput } from '../format/line-output.ts';
import { formatLogRecord, formatWithDate, type LogRecord, parseLogRecord } from '../format/log.ts';
import { type Paint, paintFor, type Style, warn } from '../terminal.ts';

/** The output of `raftmq start`: its own messages and the logs of its nodes. */
export type StartConsole = {
  readonly paint: Paint;
  /** The file with the full node logs, or null if they are all printed. */
  readonly logPath: string | null;
  print(text: string): void;
  /** Prints text that has a credential, and therefore keeps it out of the log file. */
  printUnlogged(text: string): void;
  /** @param isExpected true to hide the line even if it is a warning, as during shutdown. */
  printNodeLine(id: number, line: string, isExpected: boolean): void;
};

const NODE_STYLES: readonly Style[] = ['cyan', 'magenta', 'yellow', 'green', 'blue'];

/**
 * Opens the output. By default each line is prefixed with its source, and only the warnings and
 * errors of nodes are shown unless `isVerbose` is set. If `log.format` is json, node logs go to
 * standard output unchanged, and the command's own messages go to standard error.
 */
export function openConsole(
  config: Config,
  ids: readonly number[],
  isVerbose: boolean,
): StartConsole {
  const { log } = config;
  if (log.format === 'json') return openJsonConsole(config);
  const paint = paintFor(process.stdout);
  const width = Math.max(...ids.map((id) => `node ${id}`.length), OWN_PREFIX.length);
  const output = new LineOutput((dropped) => print(formatLogMessage('log.lost', dropped).text));
  const write = (source: string, style: Style, text: string): void => {
    const prefix = paint(style, `${source.padEnd(width)} │ `);
    for (const line of text.split('\n')) output.write(`${prefix}${line}\n`);
  };
  const path = join(resolve(config.data), 'start.log');
  let logFile: ReturnType<typeof openLogFile> | null = null;
  const print = (text: string): void => {
    write(OWN_PREFIX, 'bold', text);
    for (const line of text.split('\n'))
      if (line !== '') logFile?.write(formatWithDate(`${OWN_PREFIX}  ${line}`));
  };
  if (!isVerbose) {
    for (const file of [path, `${path}.old`]) hideFile(file);
    logFile = openLogFile(path, (reason) => {
      print(`cannot write node logs to ${path} (${reason}); printing them here instead`);
    });
  }
  const isFirstReport = createDeduplicator();
  return {
    paint,
    get logPath() {
      return logFile?.isWritable ? path : null;
    },
    print,
    printUnlogged: (text) => write(OWN_PREFIX, 'bold', text),
    printNodeLine: (id, line, isExpected) => {
      const record = parseLogRecord(line);
      logFile?.write(formatWithDate(record ?? `node ${id}  ${line}`));
      const isInLogFile = record !== null && logFile?.isWritable === true;
      if (isInLogFile && (isExpected || !isAtLeast(record, 'warn') || !isFirstReport(record)))
        return;
      if (record !== null && !isAtLeast(record, log.level)) return;
      const style = NODE_STYLES[ids.indexOf(id) % NODE_STYLES.length] ?? 'cyan';
      write(`node ${id}`, style, record === null ? line : formatLogRecord(record, paint, false));
    },
  };
}

const DUPLICATE_WINDOW_MS = 2000;
const RECENT_MESSAGES_MAX = 100;

/**
 * Returns a filter that drops a message if another node has just logged the same text, such as the
 * loss of a peer.
 */
function createDeduplicator(): (record: LogRecord) => boolean {
  const seen = new Map<string, { readonly node: number; readonly atMs: number }>();
  return ({ event, fields, node, time }) => {
    const { text } = formatLogMessage(event, fields);
    const atMs = Date.parse(time);
    const previous = seen.get(text);
    if (previous && previous.node !== node && atMs - previous.atMs < DUPLICATE_WINDOW_MS)
      return false;
    if (seen.size >= RECENT_MESSAGES_MAX) seen.clear();
    seen.set(text, { node, atMs });
    return true;
  };
}

/**
 * Returns whether a record has at least the given level. Nodes always log `info` events, which this
 * process needs to detect the leader, so the configured level is applied here.
 */
function isAtLeast({ level }: LogRecord, minimum: string): boolean {
  return SEVERITY.indexOf(level) >= SEVERITY.indexOf(minimum);
}

const SEVERITY = ['debug', 'info', 'warn', 'error'];

function openJsonConsole({ log }: Config): StartConsole {
  const output = new LineOutput((dropped) => warn(formatLogMessage('log.lost', dropped).text));
  return {
    paint: paintFor(process.stderr),
    logPath: null,
    print: warn,
    printUnlogged: warn,
    printNodeLine: (_id, line) => {
      const record = parseLogRecord(line);
      if (record === null || isAtLeast(record, log.level)) output.write(`${line}\n`);
    },
  };
}

const OWN_PREFIX = 'raftmq';

/** The size at which the log file is rotated, replacing the previous `.old` file. */
const LOG_FILE_BYTES_MAX = 16 << 20;

/**
 * Opens a log file that keeps up to twice `bytesMax` of the latest lines, in the file and one
 * rotated copy. After a write error it calls `onError` and discards further lines.
 */
export function openLogFile(
  path: string,
  onError: (reason: string) => void,
  bytesMax = LOG_FILE_BYTES_MAX,
) {
  let bytes: number | null = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  return {
    get isWritable() {
      return bytes !== null;
    },
    write(line: string): void {
      if (bytes === null) return;
      try {
        if (bytes > bytesMax) {
          renameSync(path, `${path}.old`);
          bytes = 0;
        }
        appendFileSync(path, `${line}\n`, { mode: 0o600 });
        bytes += Buffer.byteLength(line) + 1;
      } catch (reason) {
        bytes = null;
        onError((reason as Error).message);
      }
    },
  };
}
