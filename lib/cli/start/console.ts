import { appendFileSync, renameSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { formatLogMessage } from '../../util/log-messages.ts';
import { type DroppedLines, LineOutput } from '../format/line-output.ts';
import { formatLogRecord, formatWithDate, type LogRecord, parseLogRecord } from '../format/log.ts';
import { type Paint, paintFor, type Style, warn } from '../terminal.ts';

/** Where `raftmq start` writes: what it says itself, and what its nodes say. */
export type StartConsole = {
  readonly paint: Paint;
  /** Where everything stands that the nodes say, if not all of it is shown. */
  readonly logPath: string | null;
  print(text: string): void;
  /** @param isExpected true if a warning would only tell what is known anyway. */
  printNodeLine(id: number, line: string, isExpected: boolean): void;
};

const NODE_STYLES: readonly Style[] = ['cyan', 'magenta', 'yellow', 'green', 'blue'];

/**
 * For people: who says it before each line, and of nodes only warnings, unless they want to see it all.
 * For programs (`log.format` json): the lines of the nodes as they are, and our own on standard error.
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
  const output = new LineOutput((dropped) => print(describeDropped(dropped)));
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
    logFile = openLogFile(path, (reason) => {
      print(`cannot keep what the nodes log in ${path} (${reason}), and shows it all`);
    });
  }
  const isFirstReport = createDeduplicator();
  return {
    paint,
    get logPath() {
      return logFile?.isWritable ? path : null;
    },
    print,
    printNodeLine: (id, line, isExpected) => {
      const record = parseLogRecord(line);
      logFile?.write(formatWithDate(record ?? `node ${id}  ${line}`));
      const isWritable = record !== null && logFile?.isWritable === true;
      if (isWritable && (isExpected || !isAtLeast(record, 'warn') || !isFirstReport(record)))
        return;
      if (record !== null && !isAtLeast(record, log.level)) return;
      const style = NODE_STYLES[ids.indexOf(id) % NODE_STYLES.length] ?? 'cyan';
      write(`node ${id}`, style, record === null ? line : formatLogRecord(record, paint, false));
    },
  };
}

const DUPLICATE_WINDOW_MS = 2000;
const TEXTS_MAX = 100;

/** Tells what all nodes say of the same thing, such as the loss of another, from what nobody said yet. */
function createDeduplicator(): (record: LogRecord) => boolean {
  const seen = new Map<string, { readonly node: number; readonly atMs: number }>();
  return ({ event, fields, node, time }) => {
    const { text } = formatLogMessage(event, fields);
    const atMs = Date.parse(time);
    const previous = seen.get(text);
    if (previous && previous.node !== node && atMs - previous.atMs < DUPLICATE_WINDOW_MS)
      return false;
    if (seen.size >= TEXTS_MAX) seen.clear();
    seen.set(text, { node, atMs });
    return true;
  };
}

/** Nodes say more than is asked for, so that it is known here who leads. */
function isAtLeast({ level }: LogRecord, minimum: string): boolean {
  return SEVERITY.indexOf(level) >= SEVERITY.indexOf(minimum);
}

const SEVERITY = ['debug', 'info', 'warn', 'error'];

function openJsonConsole({ log }: Config): StartConsole {
  const output = new LineOutput((dropped) => warn(describeDropped(dropped)));
  return {
    paint: paintFor(process.stderr),
    logPath: null,
    print: warn,
    printNodeLine: (_id, line) => {
      const record = parseLogRecord(line);
      if (record === null || isAtLeast(record, log.level)) output.write(`${line}\n`);
    },
  };
}

function describeDropped(dropped: DroppedLines): string {
  return formatLogMessage('log.lost', dropped).text;
}

const OWN_PREFIX = 'raftmq';

/** Beyond that a file is put aside, in the place of the one before it. */
const BYTES_MAX = 16 << 20;

/**
 * The newest lines of a log, for whoever asks later what happened: up to twice as many bytes as a file may have. Once
 * one cannot be kept, no more are.
 */
export function openLogFile(path: string, onError: (reason: string) => void, bytesMax = BYTES_MAX) {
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
        appendFileSync(path, `${line}\n`);
        bytes += Buffer.byteLength(line) + 1;
      } catch (reason) {
        bytes = null;
        onError((reason as Error).message);
      }
    },
  };
}
