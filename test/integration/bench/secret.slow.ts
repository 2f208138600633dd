import test from 'ava';
import { parseCommandLine } from '../../../bench/parse-command-line.ts';
import { withHarness } from '../../../lib/cli/bench/harness.ts';
import { parseBenchOptions } from '../../../lib/cli/bench/options.ts';
import { BENCH_COMMAND } from '../../../lib/cli/syntax/bench.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const CASES = [
  { flags: [], isOpen: false, outsider: 'UNAUTHORIZED' },
  { flags: ['--open'], isOpen: false, outsider: 'accepted' },
  { flags: ['--curve', '--library'], isOpen: true, outsider: 'accepted' },
];

for (const { flags, isOpen, outsider } of CASES) {
  const subject = `${isOpen ? 'the open' : 'a'} cluster of bench ${flags.join(' ')}`.trim();
  test.serial(`${subject} serves its driver, and an outsider is ${outsider}`, async (t) => {
    const argv = [...flags, '--nodes', '1', '--keys', '5', '--data', temporaryDirectory(t)];
    const options = parseBenchOptions(parseCommandLine(argv, BENCH_COMMAND));
    const code = await withHarness(options, async (harness) => {
      const cluster = await harness.startCluster('data', { isOpen });
      await harness.preload(cluster, {});
      await using client = cluster.connect({ secret: 'none', timeoutMs: 60_000 });
      const outcome = await client.get('ready').then(
        () => 'accepted',
        (error) => error.code,
      );
      return t.is(outcome, outsider);
    });
    t.is(code, 0);
    t.is(process.env['RAFTMQ_SECRET'], undefined);
  });
}
