import {
  applyDirectoryChange,
  type DirectoryChange,
  type MemoryDisk,
} from '../../../lib/sim/env/disk-memory.ts';
import type { MemoryFile } from '../../../lib/sim/env/memory-file.ts';
import { SECTOR_BYTES } from '../../../lib/storage/wal/segment.ts';

/** One possible state of a disk after a power failure. */
export type CrashState = {
  /** A fingerprint of the files. States with equal keys are treated as identical. */
  readonly key: string;
  readonly files: readonly (readonly [string, Buffer])[];
  /** Describes which directory changes and sectors reached the disk. */
  readonly describe: () => string;
};

/**
 * The maximum number of combinations of a file's dirty sectors that are tried exhaustively. Above
 * this, a systematic subset is tried.
 */
const CHOICES_MAX = 128;
/** All combinations of file contents are tried if there are at most this many. */
const COMBINATIONS_MAX = 512;
/**
 * All subsets of the unsynced directory changes are tried if there are at most this many changes.
 * Otherwise, only prefixes and subsets that omit one change are tried.
 */
const CHANGES_MAX = 4;
/**
 * The offsets at which a sector is torn: two inside a batch header, one at its end, one at the
 * start of the footer and one inside the footer.
 */
const TEAR_OFFSETS = [8, 48, 96, 496, 504];
/** The number of dirty sectors at each end of a file that may be torn. */
const TORN_SECTORS_MAX = 3;

/**
 * Enumerates the states that the disk could have if the power failed now. Each unsynced directory
 * change may or may not have happened. Each dirty sector holds either its synced content or any
 * version written since. One sector per file may be torn.
 */
export function* enumerateCrashStates(disk: MemoryDisk): Generator<CrashState> {
  const { durable, changes } = disk.directoryState;
  const contents = new Map<MemoryFile, readonly Content[]>();
  for (const kept of enumerateSubsets(changes)) {
    const names = new Map(durable);
    for (const change of kept) applyDirectoryChange(names, change);
    const files = [...names].sort(([a], [b]) => (a < b ? -1 : 1));
    const lists = files.map(([, file]) => {
      const list = contents.get(file) ?? enumerateContents(file);
      contents.set(file, list);
      return list;
    });
    for (const chosen of combinations(lists)) {
      yield {
        key: files.map(([name], i) => `${name}=${chosen[i]?.key}`).join(),
        files: files.map(([name], i) => [name, chosen[i]?.bytes as Buffer]),
        describe: () =>
          [
            ...changes.map((change) => describeChange(change, kept.includes(change))),
            ...files.map(([name], i) => `${name}: ${chosen[i]?.describe()}`),
          ].join('; '),
      };
    }
  }
}

/**
 * Returns a key that covers both what a process sees on the disk and what a power failure could
 * leave.
 */
export function stateKey(disk: MemoryDisk): string {
  const { names, durable, changes } = disk.directoryState;
  const keys = [names, durable].map((files) =>
    [...files].map(([name, file]) => `${name}=${fileKey(file)}`).sort(),
  );
  return [...keys, changes.map((change) => describeChange(change, true))].join(' | ');
}

function fileKey(file: MemoryFile): string {
  const unsynced = [...file.unsynced].map(([sector, versions]) =>
    versions.map(({ content }) => `${sector}:${fingerprint(content)}`),
  );
  return `${fingerprint(file.cached)} ${fingerprint(file.durable)} ${unsynced}`;
}

function describeChange({ removed, added }: DirectoryChange, happened: boolean): string {
  return `${removed ?? 'nothing'} -> ${added ?? 'nothing'} ${happened ? 'kept' : 'lost'}`;
}

function* enumerateSubsets(
  changes: readonly DirectoryChange[],
): Generator<readonly DirectoryChange[]> {
  const { length } = changes;
  if (length <= CHANGES_MAX) {
    for (let subset = 0; subset < 2 ** length; subset += 1) {
      yield changes.filter((_, i) => subset & (1 << i));
    }
    return;
  }
  for (let i = 0; i <= length; i += 1) yield changes.slice(0, i);
  for (let i = 0; i < length; i += 1) yield changes.toSpliced(i, 1);
}

/** One possible content of a file after a power failure. */
type Content = { readonly key: string; readonly bytes: Buffer; readonly describe: () => string };

/** A sector with unsynced writes, and the versions that it may hold. */
type DirtySector = { readonly sector: number; readonly options: readonly Buffer[] };

/**
 * Returns the possible contents of a file. The first contains none of the unsynced writes, and the
 * second contains all of them.
 */
function enumerateContents(file: MemoryFile): readonly Content[] {
  const dirty: DirtySector[] = [];
  for (const [sector, versions] of [...file.unsynced].sort(([a], [b]) => a - b)) {
    const start = sector * SECTOR_BYTES;
    const old = file.durable.subarray(start, start + SECTOR_BYTES);
    const options = versions.map(({ content }) => content).filter((bytes) => !bytes.equals(old));
    if (options.length > 0) dirty.push({ sector, options });
  }
  const contentsByKey = new Map<string, Content>();
  for (const choice of [...enumerateChoices(dirty), ...enumerateTornChoices(file, dirty)]) {
    const bytes = applyChoice(file, dirty, choice);
    const key = fingerprint(bytes);
    if (!contentsByKey.has(key))
      contentsByKey.set(key, { key, bytes, describe: () => describeChoice(dirty, choice) });
  }
  return [...contentsByKey.values()];
}

