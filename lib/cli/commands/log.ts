import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { type Entry, payloadOf, RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import { decodeClock, decodeWallClock } from '../../raft/log-clock.ts';
import { decodeNoop } from '../../raft/restore.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import type { LogScan, ReplayedBatch } from '../../storage/wal/scan.ts';
import { segmentId } from '../../storage/wal/segment.ts';
import { readEntries } from '../../storage/wal/segment-files.ts';
import { describeMembership } from '../../tools/doctor/check-snapshots.ts';
import { countLiveEntries, type ReadableLog, readLog } from '../../tools/doctor/read-log.ts';
import { countReads } from '../../tools/progress.ts';
import { printable } from '../../util/characters.ts';
import { StorageError } from '../../util/errors.ts';
import { plural } from '../../util/plural.ts';
import { formatKey } from '../format/reply.ts';
import { listDirectory, resolveNodeDirectories } from '../node-paths.ts';
import { withProgress } from '../progress.ts';
import type { LOG } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, type Paint, paintFor, warn } from '../terminal.ts';

type Args = ParsedArgs<typeof LOG>;

type LogOptions = ReturnType<typeof parseOptions>;

/**
 * `raftmq log`: prints a write-ahead log without modifying it.
 *
 * @returns 1 if a log is missing or damaged. Everything before the damage is still printed.
 */
export async function run(args: Args): Promise<number> {
  const options = parseOptions(args);
  let exitCode = 0;
  for (const path of options.paths) {
    const problem = await printLog(path, options).catch((reason: unknown) => {
      if (reason instanceof StorageError) return reason.message;
      throw reason;
    });
    if (problem === null) continue;
    warn(`raftmq: ${problem}`);
    exitCode = 1;
  }
  return exitCode;
}

/** Prints one log. Returns the reason why it could not be read to the end, or null. */
async function printLog(path: string, options: LogOptions): Promise<string | null> {
  const { json, listing } = options;
  await using log = await withProgress((progress) => {
    progress.start(`reading ${path}`);
    return readLog(path, countReads(readOnlyDisk(path), progress));
  });
  if (log === null) return `no log found in ${path}`;
  const { scan } = log;
  const out = new BufferedOutput();
  try {
    const summary = summarizeLog(path, log);
    await out.line(
      json ? JSON.stringify(summary) : formatSummary(summary, paintFor(process.stdout)),
    );
    let remaining = options.limit;
    if (scan !== null && listing === 'batches') {
      await log.batches(async (batch) => {
        const summary = summarizeBatch(batch, countLiveEntries(batch, scan));
        await out.line(json ? JSON.stringify(summary) : formatBatch(summary));
        remaining -= 1;
        return remaining > 0;
      });
    }
    if (scan !== null && listing === 'entries') {
      for await (const entries of readEntries(scan, ...selectRange(scan, options))) {
        for (const entry of entries)
          await out.line(json ? formatEntryJson(entry) : formatEntry(entry));
      }
    }
    return log.error?.message ?? null;
  } finally {
    await out.flush();
  }
}

/**
 * Returns the first and last index to print. Terms never decrease, so the entries of one term are
 * contiguous.
 */
function selectRange({ entryIndex }: LogScan, { from, to, term, limit }: LogOptions) {
  const { base, last, terms } = entryIndex;
  const termIndex = terms.findIndex((start) => term === 0 || start.term === term);
  const start = terms[termIndex];
  if (start === undefined) return [1, 0] as const;
  const nextTermFirstIndex = term === 0 ? undefined : terms[termIndex + 1]?.first;
  const first = Math.max(from, base.index + 1, start.first);
  return [
    first,
    Math.min(to, (nextTermFirstIndex ?? last.index + 1) - 1, first + limit - 1),
  ] as const;
}

function parseOptions({ options, positionals: [path = ''] }: Args) {
  const wantsEntries =
    (options.entries ?? options.from ?? options.to ?? options.term) !== undefined;
  const listing = wantsEntries ? 'entries' : options.batches ? 'batches' : 'none';
  // Term 0 selects all terms.
  const { from = 1, to = Infinity, term = 0, limit = Infinity, json = false } = options;
  const isLog = listDirectory(path).some((name) => segmentId(name) !== null);
  const paths = isLog
    ? [path]
    : resolveNodeDirectories(path).map((root) => nodePaths(root).walPath);
  return { paths, listing, from, to, term, limit, json };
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
    /**
     * The PID of the node that is writing to the log, '' if unknown, or null if it is not running.
     */
    held_by: holder,
    segments: segments.length,
    /** The total size of all segments. `end` is the write offset in the last segment. */
    bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
    end: scan?.end ?? 0,
    batches: scan?.sequence ?? 0,
    /** The number of batches without new data: seals, the first batch and segment terminators. */
    empty: scan?.emptyBatches ?? 0,
    first: base.index + 1,
    last: last.index,
    /** The term of the last entry, which determines which node's log is the most up to date. */
    last_term: last.term,
    terms: terms.length,
    term: scan?.hard.term ?? 0,
    vote: scan?.hard.vote ?? null,
    /** True if the last batch is a seal, which proves that all earlier batches were synced. */
    marked: scan?.hasSeal ?? false,
    snapshots: log.snapshotFiles.map(({ metadata: { snapshot, isReceived: received } }) => {
      const { index, term, rev, bytes } = snapshot;
      return { index, term, rev, bytes, received, members: describeMembership(snapshot) };
    }),
    torn,
    fault: fault?.message ?? null,
  };
}

