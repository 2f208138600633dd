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

/** What a data directory may have been through, and what follows. */
export type CorruptionCase = {
  /** How the node ended before; in order, unless told. */
  readonly template?: 'killed' | 'compacted';
  readonly damage: (root: string) => void;
  /** What is said of it, besides that all else is well. */
  readonly findings: readonly ExpectedFinding[];
  /** The last entry that is there after a start; all of them, unless told. */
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

/** Where the last batch of a segment begins. */
export function lastBatch(bytes: Buffer): number {
  let at = 0;
  for (let from = 0; from < bytes.length; from += SECTOR_BYTES) {
    if (bytes.toString('latin1', from, from + 4) === 'RMQB') at = from;
  }
  return at;
}

/** The last batch without its last sector, as a power cut may leave it. */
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
  (name: string, text = 'of somebody'): Corrupt =>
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

/** One byte of the snapshot rots, counted from its end if `at` is negative. */
const inSnapshot =
  (at: number): Corrupt =>
  (root) =>
    changeFile(join(root, snapshotIn(root)), (bytes) => {
      const offset = (bytes.length + at) % bytes.length;
      bytes[offset] = (bytes[offset] ?? 0) ^ 4;
    });

/** The node starts, and holds what it held. */
const note = (part: string, says: string, damage: Corrupt): CorruptionCase => {
  return { damage, findings: [['note', part, says]] };
};
const rebuilt = (says: string, damage: Corrupt): CorruptionCase => note('database', says, damage);

/** The node does not start, and this is why. */
const refused = (
  part: string,
  code: StorageCode,
  says: string,
  damage: Corrupt,
): CorruptionCase => {
  return { damage, findings: [['refuses', part, says, code]] };
};
const corrupt = (says: string, damage: Corrupt) => refused('log', 'CORRUPT', says, damage);
const lost = (says: string, damage: Corrupt) => refused('identity', 'CORRUPT', says, damage);

const NEVER_USED: readonly ExpectedFinding[] = [
  ['note', 'identity', 'nothing was ever stored here'],
  ['note', 'database', 'there is none'],
];

/** A start, `raftmq doctor` and `raftmq log` say the same of each. */
export const CORRUPTION_CASES: Readonly<Record<string, CorruptionCase>> = {
  nothing: { damage: () => {}, findings: [] },
  'kill -9': { template: 'killed', damage: () => {}, findings: [] },

  // the log
  'a last batch without its end': {
    template: 'killed',
    damage: (root) => {
      tearLast(root);
      remove('db')(root);
    },
    findings: [
      ['note', 'log', '1024 bytes of an unfinished batch (it has no end)'],
      ['note', 'database', 'there is none'],
    ],
    last: LAST - 1,
  },
  'a segment made in advance': note('log', 'made in advance', put('wal/000000000004.wal')),
  'a segment being made': note('files', 'was being made', put('wal/000000000009.wal.tmp')),
  'a file of others in the log': note('files', 'not a file of this', put('wal/notes.txt')),
  'a file of others': note('files', 'not a file of this program', put('README')),
  'a batch in the middle that rots': corrupt(
    `${FIRST} at offset 1024: no intact batch, although`,
    (root) => changeLog(root, (files) => flipBit(files, FIRST, (SECOND_BATCH + 300) * 8)),
  ),
  'a last batch that is complete and rots': {
    ...corrupt(
      'complete but damaged',
      inLog(THIRD, (bytes) => bytes.fill(7, lastBatch(bytes) + 200, lastBatch(bytes) + 201)),
    ),
    template: 'killed',
  },
  'a first batch that rots': corrupt(
    'the first batch of the log is damaged',
    inLog(FIRST, (bytes) => bytes.fill(7, SECTOR_BYTES, SECOND_BATCH)),
  ),
  'a batch that claims more than its segment': corrupt(
    'at offset 1024: a batch claims',
    inLog(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, BYTES_FIELD, 2 ** 47)),
  ),
  'a batch that does not follow': corrupt(
    'batch 9 does not follow batch 1',
    inLog(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, SEQUENCE_FIELD, 9)),
  ),
  'a record that claims more than its batch': corrupt(
    'at offset 1120: the records of a batch do not fit together',
    inLog(FIRST, (bytes) => {
      bytes.writeUInt32LE(0xffff_ffff, SECOND_BATCH + HEADER_BYTES);
      fixBatchChecksum(bytes, SECOND_BATCH, 2 * SECTOR_BYTES);
    }),
  ),
  'the oldest segment missing': corrupt('the log begins after entry', remove(`wal/${FIRST}`)),
  'a segment missing in the middle': corrupt(`${SECOND} at offset 0`, remove(`wal/${SECOND}`)),
  'the last segment missing': corrupt('the file is missing', remove(`wal/${THIRD}`)),
  'a segment cut short': corrupt('has 7000 bytes, it was made with 8192', (root) =>
    truncateSync(join(root, 'wal', FIRST), 7000),
  ),
  'a segment whose header rots': corrupt(
    'the header of the segment is damaged',
    inLog(SECOND, (bytes) => bytes.fill(0, 0, 8)),
  ),
  'a segment under the name of another': corrupt('its header says segment 3, its name 2', (root) =>
    copyFileSync(join(root, 'wal', THIRD), join(root, 'wal', SECOND)),
  ),
  'a segment of a newer format': refused(
    'log',
    'TOO_NEW',
    'has format 2, this program knows 1',
    inLog(FIRST, (bytes) => {
      bytes.writeUInt32LE(2, 8);
      bytes.writeUInt32LE(checksum(bytes.subarray(8, SECTOR_BYTES)), 4);
    }),
  ),
  'the log of an earlier life': refused(
    'log',
    'FOREIGN',
    'belongs to the log of another node',
    inJson('identity.json', { incarnation: 5 }),
  ),

  // the identity
  'no identity and no log': {
    damage: remove('identity.json', 'wal', 'db'),
    findings: NEVER_USED,
    last: 0,
  },
  'an identity that says there is no log yet': {
    damage: (root) => {
      inJson('identity.json', { hasLog: false })(root);
      remove('db')(root);
    },
    findings: NEVER_USED,
    last: 0,
  },
  'a lost log': lost('says that there is a log, but it is gone', remove('wal')),
  'a lost identity': lost('there is a log, but no identity.json', remove('identity.json')),
  'an identity that an editor saved in UTF-16': {
    damage: (root) => {
      const text = readFileSync(join(root, 'identity.json'), 'utf8');
      writeFileSync(join(root, 'identity.json'), `\ufeff${text}`, 'utf16le');
    },
    findings: [],
  },
  'an empty identity': lost('cannot be read: it is not JSON: column 1', put('identity.json', '')),
  'an identity that is none': lost('identity.json cannot be read', put('identity.json', '[1]')),
  'an identity that is not whole': lost(
    'what it says is not whole',
    put('identity.json', '{"format":1,"cluster":"test"}'),
  ),
  'an identity with a member that is none': lost(
    'identity.json cannot be read',
    inJson('identity.json', { members: [1] }),
  ),
  'an identity of a newer format': refused(
    'identity',
    'TOO_NEW',
    'has format 4',
    inJson('identity.json', { format: 4 }),
  ),
  'the identity of a node that was removed': refused(
    'identity',
    'REMOVED',
    'was removed from its cluster (entry 7): start it with --join',
    inJson('identity.json', { removed: 7 }),
  ),

  // the database, which a start makes anew from the newest snapshot and the log
  'no database': rebuilt('there is none', remove('db')),
  'a database without its file': rebuilt('data.mdb is missing', remove('db/data.mdb')),
  'a database that is text': rebuilt('not start like', put('db/data.mdb', 'text\n'.repeat(9000))),
  'a database that is zeros': rebuilt('not start like', put('db/data.mdb', '\0'.repeat(90_000))),
  'a database that is cut': rebuilt('pages are missing at its end', (root) =>
    truncateSync(join(root, 'db/data.mdb'), 12_288),
  ),
  'a database without its stamp': rebuilt('nothing says how it was left', remove('db/stamp.json')),
  'a stamp that is garbage': rebuilt('stamp.json is damaged', put('db/stamp.json', '\0\u0001')),
  'a stamp that is none': rebuilt('stamp.json is damaged', put('db/stamp.json', '{"format":"1"}')),
  'a database that its process died of': rebuilt(
    'died while it opened it',
    inJson('db/stamp.json', { now: { format: 3, state: 'opening' } }),
  ),
  'a database that a power cut may have torn': {
    ...rebuilt('restarted before it was closed', inJson('db/stamp.json', { boot: 'before' })),
    template: 'killed',
  },
  'a database that an earlier program was killed with': {
    ...rebuilt('', inJson('db/stamp.json', { mount: undefined })),
    template: 'killed',
  },
  'a database of an older format': rebuilt('', inJson('db/stamp.json', { format: 0 })),
  'a database of a newer format': refused(
    'database',
    'TOO_NEW',
    'has format 5',
    inJson('db/stamp.json', { format: 5 }),
  ),
  'a database that was left without its log': {
    damage: remove('identity.json', 'wal'),
    findings: [
      ['note', 'identity', 'nothing was ever stored here'],
      ['refuses', 'database', 'has applied entry 16, but the log ends at 0', 'CORRUPT'],
    ],
  },
  'a database ahead of its log, as a disk that lied about a sync leaves it': {
    template: 'killed',
    damage: tearLast,
    findings: [
      ['note', 'log', 'an unfinished batch'],
      ['refuses', 'database', 'has applied entry 16, but the log ends at 15', 'CORRUPT'],
    ],
  },

  // snapshots
  'a snapshot, and a log that begins late': {
    template: 'compacted',
    damage: () => {},
    findings: [],
  },
  'a lost database that a snapshot stands for (rule 13)': {
    template: 'compacted',
    damage: remove('db'),
    findings: [['note', 'database', 'there is none']],
  },
  'a snapshot whose content rots': {
    template: 'compacted',
    damage: inSnapshot(5000),
    findings: [['warning', 'snapshots', 'its content is damaged']],
  },
  'a snapshot that rots, and no database': {
    template: 'compacted',
    damage: (root) => {
      inSnapshot(5000)(root);
      remove('db')(root);
    },
    findings: [
      ['warning', 'snapshots', 'its content is damaged'],
      ['note', 'database', 'there is none'],
      ['refuses', 'database', 'what lies between is nowhere on this disk', 'CORRUPT'],
    ],
  },
  'a snapshot that does not say what it is': {
    template: 'compacted',
    damage: inSnapshot(-40),
    findings: [
      ['warning', 'snapshots', ''],
      ['refuses', 'log', 'no snapshot stands for', 'CORRUPT'],
    ],
  },
  'snapshots that were being taken and received': {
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

  'a recording that is garbage': {
    damage: (root) => {
      mkdirSync(join(root, 'flight'));
      put('flight/0000000001.flight')(root);
      put('flight/notes')(root);
    },
    findings: [
      ['note', 'files', 'notes: not a file of this program'],
      ['note', 'recordings', 'it is not a flight recording; it may be removed'],
    ],
  },
};
