import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { checkDirectory } from '../../../lib/tools/doctor/check-directory.ts';
import { measureDatabase } from '../../../lib/tools/doctor/measure-database.ts';
import { formatBytes } from '../../../lib/util/bytes.ts';
import { smallDiskTest } from '../../e2e/support/small-disk.ts';
import { fillDisk, startSingleNode } from '../../support/single-node.ts';
import { until } from '../../support/wait.ts';
import { outcomeOf, range } from '../queues/queue-fixture.ts';

const VALUE = 'x'.repeat(100_000);

/** Returns the findings about space, one per line. */
async function checkSpace(root: string, quotaBytes = 0): Promise<string> {
  const lines: string[] = [];
  for await (const { part, level, says } of checkDirectory(root, { cluster: null, quotaBytes })) {
    if (part === 'space') lines.push(`${level} ${says}`);
  }
  return lines.join('\n');
}

function untilFinding(root: string, pattern: RegExp, quotaBytes = 0): Promise<string> {
  const check = (): Promise<string> => checkSpace(root, quotaBytes);
  return until(`a finding like ${pattern}`, check, (found) => pattern.test(found));
}

async function readSpace(client: Client) {
  const { data = 0, dataLimit = 0, stored = 0 } = (await client.status()).space ?? {};
  return { data, dataLimit, stored };
}

test.serial(
  'doctor counts the same data for the quota as the node, running or stopped',
  async (t) => {
    const { node, client, root } = await startSingleNode(t, { quotaBytes: 10 << 20 });
    await Promise.all(range(300).map((i) => client.put(`small/${i}`, i)));
    await client.request('defrag');
    // The journal now overwrites and deletes rows of the table, and large values bypass it.
    await Promise.all(range(100).map((i) => client.put(`small/${i}`, 'a longer value')));
    await Promise.all(range(50).map((i) => client.delete(`small/${80 + i}`)));
    for (const key of ['small/0', 'large']) await client.put(key, VALUE);
    await client.queue('q').publish(VALUE);
    const { stored } = await until(
      'the publish',
      () => readSpace(client),
      (it) => it.stored > 3 * VALUE.length,
    );
    // A running node reports its own setting.
    t.regex(
      await checkSpace(root),
      new RegExp(` ${formatBytes(stored)} of the quota of 10.0 MiB$`),
    );
    await node.stop();
    t.like(await measureDatabase(join(root, 'db', 'data.mdb'), true), { stored });
    t.regex(await checkSpace(root, 2 * stored), /^ok .* KiB of the quota of .* KiB$/);
    t.regex(
      await checkSpace(root, 1.15 * stored),
      /^warning .* \(db\.quotaBytes\), and publishes end/,
    );
    t.regex(await checkSpace(root, stored), /^warning .* \(db\.quotaBytes\), which leaves no room/);
  },
);

smallDiskTest(
  'doctor warns before the data reaches the limit of its disk, and at it',
  async (t) => {
    const { node, client, root } = await startSingleNode(t, { diskMebibytes: 64 });
    let count = 0;
    const put = (): Promise<string> => outcomeOf(client.put(`key/${count++}`, VALUE));
    const { dataLimit } = await readSpace(client);
    t.regex(await checkSpace(root), new RegExp(`^ok .* its limit of ${formatBytes(dataLimit)}$`));
    while (count * VALUE.length < 0.85 * dataLimit) t.is(await put(), 'ok');
    await untilFinding(root, /^warning .* disk space\), and publishes end at/);
    while ((await put()) === 'ok') t.true(count < 1000);
    const pattern = /^warning .* disk space\), which leaves no room for more/;
    await untilFinding(root, pattern);
    await node.stop();
    t.regex(await checkSpace(root), pattern);
  },
);

smallDiskTest(
  'doctor warns of a disk that another program has filled, where a node can start',
  async (t) => {
    const { node, client, data, root } = await startSingleNode(t, { diskMebibytes: 64 });
    await client.put('key', VALUE);
    await node.stop();
    const other = fillDisk(data);
    t.regex(await checkSpace(root), /^warning .*: the disk has 0 bytes free, .* enlarge it$/);
    rmSync(other);
    t.regex(await checkSpace(root), /^ok /);
  },
);

smallDiskTest('doctor divides a disk among the nodes of a cluster that share it', async (t) => {
  const { node, data, root } = await startSingleNode(t, { diskMebibytes: 64 });
  await node.stop();
  const readLimit = async () => Number(/limit of ([\d.]+) MiB/.exec(await checkSpace(root))?.[1]);
  const alone = await readLimit();
  cpSync(root, join(data, '2'), { recursive: true });
  t.true((await readLimit()) < alone / 2);
  t.regex(await checkSpace(root), /which it shares with 1 other node;/);
});
