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
} from '../../unit/storage/wal-corruption.ts';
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
type ExpectedFinding = readonly [FindingLevel, part: string, message: string, StorageCode?];
type Damage = CorruptionCase['damage'];

export const SECOND_BATCH = 2 * SECTOR_BYTES;

export function changeFile(path: string, change: (bytes: Buffer) => void): void {
  const bytes = readFileSync(path);
  change(bytes);
  writeFileSync(path, bytes);
}

/** Returns the offset of the last batch in a segment. */
export function lastBatch(bytes: Buffer): number {
  let lastOffset = 0;
  for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
    if (bytes.toString('latin1', offset, offset + 4) === 'RMQB') lastOffset = offset;
  }
  return lastOffset;
}

/** Zeroes the last sector of the last batch, as a power failure might. */
export function tearLast(root: string): void {
  changeFile(join(root, 'wal', THIRD), (bytes) => {
    const end = lastBatch(bytes) + 2 * SECTOR_BYTES;
    bytes.fill(0, end - SECTOR_BYTES, end);
  });
}

const editSegment =
  (name: string, change: (bytes: Buffer) => void): Damage =>
  (root) =>
    changeFile(join(root, 'wal', name), change);

const editJson =
  (name: string, fields: object): Damage =>
  (root) => {
    const original = JSON.parse(readFileSync(join(root, name), 'utf8')) as object;
    writeFileSync(join(root, name), JSON.stringify({ ...original, ...fields }));
  };

const writeText =
  (name: string, text = 'foreign content'): Damage =>
  (root) =>
    writeFileSync(join(root, name), text);

const remove =
  (...names: string[]): Damage =>
  (root) => {
    for (const name of names) rmSync(join(root, name), { recursive: true });
  };

function findSnapshot(root: string): string {
  return join('snapshots', readdirSync(join(root, 'snapshots'))[0] ?? '');
}

/** Flips a bit in byte `at` of the snapshot. A negative offset counts from the end. */
const flipSnapshotBit =
  (at: number): Damage =>
  (root) =>
    changeFile(join(root, findSnapshot(root)), (bytes) => {
      const offset = (bytes.length + at) % bytes.length;
      bytes[offset] = (bytes[offset] ?? 0) ^ 4;
    });

/** A case in which the node starts without losing data. */
const noteCase = (part: string, message: string, damage: Damage): CorruptionCase => {
  return { damage, findings: [['note', part, message]] };
};
const rebuildCase = (message: string, damage: Damage): CorruptionCase =>
  noteCase('database', message, damage);
/** A case in which the node rebuilds a database file that it had reason to trust. */
const damagedDatabaseCase = (message: string, damage: Damage): CorruptionCase => {
  return { damage, findings: [['warning', 'database', message]] };
};

/** A case in which the node fails to start with the given error. */
const fatalCase = (
  part: string,
  code: StorageCode,
  message: string,
  damage: Damage,
): CorruptionCase => {
  return { damage, findings: [['refuses', part, message, code]] };
};
const corruptLogCase = (message: string, damage: Damage) =>
  fatalCase('log', 'CORRUPT', message, damage);