/** The content of each dirty sector, or null for its content at the last sync. */
type Choice = readonly (Buffer | null)[];

function enumerateChoices(dirty: readonly DirtySector[]): readonly Choice[] {
  const newest: Choice = dirty.map(({ options }) => options.at(-1) as Buffer);
  const chooseNew = (isNew: (i: number) => boolean): Choice =>
    newest.map((bytes, i) => (isNew(i) ? bytes : null));
  const allOldAndAllNew = [chooseNew(() => false), chooseNew(() => true)];
  const count = dirty.reduce((product, { options }) => product * (options.length + 1), 1);
  if (count <= CHOICES_MAX) {
    let partials: Choice[] = [[]];
    for (const { options } of dirty) {
      partials = partials.flatMap((prefix) =>
        [null, ...options].map((bytes) => [...prefix, bytes]),
      );
    }
    return [...allOldAndAllNew, ...partials];
  }
  const positions = newest.map((_, position) => position);
  return [
    ...allOldAndAllNew,
    ...positions.map((position) => chooseNew((i) => i !== position)),
    ...positions.map((position) => chooseNew((i) => i === position)),
    ...positions.map((position) => chooseNew((i) => i < position)),
    ...positions.map((position) => chooseNew((i) => i > position)),
    chooseNew((i) => i % 2 === 0),
    chooseNew((i) => i % 2 === 1),
  ];
}

/**
 * Returns choices in which one sector is torn, and the others are all old or all new. A file that
 * was never synced is skipped, because the case in which it is empty already covers it.
 */
function enumerateTornChoices(file: MemoryFile, dirty: readonly DirtySector[]): readonly Choice[] {
  if (file.durable.length === 0) return [];
  const choices: Choice[] = [];
  dirty.forEach(({ sector, options }, position) => {
    if (position >= TORN_SECTORS_MAX && position < dirty.length - TORN_SECTORS_MAX) return;
    const newer = options.at(-1) as Buffer;
    const start = sector * SECTOR_BYTES;
    const older = Buffer.alloc(newer.length);
    older.set(file.durable.subarray(start, start + newer.length));
    for (const cut of TEAR_OFFSETS) {
      for (const [front, back] of [
        [newer, older],
        [older, newer],
      ] as const) {
        const torn = Buffer.concat([front.subarray(0, cut), back.subarray(cut)]);
        choices.push(dirty.map((_, i) => (i === position ? torn : null)));
        choices.push(
          dirty.map((other, i) => (i === position ? torn : (other.options.at(-1) ?? null))),
        );
      }
    }
  });
  return choices;
}

function applyChoice(file: MemoryFile, dirty: readonly DirtySector[], choice: Choice): Buffer {
  let length = file.durable.length;
  choice.forEach((bytes, i) => {
    if (bytes === null) return;
    length = Math.max(length, (dirty[i] as DirtySector).sector * SECTOR_BYTES + bytes.length);
  });
  const content = Buffer.alloc(length);
  content.set(file.durable);
  choice.forEach((bytes, i) => {
    if (bytes !== null) content.set(bytes, (dirty[i] as DirtySector).sector * SECTOR_BYTES);
  });
  return content;
}

function describeChoice(dirty: readonly DirtySector[], choice: Choice): string {
  const sectors = dirty.map(({ sector, options }, i) => {
    const version = options.indexOf(choice[i] as Buffer);
    if (choice[i] === null) return `${sector} old`;
    return version < 0 ? `${sector} torn` : `${sector} new`;
  });
  return sectors.length > 0 ? `sectors ${sectors.join(', ')}` : 'as synced';
}

/**
 * Yields the Cartesian product of the lists. If that is too large, it varies one list at a time,
 * with the others all old or all new.
 */
function* combinations<T>(lists: readonly (readonly T[])[]): Generator<readonly T[]> {
  const count = lists.reduce((product, { length }) => product * length, 1);
  if (count <= COMBINATIONS_MAX) {
    let partials: T[][] = [[]];
    for (const list of lists)
      partials = partials.flatMap((prefix) => list.map((next) => [...prefix, next]));
    yield* partials;
    return;
  }
  for (const [position, list] of lists.entries()) {
    for (const next of list) {
      for (const others of [0, 1]) {
        yield lists.map((other, i) => (i === position ? next : ((other[others] ?? other[0]) as T)));
      }
    }
  }
}

/** Returns a 64-bit hash. It must be fast, because it is computed for every state. */
function fingerprint(bytes: Uint8Array): string {
  const isAligned = bytes.byteOffset % 4 === 0 && bytes.length % 4 === 0;
  const { buffer, byteOffset, length } = isAligned ? bytes : Buffer.concat([bytes, PADDING]);
  const words = new Uint32Array(buffer, byteOffset, length >> 2);
  let a = bytes.length;
  let b = ~bytes.length;
  for (let i = 0; i < words.length; i += 1) {
    const word = words[i] as number;
    a = Math.imul(a ^ word, 0x85ebca6b);
    a ^= a >>> 15;
    b = Math.imul(b + word, 0xc2b2ae35);
    b ^= b >>> 13;
  }
  return `${bytes.length}.${(a >>> 0).toString(36)}.${(b >>> 0).toString(36)}`;
}

const PADDING = Buffer.alloc(3);
