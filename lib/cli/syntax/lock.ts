import { integer } from '../../../config/values.ts';
import { SUBSCRIBER_OPTIONS } from './common.ts';
import type { Syntax } from './types.ts';

/** The longest delay that a timer supports. */
const DURATION_MS = integer(1, 2 ** 31 - 1);

export const LOCK = {
  arguments: '<NAME> <COMMAND...>',
  summary: 'run a command while holding a distributed lock',
  options: {
    ...SUBSCRIBER_OPTIONS,
    try: [null, 'exit with code 75 instead of waiting if the lock is taken'],
    timeout: [
      'MS',
      'exit with code 75 if the lock is not acquired in this time (default: no limit)',
      DURATION_MS,
    ],
    ttl: ['MS', 'how long others wait if this process dies (default: 10000)', DURATION_MS],
    grace: [
      'MS',
      'send SIGTERM to what a killed or stopped command leaves behind after this time (default: 10000)',
      integer(0, 2 ** 31 - 1),
    ],
    'kill-after': [
      'MS',
      'send SIGKILL this long after SIGTERM (default: 5000, or never if the lock is lost)',
      DURATION_MS,
    ],
  },
  wrapsProgram: true,
  manual: `
The command runs without a shell, and every argument after it is its own. It finds its fencing token
in RAFTMQ_FENCE. If the lock may have been lost, the command and its child processes receive SIGTERM
and raftmq fails. Otherwise raftmq exits with the command's exit code (see docs/locks.md).

  raftmq lock backup --try -- ./backup.sh --full
`,
} as const satisfies Syntax;