const corruptIdentityCase = (message: string, damage: Damage) =>
  fatalCase('identity', 'CORRUPT', message, damage);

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
  'a preallocated segment': noteCase(
    'log',
    'unused preallocated segment',
    writeText('wal/000000000004.wal'),
  ),
  'a temporary segment file': noteCase(
    'files',
    'unfinished segment',
    writeText('wal/000000000009.wal.tmp'),
  ),
  'a foreign file in the WAL directory': noteCase(
    'files',
    'not a raftmq file',
    writeText('wal/notes.txt'),
  ),
  'a foreign file': noteCase('files', 'not a raftmq file', writeText('README')),
  'a corrupt batch in the middle of the log': corruptLogCase(
    `${FIRST} at offset 1024: no intact batch, although`,
    (root) => changeLog(root, (files) => flipBit(files, FIRST, (SECOND_BATCH + 300) * 8)),
  ),
  'a complete but corrupt last batch': {
    ...corruptLogCase(
      'complete but damaged',
      editSegment(THIRD, (bytes) => bytes.fill(7, lastBatch(bytes) + 200, lastBatch(bytes) + 201)),
    ),
    template: 'killed',
  },
  'a corrupt first batch': corruptLogCase(
    'the first batch of the log is damaged',
    editSegment(FIRST, (bytes) => bytes.fill(7, SECTOR_BYTES, SECOND_BATCH)),
  ),
  'a batch that is larger than its segment': corruptLogCase(
    'at offset 1024: a batch has an invalid size',
    editSegment(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, BYTES_FIELD, 2 ** 47)),
  ),
  'a batch with the wrong sequence number': corruptLogCase(
    'batch 9 does not follow batch 1',
    editSegment(FIRST, (bytes) => setHeaderField(bytes, SECOND_BATCH, SEQUENCE_FIELD, 9)),
  ),
  'a record that is larger than its batch': corruptLogCase(
    'at offset 1120: a record in the batch has an invalid size, index or term',
    editSegment(FIRST, (bytes) => {
      bytes.writeUInt32LE(0xffff_ffff, SECOND_BATCH + HEADER_BYTES);
      fixBatchChecksum(bytes, SECOND_BATCH, 2 * SECTOR_BYTES);
    }),
  ),
  'a missing first segment': corruptLogCase('the log starts after entry', remove(`wal/${FIRST}`)),
  'a missing middle segment': corruptLogCase(`${SECOND} at offset 0`, remove(`wal/${SECOND}`)),
  'a missing last segment': corruptLogCase('the file is missing', remove(`wal/${THIRD}`)),
  'a truncated segment': corruptLogCase('has 7000 bytes, but was created with 8192', (root) =>
    truncateSync(join(root, 'wal', FIRST), 7000),
  ),
  'a corrupt segment header': corruptLogCase(
    'the segment header is damaged',
    editSegment(SECOND, (bytes) => bytes.fill(0, 0, 8)),
  ),
  'a segment with the wrong file name': corruptLogCase(
    'the header has segment ID 3, but the file name has 2',
    (root) => copyFileSync(join(root, 'wal', THIRD), join(root, 'wal', SECOND)),
  ),
  'a segment in a newer format': fatalCase(
    'log',
    'TOO_NEW',
    'has format 2, but this version of raftmq supports at most 1',
    editSegment(FIRST, (bytes) => {
      bytes.writeUInt32LE(2, 8);
      bytes.writeUInt32LE(checksum(bytes.subarray(8, SECTOR_BYTES)), 4);
    }),
  ),
  'a log from another incarnation': fatalCase(
    'log',
    'FOREIGN',
    'belongs to the log of another node',
    editJson('identity.json', { incarnation: 5 }),
  ),

  // The identity file.
  'a directory without an identity or a log': {
    damage: remove('identity.json', 'wal', 'db'),
    findings: NEVER_USED,
    last: 0,
  },
  'an identity with hasLog false': {
    damage: (root) => {
      editJson('identity.json', { hasLog: false })(root);
      remove('db')(root);
    },
    findings: NEVER_USED,
    last: 0,
  },
  'a lost log': corruptIdentityCase(
    'the log is missing, although identity.json shows that it was created',
    remove('wal'),
  ),
  'a lost identity': corruptIdentityCase(
    'there is a log, but no identity.json',
    remove('identity.json'),
  ),
  'an identity that an editor saved in UTF-16': {
    damage: (root) => {
      const text = readFileSync(join(root, 'identity.json'), 'utf8');
      writeFileSync(join(root, 'identity.json'), `\ufeff${text}`, 'utf16le');
    },
    findings: [],
  },
  'an empty identity': corruptIdentityCase(
    'cannot be read: it is not valid JSON',
    writeText('identity.json', ''),
  ),
  'an identity that is a JSON array': corruptIdentityCase(
    'identity.json cannot be read',
    writeText('identity.json', '[1]'),
  ),
  'an identity with missing fields': corruptIdentityCase(
    'it has missing or invalid fields',
    writeText('identity.json', '{"format":1,"cluster":"test"}'),
  ),
  'an identity with an invalid member': corruptIdentityCase(
    'identity.json cannot be read',
    editJson('identity.json', { members: [1] }),
  ),
  'an identity in a newer format': fatalCase(
    'identity',
    'TOO_NEW',
    'has format 4',
    editJson('identity.json', { format: 4 }),
  ),
  'the identity of a removed node': fatalCase(
    'identity',
    'REMOVED',
    'was removed from its cluster (entry 7): start it with --join',
    editJson('identity.json', { removed: 7 }),
  ),

  // The database, which a starting node rebuilds from the newest snapshot and the log.
  'a missing database': rebuildCase('there is no database', remove('db')),
  'a database without its file': rebuildCase('data.mdb is missing', remove('db/data.mdb')),
  'a database file that contains text': damagedDatabaseCase(
    'not start like',
    writeText('db/data.mdb', 'text\n'.repeat(9000)),
  ),
  'a database file that contains only zeros': damagedDatabaseCase(
    'not start like',
    writeText('db/data.mdb', '\0'.repeat(90_000)),
  ),
  'a truncated database file': damagedDatabaseCase('the file is truncated', (root) =>
    truncateSync(join(root, 'db/data.mdb'), 12_288),
  ),
  'a database without its shutdown marker': rebuildCase(
    'its shutdown marker is missing',
    remove('db/shutdown-marker'),
  ),
  'a database without stamp.json': rebuildCase(
    'its shutdown marker is missing',
    remove('db/stamp.json'),
  ),
  'a stamp.json that is not JSON': rebuildCase(
    'stamp.json is corrupt',
    writeText('db/stamp.json', '\0\u0001'),
  ),
  'a shutdown marker that is not JSON': rebuildCase(
    'shutdown-marker is corrupt',
    writeText('db/shutdown-marker', '\0\u0001'),
  ),
  'a shutdown marker with invalid fields': rebuildCase(
    'shutdown-marker is corrupt',
    writeText('db/shutdown-marker', '{"format":"1"}'),
  ),
  'a database that crashed the process that opened it': rebuildCase(
    'died while opening it',
    editJson('db/shutdown-marker', { state: 'opening' }),
  ),
  'a database that a power failure may have torn': {
    ...rebuildCase(
      'not closed cleanly, and the host has rebooted',
      editJson('db/shutdown-marker', { boot: 'before' }),
    ),
    template: 'killed',
  },
  'a database left by an older version that was killed': {
    ...rebuildCase('', editJson('db/shutdown-marker', { mount: undefined })),
    template: 'killed',
  },
  'a database in an older format': rebuildCase('', editJson('db/shutdown-marker', { format: 0 })),
  'a database in a newer format': fatalCase(
    'database',
    'TOO_NEW',
    'has format 6',
    editJson('db/shutdown-marker', { format: 6 }),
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
    damage: flipSnapshotBit(5000),
    findings: [['warning', 'snapshots', 'its content is damaged']],
  },
  'a corrupt snapshot and no database': {
    template: 'compacted',
    damage: (root) => {
      flipSnapshotBit(5000)(root);
      remove('db')(root);
    },
    findings: [
      ['warning', 'snapshots', 'its content is damaged'],
      ['note', 'database', 'there is no database'],
      ['refuses', 'database', 'cannot rebuild the database: the log starts after entry', 'CORRUPT'],
    ],
  },
  'a snapshot with corrupt metadata': {
    template: 'compacted',
    damage: flipSnapshotBit(-40),
    findings: [
      ['warning', 'snapshots', ''],
      ['refuses', 'log', 'no snapshot covers the earlier entries', 'CORRUPT'],
    ],
  },
  'temporary and partially received snapshots': {
    template: 'compacted',
    damage: (root) => {
      writeText('snapshots/taking.tmp')(root);
      writeText(`${findSnapshot(root)}.part`)(root);
    },
    findings: [
      ['note', 'snapshots', ''],
      ['note', 'files', ''],
    ],
  },

  'an invalid recording': {
    damage: (root) => {
      mkdirSync(join(root, 'flight'));
      writeText('flight/0000000001.flight')(root);
      writeText('flight/notes')(root);
    },
    findings: [
      ['note', 'files', 'notes: ignored because it is not a raftmq file'],
      ['note', 'recordings', 'it is not a flight recording; it may be removed'],
    ],
  },
};
