import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { testIf } from '../../support/prerequisite.ts';
import {
  canIsolate,
  ISOLATION_NEEDS,
  isIsolated,
  isolate,
  PacketNetwork,
} from './packet-network.ts';

const AVA = fileURLToPath(new URL('../../../../node_modules/.bin/ava', import.meta.url));

export const testWithNamespaces = testIf(isIsolated() || canIsolate(), ISOLATION_NEEDS, {
  isSerial: true,
});

/**
 * Declares a test that gets a `PacketNetwork`. A running process cannot enter a namespace, so the test
 * runs in a second ava process. Its temporary files are in memory, and end with the namespace.
 *
 * @param options `hasSecret` sets `RAFTMQ_SECRET` for the test, because its nodes are on other hosts.
 */
export function packetTest(
  title: string,
  run: (t: ExecutionContext, network: PacketNetwork) => Promise<void>,
  { hasSecret = true } = {},
): void {
  testWithNamespaces(title, async (t) => {
    if (isIsolated()) {
      if (hasSecret) process.env['RAFTMQ_SECRET'] = generateSecret();
      const network = await PacketNetwork.open();
      t.teardown(() => network.close());
      return await run(t, network);
    }
    const file = fileURLToPath(test.meta.file);
    const [program, ...args] = isolate([process.execPath, AVA, file, '--match', title]);
    const env = { ...process.env, TMPDIR: '/dev/shm' };
    const { error, output } = await new Promise<{ error: unknown; output: string }>((resolve) => {
      execFile(program, args, { env }, (error, out, err) => resolve({ error, output: out + err }));
    });
    for (const [, line] of output.matchAll(/ℹ (.*)/g)) t.log(line);
    // The prefix keeps .ci/run from counting the test twice.
    t.true(error === null, output.replace(/^/gm, '| '));
  });
}
