/** A node's report to its peers on its disk, its health and its machine (docs/internals/peer-protocol.md). */
import type { Index } from '../../raft/types.ts';
import * as is from '../codec.ts';

/** The state of a node's disk. The sizes are those of `Budget`. */
export type SpaceReport = {
  readonly volume: string;
  /** The applied index at the time of the measurement. Later entries are not accounted for. */
  readonly applied: Index;
  readonly free: number;
  readonly required: number;
  readonly writable: number;
  readonly largestWrite: number;
  readonly dataLimit: number;
  /** The size of the node's files, or null if it is not known. */
  readonly files: number | null;
  readonly isFull: boolean;
  readonly canCopy: boolean;
  /** If the node has no room to catch up, the size of the largest snapshot that fits, or else 0. */
  readonly installable: number;
};

/** The code and the state of an embedded machine. */
export type MachineReport = {
  /** One of the levels of `TRUST` (lib/machine/reports.ts). */
  readonly trust: number;
  /** No barrier up to this index is still to be digested. */
  readonly digested: Index;
  /** The checksums of the state at the latest barriers. */
  readonly barriers: readonly { readonly index: Index; readonly sum: number }[];
  /** The highest version that the node is known to apply, or 0 if it was not asked for a trial. */
  readonly canApply: number;
  readonly upgradeError: string | null;
};

const TEXT_LENGTH_MAX = 4096;
/** A longer text is truncated, because the receiver would drop the whole report. */
const TEXT: is.Codec<string> = {
  ...is.string(TEXT_LENGTH_MAX),
  encode: (fields, text) => void fields.push(String(text).slice(0, TEXT_LENGTH_MAX).toWellFormed()),
};

/** A new signal needs only a field here. Its name is on the wire, and its codec must not change. */
const FIELDS = {
  space: is.struct<SpaceReport>({
    volume: TEXT,
    applied: is.index,
    free: is.safeUint,
    required: is.safeUint,
    writable: is.safeUint,
    largestWrite: is.safeUint,
    dataLimit: is.safeUint,
    files: is.orNull(is.safeUint),
    isFull: is.boolean,
    canCopy: is.boolean,
    installable: is.safeUint,
  }),
  /** Why the sender cannot use the free space of its file system, and what to do. */
  spaceFailure: TEXT,
  /** Whether the sender could stand in for a voter that fails. */
  isSpare: is.boolean,
  machine: is.struct<MachineReport>({
    trust: is.safeUint,
    digested: is.number,
    barriers: is.list(is.struct({ index: is.index, sum: is.safeUint })),
    canApply: is.safeUint,
    upgradeError: is.orNull(TEXT),
  }),
  /** Asks for the receiver's `machine`. With `trial`, the receiver also tries its `upgrade`. */
  machineRequest: is.oneOf('report', 'trial'),
  /** Whether the sender has begun a graceful shutdown. */
  isStopping: is.boolean,
  /** Asks for the receiver's `clock`. It holds the sender's monotonic time, which the reply repeats. */
  clockRequest: is.number,
  clock: is.struct({ requestedAt: is.number, wallMs: is.safeUint }),
};

export type ReportField = keyof typeof FIELDS;
export type ReportValues = { readonly [Name in ReportField]: is.ValueOf<(typeof FIELDS)[Name]> };
/** A report says nothing about the fields that it omits. */
export type Report = Partial<ReportValues>;

const CODECS = new Map<string, is.Codec<unknown>>(Object.entries(FIELDS));

/**
 * Encodes each field that is present as its name and an array. A receiver skips the names that it
 * does not know, so a new field needs no cluster version.
 */
export const REPORT: is.Codec<Report> = {
  encode(fields, report) {
    for (const [name, codec] of CODECS) {
      const value = report[name as ReportField];
      if (value !== undefined) fields.push(name, is.encodeFields(codec, value));
    }
  },
  decode(fields) {
    const report: Record<string, unknown> = {};
    while (fields.remaining > 0) {
      const [name, items] = [fields.next(), fields.next()];
      if (typeof name !== 'string' || !Array.isArray(items))
        throw new is.FieldError('a field is not a name followed by an array');
      const codec = CODECS.get(name);
      if (!codec) continue;
      const reader = new is.FieldReader(items);
      reader.name = name;
      report[name] = is.decodeFields(codec, reader);
    }
    return report;
  },
};
