import { appendFileSync, renameSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { sentence } from '../../util/log-messages.ts';
import { LineOutput, type Lost } from '../format/line-output.ts';
import { type LogRecord, prettyLine, readRecord, stamped } from '../format/log.ts';
import { type Paint, paintFor, type Style, warn } from '../terminal.ts';

/** Where `raftmq start` writes: what it says itself, and what its nodes say. */
export type Console = {
  readonly paint: Paint;
  /** Where everything stands that the nodes say, if not all of it is shown. */
  readonly details: string | null;
  say(text: string): void;
  /** @param isExpected true if a warning would only tell what is known anyway. */
  tell(id: number, line: string, isExpected: boolean): void;
};

const NODE_STYLES: readonly Style[] = ['cyan', 'magenta', 'yellow', 'green', 'blue'];

/**
 * For people: who says it before each line, and of nodes only warnings, unless they want to see it all.
 * For programs (`log.format` json): the lines of the nodes as they are, and our own on standard error.
 */
export function openConsole(config: Config, ids: readonly number[], isVerbose: boolean): Console {
  const { log } = config;
  if (log.format === 'json') return consoleOfPrograms(config);
  const paint = paintFor(process.stdout);
  const width = Math.max(...ids.map((id) => `node ${id}`.length), OURS.length);
  const output = new LineOutput((lost) => say(missing(lost)));
  const write = (who: string, style: Style, text: string): void => {
    const prefix = paint(style, `${who.padEnd(width)} │ `);
    for (const line of text.split('\n')) output.write(`${prefix}${line}\n`);
  };
  const path = join(resolve(config.data), 'start.log');
  let details: ReturnType<typeof openLogFile> | null = null;
  const say = (text: string): void => {
    write(OURS, 'bold', text);
    for (const line of text.split('\n'))
      if (line !== '') details?.write(stamped(`${OURS}  ${line}`));
  };
  if (!isVerbose) {
    details = openLogFile(path, (why) => {
      say(`cannot keep what the nodes log in ${path} (${why}), and shows it all`);
    });
  }
  const isNews = onceForAll();
  return {
    paint,
    get details() {
      return details?.isKept ? path : null;
    },
    say,
    tell: (id, line, isExpected) => {
      const record = readRecord(line);
      details?.write(stamped(record ?? `node ${id}  ${line}`));
      const isKept = record !== null && details?.isKept === true;
      if (isKept && (isExpected || !isAbove(record, 'warn') || !isNews(record))) return;
      if (record !== null && !isAbove(record, log.level)) return;
      const style = NODE_STYLES[ids.indexOf(id) % NODE_STYLES.length] ?? 'cyan';
      write(`node ${id}`, style, record === null ? line : prettyLine(record, paint, false));
    },
  };
}

const SAME_MS = 2000;
const TEXTS_MAX = 100;

/** Tells what all nodes say of the same thing, such as the loss of another, from what nobody said yet. */
function onceForAll(): (record: LogRecord) => boolean {
  const said = new Map<string, { readonly node: number; readonly atMs: number }>();
  return ({ event, fields, node, time }) => {
    const { text } = sentence(event, fields);
    const atMs = Date.parse(time);
    const before = said.get(text);
    if (before && before.node !== node && atMs - before.atMs < SAME_MS) return false;
    if (said.size >= TEXTS_MAX) said.clear();
    said.set(text, { node, atMs });
    return true;
  };
}

/** Nodes say more than is asked for, so that it is known here who leads. */
function isAbove({ level }: LogRecord, least: string): boolean {
  return SEVERITY.indexOf(level) >= SEVERITY.indexOf(least);
}

const SEVERITY = ['debug', 'info', 'warn', 'error'];

function consoleOfPrograms({ log }: Config): Console {
  const output = new LineOutput((lost) => warn(missing(lost)));
  return {
    paint: paintFor(process.stderr),
    details: null,
    say: warn,
    tell: (_id, line) => {
      const record = readRecord(line);
      if (record === null || isAbove(record, log.level)) output.write(`${line}\n`);
    },
  };
}

function missing(lost: Lost): string {
  return sentence('log.lost', lost).text;
}

const OURS = 'raftmq';

/** Beyond that a file is put aside, in the place of the one before it. */
const BYTES_MAX = 16 << 20;

/**
 * The newest lines of a log, for whoever asks later what happened: up to twice as many bytes as a file may have. Once
 * one cannot be kept, no more are.
 */
export function openLogFile(path: string, giveUp: (why: string) => void, bytesMax = BYTES_MAX) {
  let bytes: number | null = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  return {
    get isKept() {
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
        giveUp((reason as Error).message);
      }
    },
  };
}
