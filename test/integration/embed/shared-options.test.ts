import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { resolveOptions } from '../../../lib/server/embed/options.ts';
import { SharedOptions } from '../../../lib/server/embed/shared-options.ts';
import { readInode } from '../../../lib/storage/data-dir/nodes.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

async function createCaller(
  data: string,
  settings: Record<string, unknown>,
): Promise<SharedOptions> {
  return new SharedOptions(
    data,
    await resolveOptions(null, { data, settings, logger: SILENT }),
    () => false,
  );
}

test('callers with conflicting options stop asking for handovers', async (t) => {
  const data = temporaryDirectory(t);
  const settings = ['client.valueBytes', 'client.leases'].flatMap((name) => [
    { [name]: 2048 },
    { [name]: 4096 },
  ]);
  const callers = await Promise.all(settings.map((it) => createCaller(data, it)));
  const findAsking = () => callers.find((caller) => caller.listChanges().length > 0);
  for (let i = 0; i < 20; i++) {
    const caller = findAsking();
    await caller?.record(caller.resolve(false, false), true);
  }
  t.is(findAsking(), undefined);
});

test('stored options without a list of inherited names are inherited, apart from unknown ones', async (t) => {
  const data = temporaryDirectory(t);
  const options = { 'access.keys': '/etc/keys', 'access.plain': 'never', 'client.leases': 500 };
  writeFileSync(
    join(data, 'options'),
    JSON.stringify({ format: 1, inode: readInode(data), options }),
  );
  const caller = await createCaller(data, { 'access.keys': '' });
  t.deepEqual(caller.resolve(false, false).given, { 'client.leases': 500, 'access.keys': '' });
});
