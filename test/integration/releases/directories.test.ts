import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { RELEASE_NAMES } from '../../verification/previous-release/releases.ts';
import type { Contents } from '../../verification/previous-release/stored-data/scenario.ts';
import {
  checkCluster,
  checkContents,
  checkNewWrites,
  createCluster,
  extract,
  run,
  untilNewestVersion,
} from './stored-data.ts';

const DIRECTORIES = [
  ...RELEASE_NAMES.flatMap((release) => [
    [release, 'one', 1] as const,
    [release, 'three', 3] as const,
  ]),
  ['0.9.0', 'pinned', 3] as const,
  ['0.9.0', 'incomplete', 3] as const,
];

for (const [release, name, size] of DIRECTORIES) {
  const subject = `the cluster "${name}" of release ${release}`;

  test.serial(`${subject} is whole after a crash, and remembers its sessions`, async (t) => {
    const { root, contents } = extract(t, release);
    const cluster = await createCluster(t, join(root, name), size);
    const clients = await cluster.start();
    const { op, args, reply } = (contents[name] as Contents).duplicate;
    t.like(await clients[0].request(op, args), reply);
    await checkCluster(t, clients, contents[name]);
    // The first releases do not record enough to trust a database after a crash.
    t.deepEqual(
      cluster.problems.filter((it) => !it.includes('did not record the mount')),
      [],
    );
  });

  test.serial(`${subject} is whole after a replay without its databases`, async (t) => {
    const { root, contents } = extract(t, release);
    for (const path of globSync(`${root}/${name}/*/db`)) rmSync(path, { recursive: true });
    const cluster = await createCluster(t, join(root, name), size);
    await checkCluster(t, await cluster.start(), contents[name]);
    t.deepEqual(cluster.problems, []);
  });

  if (size === 1) continue;

  test.serial(`${subject} serves with two of its nodes, and the third catches up`, async (t) => {
    const { root, contents } = extract(t, release);
    const cluster = await createCluster(t, join(root, name), size);
    const clients = await cluster.start(1, 2);
    await checkContents(t, clients, contents[name]);
    await checkNewWrites(t, clients[0]);
    const [third] = await cluster.start(3);
    await untilNewestVersion(third);
    t.is((await third.get('new'))?.value, 'value');
    t.is((await third.get('plain'))?.value, 'second');
  });
}

for (const release of RELEASE_NAMES) {
  for (const size of [1, 3]) {
    const target = size === 1 ? 'one node' : 'three nodes';
    test.serial(`a backup of release ${release} is whole on ${target}`, async (t) => {
      const { root, contents } = extract(t, release);
      const cluster = await createCluster(t, join(root, 'restored'), size, 'restored');
      await run(t, 'restore', join(root, 'one.backup'), '--config', cluster.file);
      await checkCluster(t, await cluster.start(), contents['one']);
      t.deepEqual(cluster.problems, []);
    });
  }
}
