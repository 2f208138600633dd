import test from 'ava';
import type { LogRecord } from '../../../lib/cli/format/log.ts';
import { trackProgress } from '../../../lib/cli/start/progress.ts';

test('start reports a member as missing only if it holds no lock in the data directory', (t) => {
  const printed: string[] = [];
  const progress = trackProgress(
    [1, 2, 3],
    (id) => id === 4,
    (text) => printed.push(text),
    () => {},
  );
  const record = { event: 'members.differ', node: 1, fields: { members: [1, 2, 3, 4, 5] } };
  progress.onRecord(record as unknown as LogRecord);
  t.regex(printed.join('\n'), /^the cluster has 5 members, but node 5 is not running here/);
});