type LogSummary = ReturnType<typeof summarizeLog>;

function formatSnapshot(summary: LogSummary['snapshots'][number]): string {
  const { index, term, rev, bytes, received, members } = summary;
  const origin = received ? 'received' : 'taken locally';
  return `  snapshot  entry ${index} of term ${term}, rev ${rev}, ${bytes} bytes, ${origin}; ${members}`;
}

const EMPTY_LOG = { base: { index: 0 }, last: { index: 0, term: 0 }, terms: [] };

function formatSummary(summary: LogSummary, paint: Paint): string {
  const { node, cluster, incarnation, segments, bytes, batches, empty, first, last } = summary;
  const owner =
    node === null
      ? `${summary.path}: log of an unknown node (no readable identity.json next to it)`
      : `${summary.path}: log of node ${node} of cluster ${JSON.stringify(cluster)}, incarnation ${incarnation}`;
  const range = last < first ? 'none' : `${formatRange(first, last)}, terms: ${summary.terms}`;
  const mark = summary.marked
    ? 'the last batch is a mark'
    : 'the last batch is not covered by a mark';
  return [
    paint('bold', owner),
    ...(summary.held_by === null
      ? []
      : [
          `  running   locked by pid ${summary.held_by || 'unknown'}; the tail may still change and is not checked`,
        ]),
    ...summary.snapshots.map(formatSnapshot),
    `  segments  ${segments}, ${bytes} bytes in total; the last segment is written up to offset ${summary.end}`,
    `  batches   ${batches}, of which ${empty} ${empty === 1 ? 'is' : 'are'} empty; ${mark}`,
    `  entries   ${range}`,
    ...(last === 0 ? [] : [`  last      entry ${last} of term ${summary.last_term}`]),
    `  term      ${summary.term}, ${summary.vote === null ? 'no vote' : `voted for node ${summary.vote}`}`,
    `  end       ${describeEnd(summary)}`,
  ].join('\n');
}

function describeEnd({ torn, fault, held_by }: LogSummary): string {
  if (fault !== null) return 'damaged: the rest of the log cannot be read';
  if (torn !== null) {
    return `torn: ${plural(torn.bytes, 'byte')} of an incomplete batch (${torn.why}), which the next start discards`;
  }
  return held_by === null ? 'clean' : 'still being written';
}

function summarizeBatch({ header, isSeal }: ReplayedBatch, kept: number) {
  const { position, bytes, sequence, first, count, previous, hard, durable, nextSegment } = header;
  return {
    kind: 'batch',
    ...position,
    bytes,
    sequence,
    first,
    entries: count,
    /** The number of leading entries that no later batch has overwritten. */
    kept,
    /**
     * The last index that this batch overwrites, starting at `first`, or null if it only appends.
     */
    replaces: count > 0 && first <= previous.index ? previous.index : null,
    ...hard,
    /** The position up to which the log was durable when this batch was written. */
    durable,
    mark: isSeal,
    /** The next segment if this batch is the last of its segment, or else null. */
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
  if (sequence === 1) return 'start of the log';
  if (next !== null) return `continues in segment ${next}`;
  if (entries === 0) return mark ? 'durability mark' : 'term and vote';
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
  return `${`${index}/${term}`.padEnd(12)}  ${kind.padEnd(7)}  ${plural(bytes, 'byte').padStart(11)}  ${formatCommand(entry)}`;
}

/** Longer commands are truncated. */
const COMMAND_LENGTH_MAX = 100;

/** Formats an entry's command as one short line of printable characters, such as `put a 1`. */
export function formatCommand(entry: Entry): string {
  if (entry.kind === 'noop') {
    const rev = decodeNoop(payloadOf(entry));
    return rev === null ? 'start of term' : `start of term after a restore, skip to rev ${rev}`;
  }
  if (entry.kind === 'config') return printable(`configuration ${payloadOf(entry)}`);
  if (entry.kind === 'clock') {
    const ends = new Set(Object.values(decodeWallClock(payloadOf(entry)) ?? {}));
    const times = [...ends].map((wallMs) => new Date(wallMs).toISOString());
    const wall = times.length === 0 ? '' : `, wall clock ${times.join(' to ')}`;
    return `log time +${decodeClock(payloadOf(entry))} ms${wall}`;
  }
  const request = unpackMap(payloadOf(entry));
  if (typeof request === 'string') return `invalid request: ${request}`;
  const text = printable(formatRequest(request));
  return text.length > COMMAND_LENGTH_MAX ? `${text.slice(0, COMMAND_LENGTH_MAX)}…` : text;
}

/**
 * Request fields that control delivery. They are omitted because they are not part of the command.
 */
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
