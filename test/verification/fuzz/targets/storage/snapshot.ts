import { deepEqual, ok } from 'node:assert/strict';
import { withFile } from '../../../../../lib/storage/fs/files.ts';
import { SnapshotFile, writeSnapshot } from '../../../../../lib/storage/snapshot/content.ts';
import {
  FOOTER_BYTES,
  readMetadata,
  snapshotName,
} from '../../../../../lib/storage/snapshot/format.ts';
import { initialSnapshotInfo } from '../../../../../lib/tools/backup/backup.ts';
import { describeMembership } from '../../../../../lib/tools/doctor/check-snapshots.ts';
import { checksum } from '../../../../../lib/util/checksum.ts';
import { StorageError } from '../../../../../lib/util/errors.ts';
import { createDiskWith } from '../../../../sim/env/disk-images.ts';
import type { FuzzTarget } from '../../target.ts';
import { allowError, CONFIGURATION, jsonBytes, MEMBERS, mutateValue } from './support.ts';

const CONTENT = Buffer.from('the content of a snapshot');

export const DESCRIPTION = {
  cluster: 'old',
  index: 9,
  term: 2,
  rev: 5,
  bytes: CONTENT.length,
  configurationIndex: 3,
  configuration: CONFIGURATION,
};

/** Builds a snapshot file with any description and with correct checksums. */
export function snapshotWith(description: Buffer): Buffer {
  const sums = Buffer.alloc(4);
  sums.writeUInt32LE(checksum(CONTENT));
  const end = Buffer.alloc(FOOTER_BYTES);
  end.write('RMQP');
  end.writeUInt32LE(3, 8);
  end.writeUInt32LE(checksum(Buffer.concat([sums, description])), 12);
  end.writeUIntLE(CONTENT.length, 16, 6);
  end.writeUInt32LE(description.length, 22);
  return resealEnd(Buffer.concat([CONTENT, sums, description, end]));
}

function resealEnd(file: Buffer): Buffer {
  const end = file.subarray(-FOOTER_BYTES);
  if (end.length === FOOTER_BYTES) end.writeUInt32LE(checksum(end.subarray(8)), 4);
  return file;
}

/** Reads a file as `raftmq doctor` reads a snapshot, and copies it as `raftmq restore` copies a backup. */
async function checkFile(file: Buffer): Promise<void> {
  const disk = createDiskWith([['backup', file]]);
  const label = await withFile(disk, 'backup', readMetadata);
  if (typeof label === 'string') return;
  ok(
    /^[\da-f]{12}-[\da-f]{12}-/.test(snapshotName(label.snapshot)) &&
      describeMembership(label.snapshot),
  );
  const held = new SnapshotFile(disk, label, 'backup');
  const isWhole = await held.verify();
  await allowError(StorageError, held.path, async () => {
    const about = initialSnapshotInfo({ cluster: 'new', members: MEMBERS }, label.snapshot);
    const restored = await writeSnapshot(disk, 'restored', held.source(about));
    ok(isWhole, 'damaged content is not restored');
    deepEqual(await withFile(disk, 'restored', readMetadata), restored);
  });
}

export const SNAPSHOT_TARGETS: readonly FuzzTarget[] = [
  {
    name: 'snapshot-and-backup-files',
    quickInputs: 500,
    start: () => ({
      samples: [snapshotWith(jsonBytes(DESCRIPTION))],
      check: (input, random) => checkFile(random.happens(0.8) ? resealEnd(input) : input),
    }),
  },
  {
    name: 'snapshot-descriptions',
    quickInputs: 500,
    start: () => ({
      samples: [jsonBytes(DESCRIPTION)],
      generate: (random) => jsonBytes(mutateValue(DESCRIPTION, random)),
      check: (input) => checkFile(snapshotWith(input)),
    }),
  },
];
