import test from 'ava';
import { parseCommandLine } from '../../../lib/cli/arguments.ts';
import { withHarness } from '../../../lib/cli/bench/harness.ts';
import { parseBenchOptions } from '../../../lib/cli/bench/options.ts';
import { BENCH } from '../../../lib/cli/options.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const CASES = [
  { flags: [], isOpen: false, stranger: 'UNAUTHORIZED' },
  { flags: ['--open'], isOpen: false, stranger: 'accepted' },
  { flags: ['--curve', '--library'], isOpen: true, stranger: 'accepted' },
];

for (const { flags, isOpen, stranger } of CASES) {
  const subject = `${isOpen ? 'the open' : 'a'} cluster of bench ${flags.join(' ')}`.trim();
  test.serial(`${subject} serves its driver, and a stranger is ${stranger}`, async (t) => {
    const argv = [...flags, '--nodes', '1', '--keys', '5', '--data', temporaryDirectory(t)];
    const options = parseBenchOptions(parseCommandLine(argv, BENCH));
    const code = await withHarness(options, async (harness) => {
      const cluster = await harness.startCluster('data', { isOpen });
      await harness.preload(cluster, {});
      await using client = cluster.connect({ secret: 'none', timeoutMs: 60_000 });
      const outcome = await client.get('ready').then(
        () => 'accepted',
        (error) => error.code,
      );
      return t.is(outcome, stranger);
    });
    t.is(code, 0);
    t.is(process.env['RAFTMQ_SECRET'], undefined);
  });
}
