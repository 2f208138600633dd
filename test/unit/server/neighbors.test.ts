import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { Neighbors } from '../../../lib/server/disk/neighbors.ts';
import { createNodeSpace } from '../../../lib/server/disk/node-space.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { FULL_REPORT } from '../protocol/report-fixture.ts';

function start(path: string) {
  const space = { ...createNodeSpace(path, { quotaBytes: 0 }), volumeId: 'shared' };
  const [neighbors, disk] = [new Neighbors(space), { ...space.measure(), free: 9000 }];
  const update = (...running: (readonly [id: number, files: number, volume?: string])[]) => {
    const reports = running.map(
      ([id, files, volume = 'shared']) => [id, { ...FULL_REPORT.space, files, volume }] as const,
    );
    return neighbors.update(disk, new Map(reports));
  };
  return { neighbors, disk, update };
}

test('a stopped neighbor keeps its part across a restart, until it is removed or moves', (t) => {
  const path = temporaryDirectory(t);
  const first = start(path);
  t.deepEqual(first.update([2, 100], [3, 200], [4, 300, 'other']), [100, 200]);
  t.deepEqual(first.update([2, 500]), [500, 200]);
  const second = start(path);
  t.deepEqual(second.update(), [500, 200]);
  t.deepEqual(second.update([2, 500, 'other']), [200]);
  second.neighbors.onMembers([2, 4]);
  t.deepEqual(second.update(), []);
  t.deepEqual(start(path).update(), []);
});

test('a node has no neighbors if its directory is a copy, or their file is damaged', (t) => {
  const [path, copy] = [temporaryDirectory(t), temporaryDirectory(t)];
  start(path).update([2, 100]);
  cpSync(path, copy, { recursive: true });
  t.deepEqual(start(copy).update(), []);
  writeFileSync(join(path, 'neighbors'), '{"format":1,');
  t.deepEqual(start(path).update(), []);
});

test('a node does not count on the space that a stopped neighbor holds beyond its part', (t) => {
  const { disk, update } = start(temporaryDirectory(t));
  disk.free = 100;
  t.deepEqual(update([2, 500]), [500]);
  t.deepEqual(update(), []);
});
