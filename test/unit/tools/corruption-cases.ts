import {
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { HEADER_BYTES } from '../../../lib/storage/wal/batch.ts';
import { SECTOR_BYTES } from '../../../lib/storage/wal/segment.ts';
import type { FindingLevel } from '../../../lib/tools/doctor/finding.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import type { StorageCode } from '../../../lib/util/errors.ts';
import {
  BYTES_FIELD,
  FIRST,
  fixBatchChecksum,
  flipBit,
  SECOND,
  SEQUENCE_FIELD,
  setHeaderField,
  THIRD,
} from '../storage/wal-corruption.ts';
import { changeLog, LAST } from './node-directory.ts';

/** One way to corrupt a data directory, and the expected results. */
export type CorruptionCase = {
  /** The template directory to start from. Defaults to a clean shutdown. */
  readonly template?: 'killed' | 'compacted';
  readonly damage: (root: string) => void;
  /** The expected findings, other than those with level `ok`. */
  readonly findings: readonly ExpectedFinding[];
  /** The last entry that the node has after starting. Defaults to `LAST`. */
  readonly last?: number;
};
type ExpectedFinding = readonly [FindingLevel, part: string, says: string, StorageCode?];
type Corrupt = CorruptionCase['damage'];

export const SECOND_BATCH = 2 * SECTOR_BYTES;

export function changeFile(path: string, change: (bytes: Buffer) => void): void {
  const bytes = readFileSync(path);
  change(bytes);
  writeFileSync(path, bytes);
}

/** Returns the offset of the last batch in a segment. */
export function lastBatch(bytes: Buffer): number {
  let at = 0;
  for (let from = 0; from < bytes.length; from += SECTOR_BYTES) {
    if (bytes.toString('latin1', from, from + 4) === 'RMQB') at = from;
  }
  return at;
}

/** Zeroes the last sector of the last batch, as a power failure might. */
export function tearLast(root: string): void {
  changeFile(join(root, 'wal', THIRD), (bytes) => {
    const end = lastBatch(bytes) + 2 * SECTOR_BYTES;
    bytes.fill(0, end - SECTOR_BYTES, end);
  });
}

const inLog =
  (name: string, change: (bytes: Buffer) => void): Corrupt =>
  (root) =>
    changeFile(join(root, 'wal', name), change);

const inJson =
  (name: string, fields: object): Corrupt =>
  (root) => {
    const found = JSON.parse(readFileSync(join(root, name), 'utf8')) as object;
    writeFileSync(join(root, name), JSON.stringify({ ...found, ...fields }));
  };

const put =
  (name: string, text = 'foreign content'): Corrupt =>
  (root) =>
    writeFileSync(join(root, name), text);

const remove =
  (...names: string[]): Corrupt =>
  (root) => {
    for (const name of names) rmSync(join(root, name), { recursive: true });
  };

function snapshotIn(root: string): string {
  return join('snapshots', readdirSync(join(root, 'snapshots'))[0] ?? '');
}

/** Flips a bit in byte `at` of the snapshot. A negative offset counts from the end. */
const inSnapshot =
  (at: number): Corrupt =>
  (root) =>
    changeFile(join(root, snapshotIn(root)), (bytes) => {
      const offset = (bytes.length + at) % bytes.length;
      bytes[offset] = (bytes[offset] ?? 0) ^ 4;
    });

/** A case in which the node starts without losing data. */
const note = (part: string, says: string, damage: Corrupt): CorruptionCase => {
  return { damage, findings: [['note', part, says]] };
};
const rebuilt = (says: string, damage: Corrupt): CorruptionCase => note('database', says, damage);

/** A case in which the node fails to start with the given error. */
const fatal = (part: string, code: StorageCode, says: string, damage: Corrupt): CorruptionCase => {
  return { damage, findings: [['refuses', part, says, code]] };
};
const corrupt = (says: string, damage: Corrupt) => fatal('log', 'CORRUPT', says, damage);
const lost = (says: string, damage: Corrupt) => fatal('identity', 'CORRUPT', says, damage);

const NEVER_USED: readonly ExpectedFinding[] = [
  ['note', 'identity', 'has never been used'],
  ['note', 'database', 'there is no database'],
];

/** For each case, a starting node, `raftmq doctor` and `raftmq log` must agree. */
export const CORRUPTION_CASES: Readonly<Record<string, CorruptionCase>> = {
  nothing: { damage: () => {}, findings: [] },
  'kill -9': { template: 'killed', damage: () => {}, findings: [] },

  // The log.
  'a last batch without its footer': {
    template: 'killed',
    damage: (root) => {
      tearLast(root);
      remove('db')(root);
    },
    findings: [
      ['note', 'log', '1024 bytes of an unfinished batch (it has no footer)'],
      ['note', 'database', 'there is no database'],
    ],
    last: LAST - 1,
  },
  'a preallocated segment': note('log', 'unused preallocated segment', put('wal/000000000004.wal')),
  'a temporary segment file': note('files', 'unfinished segment', put('wal/000000000009.wal.tmp')),
  'a foreign file in the WAL directory': note('files', 'not a raftmq file', put('wal/notes.txt')),
  'a foreign file': note('files', 'not a raftmq file', put('README')),
  'a corrupt batch in the middle of the log': corrupt(
    `${FIRST} at offset 1024: no intact batch, although`,
    (root) => changeLog(root, (files) => flipBit(files, FIRST, (SECOND_BATCH + 300) * 8)),
  ),
  'a complete but corrupt last batch': {
    ...corrupt(
      'complete but damaged',
      inLog(THIRD, (bytes) => bytes.fill(7, lastBatch(bytes) + 200, lastBatch(bytes) + 201)),
    ),
    template: 'killed',
  },
  'a corrupt first batch': corrupt(
    'the first batch of the log is damaged',
    inLog(FIRST, (bytes) => bytes.fill(7, SECTOR_BYTES, SECOND_BATCH)),
  ),
  'a batch that is larger than its segment': corrupt(
    'at offset 1024: a batch has an invalid size',
    inLog(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, BYTES_FIELD, 2 ** 47)),
  ),
  'a batch with the wrong sequence number': corrupt(
    'batch 9 does not follow batch 1',
    inLog(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, SEQUENCE_FIELD, 9)),
  ),
  'a record that is larger than its batch': corrupt(
    'at offset 1120: a record in the batch has an invalid size, index or term',
    inLog(FIRST, (bytes) => {
      bytes.writeUInt32LE(0xffff_ffff, SECOND_BATCH + HEADER_BYTES);
      fixBatchChecksum(bytes, SECOND_BATCH, 2 * SECTOR_BYTES);
    }),
  ),
  'a missing first segment': corrupt('the log starts after entry', remove(`wal/${FIRST}`)),
  'a missing middle segment': corrupt(`${SECOND} at offset 0`, remove(`wal/${SECOND}`)),
  'a missing last segment': corrupt('the file is missing', remove(`wal/${THIRD}`)),
  'a truncated segment': corrupt('has 7000 bytes, but was created with 8192', (root) =>
    truncateSync(join(root, 'wal', FIRST), 7000),
  ),
  'a corrupt segment header': corrupt(
    'the segment header is damaged',
    inLog(SECOND, (bytes) => bytes.fill(0, 0, 8)),
  ),
  'a segment with the wrong file name': corrupt(
    'the header has segment ID 3, but the file name has 2',
    (root) => copyFileSync(join(root, 'wal', THIRD), join(root, 'wal', SECOND)),
  ),
  'a segment in a newer format': fatal(
    'log',
    'TOO_NEW',
    'has format 2, but this version of raftmq supports at most 1',
    inLog(FIRST, (bytes) => {
      bytes.writeUInt32LE(2, 8);
      bytes.writeUInt32LE(checksum(bytes.subarray(8, SECTOR_BYTES)), 4);
    }),
  ),
  'a log from another incarnation': fatal(
    'log',
    'FOREIGN',
    'belongs to the log of another node',
    inJson('identity.json', { incarnation: 5 }),
  ),

  // The identity file.
  'a directory without an identity or a log': {
    damage: remove('identity.json', 'wal', 'db'),
    findings: NEVER_USED,
    last: 0,
  },
  'an identity with hasLog false': {
    damage: (root) => {
      inJson('identity.json', { hasLog: false })(root);
      remove('db')(root);
    },
    findings: NEVER_USED,
    last: 0,
  },
  'a lost log': lost(
    'the log is missing, although identity.json shows that it was created',
    remove('wal'),
  ),
  'a lost identity': lost('there is a log, but no identity.json', remove('identity.json')),
  'an identity that an editor saved in UTF-16': {
    damage: (root) => {
      const text = readFileSync(join(root, 'identity.json'), 'utf8');
      writeFileSync(join(root, 'identity.json'), `\ufeff${text}`, 'utf16le');
    },
    findings: [],
  },
  'an empty identity': lost(
    'cannot be read: it is not valid JSON: column 1',
    put('identity.json', ''),
  ),
  'an identity that is a JSON array': lost(
    'identity.json cannot be read',
    put('identity.json', '[1]'),
  ),
  'an identity with missing fields': lost(
    'it has missing or invalid fields',
    put('identity.json', '{"format":1,"cluster":"test"}'),
  ),
  'an identity with an invalid member': lost(
    'identity.json cannot be read',
    inJson('identity.json', { members: [1] }),
  ),
  'an identity in a newer format': fatal(
    'identity',
    'TOO_NEW',
    'has format 4',
    inJson('identity.json', { format: 4 }),
  ),
  'the identity of a removed node': fatal(
    'identity',
    'REMOVED',
    'was removed from its cluster (entry 7): start it with --join',
    inJson('identity.json', { removed: 7 }),
  ),

  // The database, which a starting node rebuilds from the newest snapshot and the log.
  'a missing database': rebuilt('there is no database', remove('db')),
  'a database without its file': rebuilt('data.mdb is missing', remove('db/data.mdb')),
  'a database file that contains text': rebuilt(
    'not start like',
    put('db/data.mdb', 'text\n'.repeat(9000)),
  ),
  'a database file that contains only zeros': rebuilt(
    'not start like',
    put('db/data.mdb', '\0'.repeat(90_000)),
  ),
  'a truncated database file': rebuilt('the file is truncated', (root) =>
    truncateSync(join(root, 'db/data.mdb'), 12_288),
  ),
  'a database without its shutdown marker': rebuilt(
    'stamp.json is missing',
    remove('db/stamp.json'),
  ),
  'a shutdown marker that is not JSON': rebuilt(
    'stamp.json is corrupt',
    put('db/stamp.json', '\0\u0001'),
  ),
  'a shutdown marker with invalid fields': rebuilt(
    'stamp.json is corrupt',
    put('db/stamp.json', '{"format":"1"}'),
  ),
  'a database that crashed the process that opened it': rebuilt(
    'died while opening it',
    inJson('db/stamp.json', { now: { format: 3, state: 'opening' } }),
  ),
  'a database that a power failure may have torn': {
    ...rebuilt(
      'not closed cleanly, and the host has rebooted',
      inJson('db/stamp.json', { boot: 'before' }),
    ),
    template: 'killed',
  },
  'a database left by an older version that was killed': {
    ...rebuilt('', inJson('db/stamp.json', { mount: undefined })),
    template: 'killed',
  },
  'a database in an older format': rebuilt('', inJson('db/stamp.json', { format: 0 })),
  'a database in a newer format': fatal(
    'database',
    'TOO_NEW',
    'has format 5',
    inJson('db/stamp.json', { format: 5 }),
  ),
  'a database without its log': {
    damage: remove('identity.json', 'wal'),
    findings: [
      ['note', 'identity', 'has never been used'],
      ['refuses', 'database', 'has applied entry 16, but the log ends at 0', 'CORRUPT'],
    ],
  },
  'a database that is ahead of its log after a lost sync': {
    template: 'killed',
    damage: tearLast,
    findings: [
      ['note', 'log', 'an unfinished batch'],
      ['refuses', 'database', 'has applied entry 16, but the log ends at 15', 'CORRUPT'],
    ],
  },

  // Snapshots.
  'a snapshot and a compacted log': {
    template: 'compacted',
    damage: () => {},
    findings: [],
  },
  'a missing database that a snapshot can rebuild': {
    template: 'compacted',
    damage: remove('db'),
    findings: [['note', 'database', 'there is no database']],
  },
  'a snapshot with corrupt content': {
    template: 'compacted',
    damage: inSnapshot(5000),
    findings: [['warning', 'snapshots', 'its content is damaged']],
  },
  'a corrupt snapshot and no database': {
    template: 'compacted',
    damage: (root) => {
      inSnapshot(5000)(root);
      remove('db')(root);
    },
    findings: [
      ['warning', 'snapshots', 'its content is damaged'],
      ['note', 'database', 'there is no database'],
      ['refuses', 'database', 'The entries in between are missing from this disk', 'CORRUPT'],
    ],
  },
  'a snapshot with corrupt metadata': {
    template: 'compacted',
    damage: inSnapshot(-40),
    findings: [
      ['warning', 'snapshots', ''],
      ['refuses', 'log', 'no snapshot covers the earlier entries', 'CORRUPT'],
    ],
  },
  'temporary and partially received snapshots': {
    template: 'compacted',
    damage: (root) => {
      put('snapshots/taking.tmp')(root);
      put(`${snapshotIn(root)}.part`)(root);
    },
    findings: [
      ['note', 'snapshots', ''],
      ['note', 'files', ''],
    ],
  },

  'an invalid recording': {
    damage: (root) => {
      mkdirSync(join(root, 'flight'));
      put('flight/0000000001.flight')(root);
      put('flight/notes')(root);
    },
    findings: [
      ['note', 'files', 'notes: ignored because it is not a raftmq file'],
      ['note', 'recordings', 'it is not a flight recording; it may be removed'],
    ],
  },
};
