import { copyFileSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('the copy of a directory has a file that was renamed after the listing', (t) => {
  const [data, copy] = [temporaryDirectory(t), temporaryDirectory(t)];
  const [temporary, final] = [join(data, '1/identity.json.tmp'), join(data, '1/identity.json')];
  mkdirSync(join(data, '1'));
  writeFileSync(temporary, '{}');
  copyRunningDirectory(data, copy, (source, target) => {
    if (source === temporary) renameSync(temporary, final);
    copyFileSync(source, target);
  });
  t.deepEqual(readdirSync(join(copy, '1')), ['identity.json']);
});
