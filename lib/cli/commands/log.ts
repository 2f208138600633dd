import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { type Entry, payloadOf, RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import { decodeClock } from '../../raft/log-clock.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import type { LogScan, ReplayedBatch } from '../../storage/wal/scan.ts';
import { segmentId } from '../../storage/wal/segment.ts';
import { readEntries } from '../../storage/wal/segment-files.ts';
import { describeMembership } from '../../tools/doctor/check-snapshots.ts';
import { countLiveEntries, type ReadableLog, readLog } from '../../tools/doctor/read-log.ts';
import { printable } from '../../util/characters.ts';
import { parseAll, throwConfigError } from '../../util/config-errors.ts';
import { StorageError } from '../../util/errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { formatKey } from '../format/reply.ts';
import { listDirectory, resolveNodeDirectories, singlePositional } from '../node-paths.ts';
import { LOG, parseOptionValues } from '../options.ts';
import { BufferedOutput, type Paint, paintFor, warn } from '../terminal.ts';

type LogOptions = ReturnType<typeof parseOptions>;

/** @returns 1 if there is no log, or it cannot be read to its end; what comes before is printed. */
export async function run(args: ParsedArgs): Promise<number> {
  const options = parseOptions(args);
  let code = 0;
  for (const path of options.paths) {
    const problem = await printLog(path, options).catch((reason: unknown) => {
      if (reason instanceof StorageError) return reason.message;
      throw reason;
    });
    if (problem === null) continue;
    warn(`raftmq: ${problem}`);
    code = 1;
  }
  return code;
}

/** @returns why it cannot be read to its end, or null. */
async function printLog(path: string, options: LogOptions): Promise<string | null> {
  const { json, lines } = options;
  const log = await readLog(path);
  if (log === null) return `${path} holds no log`;
  const { scan } = log;
  const out = new BufferedOutput();
  try {
    const summary = summarizeLog(path, log);
    await out.line(
      json ? JSON.stringify(summary) : formatSummary(summary, paintFor(process.stdout)),
    );
    let remaining = options.limit;
    if (scan !== null && lines === 'batches') {
      await log.batches(async (batch) => {
        const summary = summarizeBatch(batch, countLiveEntries(batch, scan));
        await out.line(json ? JSON.stringify(summary) : formatBatch(summary));
        remaining -= 1;
        return remaining > 0;
      });
    }
    if (scan !== null && lines === 'entries') {
      for await (const entries of readEntries(scan, ...selectRange(scan, options))) {
        for (const entry of entries)
          await out.line(json ? formatEntryJson(entry) : formatEntry(entry));
      }
    }
    return log.error?.message ?? null;
  } finally {
    await out.flush();
    await log.close();
  }
}

/** Terms never fall, so the entries of one lie together. */
function selectRange({ entryIndex }: LogScan, { from, to, term, limit }: LogOptions) {
  const { base, last, terms } = entryIndex;
  const termIndex = terms.findIndex((start) => term === 0 || start.term === term);
  const start = terms[termIndex];
  if (start === undefined) return [1, 0] as const;
  const next = term === 0 ? undefined : terms[termIndex + 1]?.first;
  const first = Math.max(from, base.index + 1, start.first);
  return [first, Math.min(to, (next ?? last.index + 1) - 1, first + limit - 1)] as const;
}

function parseOptions({ positionals, options }: ParsedArgs) {
  const { given: values, ...parsed } = parseAll({
    given: () => parseOptionValues(options, LOG),
    paths: () =>
      findLogs(singlePositional(positionals, 'which log? Name a directory such as data/1')),
    lines: () => parseListingMode(options),
  });
  // a term of 0 stands for all
  const { from = 1, to = Infinity, term = 0, limit = Infinity, json = false } = values;
  return { ...parsed, from, to, term, limit, json };
}

/** A directory of a log, or those of the nodes. */
function findLogs(path: string): readonly string[] {
  const isLog = listDirectory(path).some((name) => segmentId(name) !== null);
  return isLog ? [path] : resolveNodeDirectories(path).map((root) => nodePaths(root).walPath);
}

function parseListingMode({
  batches,
  entries,
  from,
  to,
  term,
  limit,
}: Readonly<Record<string, string>>) {
  const wantsEntries = [entries, from, to, term].some((option) => option !== undefined);
  if (batches !== undefined && wantsEntries) {
    throwConfigError('--batches, and --entries with --from, --to and --term: one at a time');
  }
  if (wantsEntries) return 'entries';
  if (batches !== undefined) return 'batches';
  return limit === undefined
    ? 'none'
    : throwConfigError('--limit: of what? Say --entries or --batches');
}

function summarizeLog(path: string, log: ReadableLog) {
  const { scan, segments, owner, holder, torn, error: fault } = log;
  const { base, last, terms } = scan?.entryIndex ?? EMPTY_LOG;
  return {
    kind: 'log',
    path,
    cluster: owner?.cluster ?? null,
    node: owner?.node ?? null,
    incarnation: owner?.incarnation ?? null,
    /** Pid of the node that runs and writes to it, maybe empty; null if none does. */
    held_by: holder,
    segments: segments.length,
    /** Of all segments, and how much of the last one is written. */
    bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
    end: scan?.end ?? 0,
    batches: scan?.sequence ?? 0,
    /** How many of them say nothing new: marks, the first one, and those that end a segment. */
    empty: scan?.emptyBatches ?? 0,
    first: base.index + 1,
    last: last.index,
    /** Of the last entry: what decides which log is the newest. */
    last_term: last.term,
    terms: terms.length,
    term: scan?.hard.term ?? 0,
    vote: scan?.hard.vote ?? null,
    /** The last batch is a mark: all before it is known to be durable. */
    marked: scan?.hasMark ?? false,
    snapshots: log.snapshotFiles.map(summarizeSnapshot),
    torn,
    fault: fault?.message ?? null,
  };
}

type LogSummary = ReturnType<typeof summarizeLog>;

function summarizeSnapshot({
  metadata: { snapshot, isReceived },
}: ReadableLog['snapshotFiles'][number]) {
  const { index, term, rev, bytes } = snapshot;
  return { index, term, rev, bytes, received: isReceived, members: describeMembership(snapshot) };
}

function formatSnapshot(summary: ReturnType<typeof summarizeSnapshot>): string {
  const { index, term, rev, bytes, received, members } = summary;
  const from = received ? 'received' : 'taken here';
  return `  snapshot  entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes, ${from}; ${members}`;
}

const EMPTY_LOG = { base: { index: 0 }, last: { index: 0, term: 0 }, terms: [] };

function formatSummary(summary: LogSummary, paint: Paint): string {
  const { node, cluster, incarnation, segments, bytes, batches, empty, first, last } = summary;
  const owner =
    node === null
      ? `${summary.path}: whose log it is cannot be told, since no identity.json beside it can be read`
      : `${summary.path}: log of node ${node} of cluster ${JSON.stringify(cluster)}, incarnation ${incarnation}`;
  const range = last < first ? 'none' : `${formatRange(first, last)}, terms: ${summary.terms}`;
  const mark = summary.marked ? 'the last batch is a mark' : 'the last batch is covered by no mark';
  return [
    paint('bold', owner),
    ...(summary.held_by === null
      ? []
      : [
          `  running   held by pid ${summary.held_by || 'unknown'}: it may write on, and its very end is not judged`,
        ]),
    ...summary.snapshots.map(formatSnapshot),
    `  segments  ${segments}, ${bytes} bytes in all; the last one is written up to offset ${summary.end}`,
    `  batches   ${batches}, of which ${empty} say nothing new; ${mark}`,
    `  entries   ${range}`,
    ...(last === 0 ? [] : [`  last      entry ${last} of term ${summary.last_term}`]),
    `  term      ${summary.term}, ${summary.vote === null ? 'no vote' : `vote for node ${summary.vote}`}`,
    `  end       ${describeEnd(summary)}`,
  ].join('\n');
}

function describeEnd({ torn, fault, held_by }: LogSummary): string {
  if (fault !== null) return 'it cannot be read any further';
  if (torn !== null) {
    return `torn: ${torn.bytes} bytes of an unfinished batch (${torn.why}), which a start drops`;
  }
  return held_by === null ? 'nothing follows' : 'in motion';
}

function summarizeBatch({ header, isMark }: ReplayedBatch, kept: number) {
  const { position, bytes, sequence, first, count, previous, hard, mark, nextSegment } = header;
  return {
    kind: 'batch',
    ...position,
    bytes,
    sequence,
    first,
    entries: count,
    /** How many of them, from the first on, no later batch has replaced. */
    kept,
    /** Last entry of those it replaces, which begin with its first; null if it replaces none. */
    replaces: count > 0 && first <= previous.index ? previous.index : null,
    ...hard,
    /** Everything before this place was durable when it was written. */
    durable: mark,
    mark: isMark,
    /** The segment that the log goes on in after it, or null. */
    next: nextSegment === 0 ? null : nextSegment,
  };
}

type BatchSummary = ReturnType<typeof summarizeBatch>;

function formatBatch(summary: BatchSummary): string {
  const { segment, offset, bytes, sequence, term, vote, durable } = summary;
  return [
    `${segment}@${offset}`.padEnd(14),
    `batch ${sequence}`.padEnd(12),
    `${bytes} bytes`,
    `term ${term} vote ${vote ?? 'none'}`,
    `mark ${durable.segment}@${durable.offset}`,
    describeContent(summary),
  ].join('  ');
}

function describeContent(summary: BatchSummary): string {
  const { sequence, first, entries, kept, replaces, mark, next } = summary;
  if (sequence === 1) return 'the log begins';
  if (next !== null) return `goes on in segment ${next}`;
  if (entries === 0) return mark ? 'a mark' : 'term and vote';
  const last = first + entries - 1;
  return [
    `${last === first ? 'entry' : 'entries'} ${formatRange(first, last)}`,
    ...(replaces === null ? [] : [`replaces ${formatRange(first, replaces)}`]),
    ...(kept === entries ? [] : [`of which ${formatRange(first + kept, last)} was replaced later`]),
  ].join(', ');
}

function formatRange(first: number, last: number): string {
  return first === last ? `${first}` : `${first} to ${last}`;
}

function formatEntryJson(entry: Entry): string {
  const { index, term, kind, record } = entry;
  const parsed = kind === 'command' ? unpackMap(payloadOf(entry)) : null;
  const bytes = record.length;
  const summary = { kind: 'entry', index, term, type: kind, bytes };
  return toJson(
    typeof parsed === 'string' ? { ...summary, fault: parsed } : { ...summary, request: parsed },
  );
}

function formatEntry(entry: Entry): string {
  const { index, term, kind, record } = entry;
  const bytes = record.length - RECORD_HEADER_BYTES;
  return `${`${index}/${term}`.padEnd(12)}  ${kind.padEnd(7)}  ${`${bytes} bytes`.padStart(11)}  ${formatCommand(entry)}`;
}

/** More than this of one command is cut off. */
const COMMAND_LENGTH_MAX = 100;

/** What an entry asks for, on one short line of printable characters: `put a 1`. */
export function formatCommand(entry: Entry): string {
  if (entry.kind === 'noop') return 'opens its term';
  if (entry.kind === 'config') return printable(`configuration ${payloadOf(entry)}`);
  if (entry.kind === 'clock') return `${decodeClock(payloadOf(entry))} ms have passed`;
  const request = unpackMap(payloadOf(entry));
  if (typeof request === 'string') return `no request: ${request}`;
  const text = printable(formatRequest(request));
  return text.length > COMMAND_LENGTH_MAX ? `${text.slice(0, COMMAND_LENGTH_MAX)}…` : text;
}

/** Of its way through the cluster, not of what is asked. */
const DELIVERY_FIELDS: ReadonlySet<string> = new Set(['id', 'timeout', 'history', 'acked']);

function formatRequest({ op, key, value, expect, session, seq, ...rest }: Record<string, unknown>) {
  const others = Object.entries(rest).filter(([name]) => !DELIVERY_FIELDS.has(name));
  const words = [typeof op === 'string' ? op : toText(op)];
  if (key !== undefined) words.push(typeof key === 'string' ? formatKey(key) : toText(key));
  if (expect !== undefined) words.push(toText(expect));
  if (value !== undefined) words.push(toText(value));
  if (others.length > 0) words.push(toText(Object.fromEntries(others)));
  const seqText = seq === undefined ? '' : `, seq ${toText(seq)}`;
  if (session !== undefined) words.push(`(session ${toText(session)}${seqText})`);
  return words.join(' ');
}
