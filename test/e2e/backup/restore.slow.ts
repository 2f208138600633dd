import { cpSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import {
  backUp,
  createOldNode,
  expectedState,
  initialMembers,
  LAST_INDEX,
  newCluster,
  recoverNode,
  SNAPSHOT_INDEX,
} from '../../integration/cli/backup-fixture.ts';
import { command } from '../../integration/cli/command.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Returns a copy of each distinct set of files that `data` passes through while `work` runs. */
async function recordStates(t: ExecutionContext, data: string, work: Promise<unknown>) {
  const copies = new Map<string, string>();
  let isDone = false;
  const finished = work.finally(() => {
    isDone = true;
  });
  for (; !isDone; await new Promise(setImmediate)) {
    try {
      const names = readdirSync(data, { recursive: true }).sort().join();
      if (names === '' || copies.has(names)) continue;
      const copy = temporaryDirectory(t);
      cpSync(data, copy, { recursive: true });
      copies.set(names, copy);
    } catch (error) {
      // The directory does not exist yet, or the thread pool has just renamed a file.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  await finished;
  return [...copies.values()];
}

for (const name of ['restore', 'recover'] as const) {
  test(`${name}, interrupted at any step, leaves directories that it completes and nodes refuse`, async (t) => {
    const source = await createOldNode(t);
    const ids = name === 'restore' ? [1, 2] : [1];
    const { file, data } = newCluster(t, ids);
    const input = name === 'restore' ? ['--in', await backUp(t, source)] : [source, '--yes'];
    const argv = [name, ...input, '--config', file];
    const states = await recordStates(t, data, command(...argv).finish());
    const unfinished = states.filter((state) => !existsSync(join(state, '1', 'restore.json')));
    t.true(unfinished.length >= 5, `${unfinished.length} states`);
    const expected = expectedState(name === 'restore' ? SNAPSHOT_INDEX : LAST_INDEX, ids);
    for (const [i, state] of unfinished.entries()) {
      for (const node of ids) {
        const identity = { cluster: 'new', node, members: initialMembers(ids) };
        const start = openDataDirectory(join(state, `${node}`), identity);
        await t.throwsAsync(start, { code: 'CORRUPT', message: /was interrupted/ });
      }
      // Completing a directory is slow, so only the first, the last and some others are completed.
      if (i % 3 !== 0 && i !== unfinished.length - 1) continue;
      t.regex((await command('doctor', state).finish()).stdout, /refuses .* was interrupted/);
      t.like(await command(...argv, '--data', state).finish(), { code: 0, stderr: '' });
      t.deepEqual(await recoverNode(state, ids.length, ids), expected);
    }
  });
}
