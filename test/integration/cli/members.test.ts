import test from 'ava';
import { formatMemberTable } from '../../../lib/cli/member-table.ts';
import { version } from '../../../lib/util/version.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';

test('the member table shows the release of each node', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const table = await formatMemberTable(cluster.client(), { endpoints: [], connection: {} });
  const lastColumn = table.split('\n', 2).map((line) => line.split(' ').at(-1));
  t.deepEqual(lastColumn, ['RELEASE', version()]);
});
