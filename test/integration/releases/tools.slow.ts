import { join } from 'node:path';
import test from 'ava';
import { RELEASE_NAMES } from '../../verification/previous-release/releases.ts';
import { checkCluster, createCluster, extract, run } from './stored-data.ts';

for (const release of RELEASE_NAMES) {
  test.serial(`doctor and log read the directories of release ${release}`, async (t) => {
    const { root } = extract(t, release);
    for (const path of [join(root, 'one/1'), join(root, 'three/2')]) {
      await run(t, 'doctor', path, '--cluster', 'kept');
      t.regex(await run(t, 'log', path, '--entries'), /delete.*deleted/);
    }
  });

  test.serial(`backup copies a crashed directory of release ${release}`, async (t) => {
    const { root, contents } = extract(t, release);
    const backup = join(root, 'new.backup');
    await run(t, 'backup', join(root, 'one/1'), '--out', backup);
    const cluster = await createCluster(t, join(root, 'restored'), 1, 'restored');
    await run(t, 'restore', backup, '--config', cluster.file);
    await checkCluster(t, await cluster.start(), contents['one']);
  });

  test.serial(`recover continues with one of three nodes of release ${release}`, async (t) => {
    const { root, contents } = extract(t, release);
    const cluster = await createCluster(t, join(root, 'recovered'), 1, 'recovered');
    await run(t, 'recover', join(root, 'three/1'), '--config', cluster.file, '--yes');
    await checkCluster(t, await cluster.start(), contents['three']);
  });
}
